/** One node: its data as text, JSON or bytes, and its numbers. */

import { ask, freshness, now } from "./asking.js";
import { commandLine, ctl } from "./ctl.js";
import { fact, h, render } from "./dom.js";
import { count, duration, moment, size } from "./format.js";
import { above, at, linkTo } from "./places.js";
import { repeat } from "./repeating.js";
import { bytesOf, hex, indented, visible } from "./values.js";

const SHOWN_BYTES = 64 * 1024;

const title = document.querySelector("#node-title");
const panel = document.querySelector("#node-view .content");
let path = "/";
let node = null; // the last answer, with its data
let shownAt = null;
let wanted = null; // the form that was asked for; null: what fits
let lookAgain = () => {};

/** Show the chosen node, from now on. */
export function showNode() {
  lookAgain = repeat(look, fail);
}

/** Show another node. */
export function turnTo(other) {
  if (other !== path) render(panel); // its answer may take long: nothing of the last is its own
  [path, node, shownAt, wanted] = [other, null, null, null];
  showPath();
  lookAgain();
}

async function look() {
  const [place, asked] = [path, freshness()];
  if (asked !== shownAt) {
    const next = await latest(place);
    if (place !== path) return; // another was chosen meanwhile
    [node, shownAt] = [next, asked];
  }
  show();
}

/** Return a node with its data, which is asked for when it was set; null if there is none. */
async function latest(place) {
  try {
    const fresh = await ask(at("tree", place));
    const set = ({ stat }) => `${stat.mzxid} ${stat.mtime}`; // a new cluster counts anew
    const isSame = node?.path === place && set(node) === set(fresh);
    return isSame ? { ...node, ...fresh } : await ask(`${at("tree", place)}?data`);
  } catch (refusal) {
    if (refusal.status === 404) return null;
    throw refusal;
  }
}

function fail(refusal) {
  if (refusal.status === 0 && node !== null) return; // that nobody answers is said above
  node = null;
  render(panel, h("p", { class: "empty" }, `${visible(refusal.message)}.`));
}

function show() {
  if (node === null) {
    render(panel, h("p", { class: "empty" }, "There is no such node."));
    return;
  }
  const { stat } = node;
  render(
    panel,
    stat.data_length > 0 ? data() : h("p", { class: "empty" }, "It has no data."),
    h("dl", {}, facts(stat)),
    commandLine(stat.data_length > 0 ? ctl("get", path) : ctl("ls", path)),
  );
}

function showPath() {
  const steps = [...above(path), path].slice(1);
  const parts = steps.map((one) => [
    "/",
    h(
      "a",
      { href: linkTo(one), "aria-current": one === path && "true" },
      visible(one.slice(one.lastIndexOf("/") + 1)),
    ),
  ]);
  render(title, parts.length > 0 ? parts : "/");
}

function facts(stat) {
  const { owner, kind } = stat;
  return [
    fact("Version", count(stat.version)),
    fact("Revision", count(stat.mzxid)),
    stat.mtime > 0 && fact("Set", `${duration(now() - stat.mtime)} ago`, moment(stat.mtime)),
    stat.ctime > 0 && fact("Created", `${duration(now() - stat.ctime)} ago`, moment(stat.ctime)),
    stat.num_children > 0 && fact("Nodes in it", count(stat.num_children)),
    kind !== "persistent" && fact("Kind", kind),
    owner !== null && fact("Goes with session", owner),
    stat.ttl_ms > 0 && fact("Goes if unused for", duration(stat.ttl_ms)),
  ];
}

/** Describe the data in the form that was asked for, or else the most readable one. */
function data() {
  const isCut = node.stat.data_length > SHOWN_BYTES;
  const bytes = bytesOf(node).subarray(0, SHOWN_BYTES);
  const text = node.encoding === "utf-8" ? node.value.slice(0, SHOWN_BYTES) : null;
  const forms = {
    JSON: isCut || text === null ? null : indented(text),
    Text: text,
    Hex: hex(bytes),
  };
  const fits = Object.keys(forms).filter((one) => forms[one] !== null);
  const form = fits.includes(wanted) ? wanted : fits[0];
  return [
    h(
      "div",
      { class: "forms" },
      h("span", { class: "small" }, size(node.stat.data_length)),
      fits.map((one) => formButton(one, one === form)),
      h("a", { href: at("node", path), download: "" }, "Download"),
    ),
    h(
      "pre",
      { tabindex: "0", "aria-label": "Data" },
      form === "Hex" ? forms.Hex : visible(forms[form]),
    ),
    isCut && h("p", { class: "small" }, `These are the first ${size(SHOWN_BYTES)}.`),
  ];
}

const formButton = (form, isPressed) =>
  h(
    "button",
    { key: form, "aria-pressed": String(isPressed), onclick: () => ((wanted = form), show()) },
    form,
  );
