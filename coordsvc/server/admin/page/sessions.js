/** Sessions: who is connected, what ends with each, and ending one. */

import { confirm, isAsking } from "./asked.js";
import { ask, now } from "./asking.js";
import { ctl } from "./ctl.js";
import { h, render } from "./dom.js";
import { count, counted, duration } from "./format.js";
import { repeat } from "./repeating.js";
import { visible } from "./values.js";

const PAGE = 50;
const LISTED = 10; // of what ends with a session

const table = document.querySelector("#sessions tbody");
const more = document.querySelector("#sessions .more");
let limit = PAGE;
let lookAgain = () => {};
let clicks = 0;

/** Show the sessions, from now on. */
export function showSessions() {
  lookAgain = repeat(look, () => {});
}

async function look() {
  const { sessions, next } = await ask(`v1/sessions?limit=${limit}`);
  const isEmpty = sessions.length === 0;
  render(
    table,
    isEmpty && h("tr", {}, h("td", { colspan: "7", class: "empty" }, "Nobody is connected.")),
    sessions.map(row),
  );
  render(
    more,
    next !== null && h("button", { onclick: showMore }, `Show more than ${count(limit)}`),
  );
}

function showMore() {
  limit += PAGE;
  lookAgain();
}

function row(session) {
  const { id, client, address, remaining_ms: left, timeout_ms: timeout } = session;
  return h(
    "tr",
    { key: id },
    h("th", { scope: "row", title: `session ${id}` }, visible(client || id)),
    h("td", { class: "wide mono" }, address),
    h("td", { class: "time" }, duration(now() - session.opened)),
    h(
      "td",
      { class: "time wide" },
      left === null ? `after ${duration(timeout)}` : `in ${duration(left)}`,
    ),
    h("td", { class: "number" }, count(session.ephemerals)),
    h("td", { class: "number" }, count(session.locks)),
    h("td", { class: "act" }, h("button", { onclick: () => askToEnd(id) }, "End…")),
  );
}

async function askToEnd(id) {
  const click = ++clicks;
  const session = await ask(`v1/sessions/${id}`).catch(lookAgain); // it has ended, as will be shown
  // A late answer must not put another question above the button that somebody is about to press.
  if (!session || click !== clicks || isAsking()) return;
  confirm({
    title: `End the session of ${visible(session.client || id)}?`,
    about: [
      h("p", {}, "It learns of that at once. What goes with its session:"),
      listed(session.ephemeral_paths, session.ephemerals, "ephemeral node"),
      listed(
        session.lock_paths,
        session.locks,
        "lock or place in a queue",
        "locks and places in queues",
      ),
    ],
    does: "End the session",
    method: "DELETE",
    place: `v1/sessions/${id}`,
    body: { note: "ended in the console" },
    command: ctl("session", "kill", id),
    then: lookAgain,
  });
}

function listed(paths, total, one, many) {
  if (total === 0) return null;
  const shown = paths.slice(0, LISTED);
  const hidden = total - shown.length;
  return [
    h("p", { class: "small" }, `${counted(total, one, many)}:`),
    h(
      "ul",
      { class: "mono" },
      shown.map((path) => h("li", {}, visible(path))),
      hidden > 0 && h("li", {}, `and ${count(hidden)} more`),
    ),
  ];
}
