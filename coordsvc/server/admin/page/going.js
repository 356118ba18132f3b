/** The field that leads to a node: it completes paths as a shell does. */

import { ask } from "./asking.js";
import { h, render } from "./dom.js";
import { at, linkTo, normal, parentOf } from "./places.js";

const TYPING_MS = 150;
const OFFERED = 20;
const LAST = "\uffef"; // no character of a name comes behind it

const form = document.querySelector("#go");
const field = form.querySelector("input");
const places = form.querySelector("datalist");
let timer = 0;

/** Have the field lead to nodes, and the key / to the field. */
export function offerTheWay() {
  form.onsubmit = (event) => {
    event.preventDefault();
    const isOffered = [...places.options].some((one) => one.value === field.value);
    location.hash = linkTo(normal(isOffered ? field.value : field.value.trim()));
  };
  field.oninput = () => {
    clearTimeout(timer);
    timer = setTimeout(complete, TYPING_MS);
  };
  document.onkeydown = (event) => {
    const isTyping = event.target.closest("input, dialog");
    if (event.key !== "/" || isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
    event.preventDefault();
    field.select();
  };
}

/** Say where we are. */
export function showPlace(path) {
  field.value = path;
}

async function complete() {
  const typed = field.value.startsWith("/") ? field.value : `/${field.value}`;
  const start = typed.slice(typed.lastIndexOf("/") + 1);
  const question = `children&limit=${OFFERED}&after=${encodeURIComponent(before(start))}`;
  const folder = await ask(`${at("tree", parentOf(typed))}?${question}`).catch(() => null);
  const found = (folder?.children ?? []).filter((one) => one.path.startsWith(typed));
  const options = found.map(({ path }) => h("option", { key: path, value: path }));
  render(places, options);
}

/** Return a text behind which the names that begin with `start` come first. */
function before(start) {
  if (start === "") return "";
  const last = start.length - 1;
  return start.slice(0, last) + String.fromCharCode(start.charCodeAt(last) - 1) + LAST;
}
