/** Locks: who holds each, with which token and for how long, and who waits in which order. */

import { confirm } from "./asked.js";
import { Refusal, ask, askLatest, freshness, now } from "./asking.js";
import { ctl } from "./ctl.js";
import { h, render } from "./dom.js";
import { NONE, count, counted, duration } from "./format.js";
import { at, linkTo } from "./places.js";
import { repeat } from "./repeating.js";
import { visible } from "./values.js";

const PAGE = 50;
const WAITERS_SHOWN = 5; // of each lock, until all are asked for

const panel = document.querySelector("#locks .content");
const open = new Set();
let limit = PAGE;
let [answer, shownAt] = [null, null];
let lookAgain = () => {};

/** Show the locks, from now on. */
export function showLocks() {
  lookAgain = repeat(look, (refusal) => answer ?? render(panel, h("p", {}, refusal.message)));
}

async function look() {
  const asked = freshness(); // the answer may be newer, and is then asked for once more
  if (asked !== shownAt) {
    answer = await ask(`v1/locks?limit=${limit}`);
    shownAt = asked;
  }
  show();
}

function show() {
  const { locks, next } = answer;
  if (locks.length === 0) {
    render(panel, h("p", { class: "empty" }, "Nobody holds a lock or waits for one."));
    return;
  }
  const heads = ["State", "Who", "Token", "For"].map((one) =>
    h("th", { scope: "col", class: one === "Token" && "number" }, one),
  );
  render(
    panel,
    h("table", {}, h("thead", {}, h("tr", {}, heads)), locks.map(group)),
    next !== null && h("button", { onclick: showMore }, `Show more than ${count(limit)}`),
  );
}

function showMore() {
  limit += PAGE;
  shownAt = null;
  lookAgain();
}

function group(lock) {
  const { path, holders, waiters, free_at: freeAt } = lock;
  const shown = open.has(path) ? waiters : waiters.slice(0, WAITERS_SHOWN);
  const closed = freeAt === null ? null : Math.max(0, freeAt - now());
  const howLong = closed ? ` for ${duration(closed)}` : "";
  return h(
    "tbody",
    { key: path },
    h(
      "tr",
      { class: "group" },
      h(
        "th",
        { scope: "rowgroup", colspan: "4" },
        h("a", { href: linkTo(path), class: "mono" }, visible(path)),
        holders.length > 0 && h("button", { onclick: () => askToBreak(lock) }, "Break…"),
      ),
    ),
    closed !== null &&
      h(
        "tr",
        {},
        h("td", { colspan: "4" }, `Closed${howLong}: its holder vanished.`),
      ),
    holders.map((one) => row(one.shared ? "shares" : "holds", one)),
    others(lock.holders_total - holders.length, "share it"),
    shown.map((one, place) => row(place === 0 ? "next" : "then", one)),
    others(
      lock.waiters_total - shown.length,
      "wait",
      shown.length < waiters.length && (() => (open.add(path), show())),
    ),
  );
}

/** Describe how many are not shown, if any; as a button if there is a way to show more. */
function others(hidden, what, onclick) {
  if (hidden === 0) return null;
  const text = `${count(hidden)} more ${what}`;
  const told = onclick ? h("button", { onclick }, text) : text;
  return h("tr", {}, h("td", {}), h("td", { colspan: "3" }, told));
}

function row(state, claim) {
  return h(
    "tr",
    { class: claim.token === null ? "waits" : "holds" },
    h("td", { class: "state" }, state),
    h(
      "td",
      { title: `session ${claim.session}, ${claim.address}` },
      h("span", { class: "who" }, visible(claim.client || claim.session)),
      " ",
      h("span", { class: "note" }, visible(claim.note)),
    ),
    h("td", { class: "number" }, claim.token === null ? NONE : String(claim.token)),
    h("td", { class: "time" }, duration(now() - claim.since)),
  );
}

function askToBreak(lock) {
  const { path, holders } = lock;
  const { token } = holders[0];
  const unnamed = lock.holders_total - holders.length;
  const names = holders.map((one) => visible(one.client || one.session)).join(", ");
  const who = unnamed > 0 ? `${names} and ${count(unnamed)} more` : names;
  confirm({
    title: `Break ${visible(path)}?`,
    about: [
      h("p", {}, `The lock is taken from ${who}. `, nextIn(lock)),
      h(
        "p",
        {},
        "The old token is stale from then on, but nothing stops the process that had it: ",
        "look first at what the lock protects.",
      ),
    ],
    check: () => checkHolders(lock),
    does: "Break the lock",
    method: "POST",
    place: `${at("locks", path)}/break`,
    body: { note: "broken in the console", token },
    command: ctl("locks", "break", path, "--token", String(token)),
    then: lookAgain,
  });
}

/** See that nobody else is met: while a person reads, a lock may go to the next. */
async function checkHolders(seen) {
  const held = ({ holders, holders_total: total }) =>
    `${total}: ${holders.slice(0, seen.holders.length).map((one) => one.token)}`;
  if (held(await askLatest(at("locks", seen.path))) !== held(seen)) {
    throw new Refusal(409, "by now it is not held as you have seen it; close this and look again");
  }
}

function nextIn({ waiters, waiters_total: total }) {
  if (waiters.length === 0) return "Nobody waits for it.";
  const first = visible(waiters[0].client || waiters[0].session);
  return `${first} gets it next; ${counted(total, "waits", "wait")} in all.`;
}
