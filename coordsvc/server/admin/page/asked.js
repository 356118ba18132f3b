/** The dialog that stands before each change: what it does, and the same as a command. */

import { hasToken, order, useToken } from "./asking.js";
import { commandLine } from "./ctl.js";
import { h, render } from "./dom.js";
import { visible } from "./values.js";

const dialog = document.querySelector("dialog");
let latest = null;

/** Ask whether to do it, and do it.
 *
 * `title` and `does` (the button) are texts, `about` describes what will come of it; `check`, if
 * there is one, throws if that is not so any more; `method`, `place` and `body` are the request,
 * `command` the same for a terminal; `then` is called when it is done. What the node says against
 * it is shown, and if it wants a token, that is asked for.
 */
export function confirm(plan) {
  latest = plan;
  show(plan, null, false);
  dialog.showModal();
}

/** Tell whether a question is shown. */
export const isAsking = () => dialog.open;

const dismiss = () => dialog.close();

/** An answer may come when the dialog is closed, or asks about something else. */
const isShown = (plan) => dialog.open && plan === latest;

function show(plan, refusal, isBusy) {
  const { title, about, does, command } = plan;
  const wantsToken = refusal?.status === 401;
  render(
    dialog,
    h(
      "form",
      { onsubmit: (event) => act(event, plan) },
      h("h2", { id: "question" }, title),
      about,
      refusal && h("p", { class: "refusal", role: "alert" }, reason(refusal)),
      wantsToken && tokenField(),
      h("p", { class: "small" }, "The same in a terminal:"),
      commandLine(command),
      h(
        "div",
        { class: "choices" },
        h("button", { type: "button", onclick: dismiss }, "Cancel"),
        h("button", { class: "danger", disabled: isBusy }, isBusy ? "Asking…" : does),
      ),
    ),
  );
  if (wantsToken) dialog.querySelector("input").focus();
}

function reason({ status, message, isSent }) {
  if (status === 401) {
    return hasToken() ? "That is not the admin token." : "Changes need the admin token here.";
  }
  if (!isSent) return `Nothing was done: ${visible(message)}.`;
  const isUnknown = status === 0 || status === 504;
  return `${isUnknown ? "It may have been done, or not" : "Refused"}: ${visible(message)}.`;
}

const tokenField = () =>
  h(
    "label",
    { class: "field" },
    "Admin token",
    h("input", { type: "password", name: "token", autocomplete: "off", required: true }),
    h("span", { class: "small" }, "Forgotten when this page is closed or loaded again."),
  );

async function act(event, plan) {
  event.preventDefault();
  const given = event.target.elements.token?.value;
  if (given) useToken(given);
  show(plan, null, true);
  let isSent = false;
  try {
    await plan.check?.();
    if (!isShown(plan)) return;
    isSent = true;
    await order(plan.method, plan.place, plan.body);
    if (isShown(plan)) dismiss();
    plan.then();
  } catch ({ status, message }) {
    if (isShown(plan)) show(plan, { status, message, isSent }, false);
  }
}
