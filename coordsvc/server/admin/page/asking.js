/** Questions to the node that this page came from, and orders. */

const PATIENCE_MS = 8_000; // the node itself gives up after 5 s
const KEPT_MS = 10_000;
const FITS_A_HEADER = /^[ -~\u00a0-\u00ff]*$/;

/** What every answer says beside itself. */
export const seen = {
  revision: -1, // up to which the node has applied
  ahead: 0, // ms, of the cluster's time before this machine's
};

/** Return what stays the same for as long as an answer may be shown without asking again.
 *
 * The revision alone will not do: a cluster that was made anew may stand at the same one.
 */
export const freshness = () => `${seen.revision} ${Math.floor(Date.now() / KEPT_MS)}`;

let token = "";

/** The node said no, or nothing (status 0). */
export class Refusal extends Error {
  constructor(status, text) {
    super(text);
    this.status = status;
  }
}

/** Return the JSON that the node answers from what it has: it can be asked without a leader. */
export async function ask(place) {
  const mark = place.includes("?") ? "&" : "?";
  return jsonOf(await send(`${place}${mark}consistency=stale`, {}));
}

/** Return the JSON of what holds now: the node first has all that its leader has decided. */
export async function askLatest(place) {
  return jsonOf(await send(place, {}));
}

/** Return lines of text, whatever the status: that of a node that is not ready says why. */
export async function askText(place) {
  return (await send(place, {})).text();
}

/** Have the node change something. The token goes along once one was given. */
export async function order(method, place, body) {
  if (!FITS_A_HEADER.test(token)) throw new Refusal(401, "no token has such characters");
  const headers = token ? { Authorization: `Bearer ${token}` } : {};
  return jsonOf(await send(place, { method, headers, body: JSON.stringify(body) }));
}

/** Take the admin token. It lives as long as this page, and nowhere else. */
export function useToken(text) {
  token = text;
}

/** Tell whether one was given. */
export const hasToken = () => token !== "";

/** Return the cluster's time, which it stamps everything with: in ms since 1970. */
export const now = () => Date.now() + seen.ahead;

async function send(place, options) {
  let response;
  try {
    const signal = AbortSignal.timeout(PATIENCE_MS);
    response = await fetch(place, { cache: "no-store", signal, ...options });
  } catch (error) {
    throw new Refusal(0, error.name === "TimeoutError" ? "no answer in time" : "no connection");
  }
  note(response.headers);
  return response;
}

async function jsonOf(response) {
  const text = await response.text();
  let answer = null;
  try {
    answer = text ? JSON.parse(text) : null;
  } catch {
    throw new Refusal(response.status, `the answer is no JSON (status ${response.status})`);
  }
  if (!response.ok) throw new Refusal(response.status, answer?.detail ?? response.statusText);
  return answer;
}

function note(headers) {
  seen.revision = Number(headers.get("X-Coordsvc-Revision") ?? seen.revision);
  seen.ahead = Number(headers.get("X-Coordsvc-Time") ?? Date.now()) - Date.now();
}
