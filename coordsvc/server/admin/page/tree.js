/** The tree: a folder is asked for when it is opened, and a page at a time. */

import { ask, freshness } from "./asking.js";
import { h, render } from "./dom.js";
import { count, counted, size } from "./format.js";
import { above, at, parentOf } from "./places.js";
import { repeat } from "./repeating.js";
import { visible } from "./values.js";

const PAGE = 200;
const REST_MS = 0.2; // for each node in a folder: the server looks at all of them to find the first

const tree = document.querySelector("#tree [role=tree]");
const open = new Set(["/"]);
const folders = new Map(); // path: {children, next, limit, shownAt, restsUntil}
let chosen = "/";
let choose = () => {};
let entry = "/"; // the one item that the key Tab leads to
let isNew = true; // what is chosen has not been brought into view yet
let lookAgain = () => {};

/** Show the tree, from now on; `chosenNow` is called with each path that a person chooses. */
export function showTree(chosenNow) {
  choose = chosenNow;
  lookAgain = repeat(look, () => {});
  tree.onkeydown = move;
}

/** Mark a node, and open what is above it. */
export function reveal(path) {
  [chosen, isNew] = [path, true];
  for (const one of above(path)) {
    open.add(one);
    const known = folders.get(one);
    if (known && missedIn(one, known)) forget(known);
  }
  lookAgain();
  show();
}

async function look() {
  const asked = freshness();
  for (const path of open) {
    const known = folders.get(path);
    const isOld = known?.shownAt !== asked && !(Date.now() < known?.restsUntil);
    if (isOld) await load(path, asked);
  }
  show();
}

async function load(path, shownAt) {
  const limit = folders.get(path)?.limit ?? PAGE;
  try {
    const folder = await ask(`${at("tree", path)}?children&limit=${limit}`);
    const missed = missedIn(path, folder);
    const extra = missed && (await ask(at("tree", missed)).catch(() => null));
    if (extra) folder.children.push(extra); // far down a long list, but looked at
    const restsUntil = Date.now() + REST_MS * folder.stat.num_children;
    folders.set(path, { ...folder, limit, shownAt, restsUntil });
  } catch (refusal) {
    if (refusal.status !== 404) throw refusal;
    folders.delete(path);
    if (path !== "/") open.delete(path);
  }
}

/** Have a folder asked for again at once. */
function forget(folder) {
  folder.shownAt = folder.restsUntil = NaN; // like no other
}

/** Return what leads to the chosen node, if that lies in this folder behind what was answered. */
function missedIn(path, { children, next }) {
  const step = [...above(chosen), chosen].find((one) => one !== "/" && parentOf(one) === path);
  return next !== null && step && !children.some((one) => one.path === step) ? step : null;
}

function show() {
  entry = isShown(chosen) ? chosen : "/";
  const root = { path: "/", name: "/", stat: { num_children: 1 }, lock: {} };
  render(tree, item(root, 1));
  const here = tree.querySelector("[aria-selected='true']");
  if (here && isNew) bringIntoView(here.firstChild);
  isNew &&= !here;
}

function isShown(path) {
  if (path === "/") return true;
  const siblings = folders.get(parentOf(path))?.children ?? [];
  return siblings.some((one) => one.path === path) && above(path).every((one) => open.has(one));
}

/** Scroll the tree, and not the page. */
function bringIntoView(line) {
  const box = tree.parentElement;
  const top = line.offsetTop - box.offsetTop;
  const isSeen =
    top >= box.scrollTop && top + line.offsetHeight <= box.scrollTop + box.clientHeight;
  if (!isSeen) box.scrollTop = top - box.clientHeight / 2;
}

function item(node, level) {
  const { path, name, stat } = node;
  const isFolder = stat.num_children > 0;
  const isOpen = isFolder && open.has(path);
  const folder = folders.get(path);
  return h(
    "li",
    {
      key: path,
      role: "treeitem",
      tabindex: path === entry ? "0" : "-1",
      "aria-level": String(level),
      "aria-selected": String(path === chosen),
      "aria-expanded": isFolder ? String(isOpen) : null,
      "data-path": path,
    },
    h(
      "div",
      { class: "line", onclick: () => press(path, isFolder) },
      h("span", { class: "twist", onclick: isFolder ? (event) => turn(event, path) : null }),
      h("span", { class: "name" }, visible(name)),
      h("span", { class: "small" }, remark(node)),
    ),
    isOpen && folder && h("ul", { role: "group" }, below(path, folder, level + 1)),
  );
}

function below(path, { children, next, limit }, level) {
  const items = children.map((one) => item(one, level));
  if (next === null) return items;
  const more = () => {
    const known = folders.get(path);
    known.limit = limit + PAGE;
    forget(known);
    lookAgain();
  };
  const text = `Show more than ${count(limit)}`;
  return [...items, h("li", { key: "", role: "none" }, h("button", { onclick: more }, text))];
}

function remark({ stat, lock }) {
  const parts = [];
  if (lock.holders) parts.push(lock.waiters ? `locked, ${count(lock.waiters)} waiting` : "locked");
  if (stat.kind === "ephemeral") parts.push("ephemeral");
  if (stat.num_children && stat.czxid) parts.push(counted(stat.num_children, "node"));
  else if (stat.data_length) parts.push(size(stat.data_length));
  return parts.join(" · ");
}

/** Choose a node. A folder opens with it, and closes if it was chosen already. */
function press(path, isFolder) {
  if (isFolder && (path === chosen || !open.has(path))) setOpen(path, !open.has(path));
  choose(path);
}

function turn(event, path) {
  event.stopPropagation();
  setOpen(path, !open.has(path));
}

function setOpen(path, isOpen) {
  if (isOpen) open.add(path);
  else open.delete(path);
  show();
  lookAgain();
}

/** Keys as in every tree: up and down, in and out, first and last. */
function move(event) {
  const here = event.target.closest("[role=treeitem]");
  if (!here || event.target !== here || event.ctrlKey || event.altKey || event.metaKey) return;
  const items = [...tree.querySelectorAll("[role=treeitem]")];
  const place = items.indexOf(here);
  const { path } = here.dataset;
  const isOpen = here.getAttribute("aria-expanded");
  const goTo = {
    ArrowDown: () => items[place + 1],
    ArrowUp: () => items[place - 1],
    Home: () => items[0],
    End: () => items.at(-1),
    ArrowRight: () => (isOpen === "false" ? setOpen(path, true) : isOpen && items[place + 1]),
    ArrowLeft: () =>
      isOpen === "true" ? setOpen(path, false) : here.parentElement.closest("[role=treeitem]"),
  }[event.key];
  if (!goTo) return;
  event.preventDefault();
  const next = goTo();
  if (!next) return;
  next.focus();
  choose(next.dataset.path);
}
