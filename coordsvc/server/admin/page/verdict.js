/** How the cluster is, in words. */

import { count, counted } from "./format.js";

const FAR_BEHIND = 10_000; // entries: from there on a node says itself that it is not ready
const LATE_MS = 3_000; // writes that had to wait for a member so late would time out

/** Return {level, word, text, more}: one sentence on the whole, and one for each thing to know.
 *
 * `cluster` is the answer of /v1/cluster, `checks` that of /readyz?verbose. Levels are "well",
 * "care" (it works, and somebody should look) and "bad" (it does not).
 */
export function verdict(cluster, checks) {
  const faults = faultsIn(checks, cluster.node);
  const notes = cluster.members.flatMap(notesOn);
  if (cluster.leader === null) {
    const text = "No leader is known: nothing can be changed, and sessions wait.";
    return { level: "bad", word: "No leader", text, more: [...faults, ...notes] };
  }
  const voters = cluster.members.filter((one) => one.role !== "learner");
  const silent = voters.filter((one) => !one.up); // also who has yet to answer a new leader
  if (cluster.view !== "leader") {
    const text = `${cluster.leader} leads, but ${cluster.node} cannot ask it how the others are.`;
    return { level: "care", word: "Not sure", text, more: [...faults, ...notes] };
  }
  const late = voters.filter((one) => isLate(one) || (one.up && one.lag > FAR_BEHIND));
  const missing = silent.length + late.length; // who is far behind can stand in for nobody yet
  const left = voters.length - silent.length - cluster.quorum;
  if (left >= 0 && voters.filter(isLate).length > left) {
    const text = `${up(voters.length, silent)} Too few of them confirm what is written.`;
    return { level: "bad", word: "Writes wait", text, more: [...faults, ...notes] };
  }
  const spare = left < 0 ? left : Math.max(0, left - late.length);
  const text = `${up(voters.length, silent)} ${mayFail(spare, voters.length, missing)}`;
  const isWell = missing === 0 && faults.length === 0;
  const level = isWell ? "well" : spare < 0 ? "bad" : "care";
  const word = { well: "Healthy", care: "Needs a look", bad: "No majority" }[level];
  return { level, word, text, more: [...faults, ...notes] };
}

const isLate = (member) => member.up && member.lag_ms >= LATE_MS;

function up(voters, silent) {
  if (voters === 1) return "The only member is up.";
  if (silent.length === 0) return `All ${voters} members are up.`;
  return `${voters - silent.length} of ${voters} members are up.`;
}

function mayFail(spare, voters, missing) {
  if (spare < 0) return "That is no majority: nothing can be changed.";
  if (voters === 1) return "While it is down, nothing works.";
  if (spare === 0) return `If ${missing ? "another" : "one"} fails, nothing can be changed.`;
  return `${spare === 1 ? "One" : count(spare)} may fail, and all goes on.`;
}

function notesOn(member) {
  const notes = [];
  if (member.up === false) notes.push(`${member.id} has not been heard from for 3 s or more.`);
  else if (member.lag > FAR_BEHIND) {
    notes.push(`${member.id} is ${counted(member.lag, "entry", "entries")} behind.`);
  } else if (isLate(member)) {
    notes.push(`${member.id} has not confirmed what was written 3 s or more ago.`);
  }
  if (member.joins) {
    const place = member.replaces ? ` in the place of ${member.replaces}` : "";
    notes.push(`${member.id} is catching up, and will vote then${place}.`);
  }
  return notes;
}

/** Return what fails, or warns, among lines such as "[-]log the disk has not taken a batch". */
function faultsIn(checks, node) {
  const found = [...checks.matchAll(/^\[([-!])\](\w+) (.*)$/gm)];
  return found
    .filter(([, , name]) => name !== "leader")
    .map(([, mark, , text]) => (mark === "!" ? `${text}.` : `${node} is not ready: ${text}.`));
}
