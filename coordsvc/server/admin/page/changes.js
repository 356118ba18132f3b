/** The latest changes to the tree. */

import { ask, freshness, now } from "./asking.js";
import { h, render } from "./dom.js";
import { duration } from "./format.js";
import { linkTo } from "./places.js";
import { repeat } from "./repeating.js";
import { visible } from "./values.js";

const SHOWN = 50;

const panel = document.querySelector("#changes .content");
let [changes, shownAt] = [[], null];

/** Show them, from now on. */
export function showChanges() {
  repeat(look, () => {});
}

async function look() {
  const asked = freshness();
  if (asked !== shownAt) {
    ({ changes } = await ask(`v1/changes?limit=${SHOWN}`));
    shownAt = asked;
  }
  render(
    panel,
    changes.length === 0 && h("p", { class: "empty" }, "Nothing has changed lately."),
    h("ol", {}, changes.map(line)),
  );
}

function line({ revision: at, change, path, at: when }) {
  const name = visible(path);
  return h(
    "li",
    { key: `${at} ${path}` },
    h("span", { class: "small" }, change),
    h(
      "span",
      { class: "mono" },
      change === "deleted" ? name : h("a", { href: linkTo(path) }, name),
    ),
    h(
      "span",
      { class: "small", title: `revision ${at}` },
      when === null ? "" : `${duration(now() - when)} ago`,
    ),
  );
}
