/** Data as people read it: text, JSON or bytes; and what in a text cannot be seen. */

const UNSEEN =
  /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u00ad\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff]/g;
const BYTES_A_LINE = 16;
const DEPTH_MAX = 32; // the spaces of all lines grow with its square

/** Return `text` with its invisible characters written out.
 *
 * Some turn the reading direction around: a name could look like another one.
 */
export function visible(text) {
  return text.replace(UNSEEN, (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

/** Return the bytes of an answer of /v1/tree?data. */
export function bytesOf({ value, encoding }) {
  if (value === null) return new Uint8Array();
  if (encoding === "utf-8") return new TextEncoder().encode(value);
  return Uint8Array.from(atob(value), (one) => one.charCodeAt(0));
}

/** Return bytes in hex with their places in front and what is ASCII behind. */
export function hex(bytes) {
  const lines = [];
  for (let at = 0; at < bytes.length; at += BYTES_A_LINE) {
    const some = [...bytes.subarray(at, at + BYTES_A_LINE)];
    const digits = some.map((one) => one.toString(16).padStart(2, "0")).join(" ");
    const text = some
      .map((one) => (one > 31 && one < 127 ? String.fromCharCode(one) : "."))
      .join("");
    lines.push(`${at.toString(16).padStart(6, "0")}  ${digits.padEnd(BYTES_A_LINE * 3)} ${text}`);
  }
  return lines.join("\n");
}

/** Return JSON with a line for each member; null if `text` is no JSON object or array, or too deep.
 *
 * Each value stays as it was written: JavaScript would round large numbers.
 */
export function indented(text) {
  if (!/^\s*[[{]/.test(text)) return null;
  try {
    JSON.parse(text);
  } catch {
    return null;
  }
  let [written, depth] = ["", 0];
  const line = () => `\n${"  ".repeat(depth)}`;
  for (const [token] of text.matchAll(/"(?:[^"\\]|\\.)*"|[[{]\s*[\]}]|[^\s"[\]{},:]+|\S/g)) {
    if (token === "{" || token === "[") {
      depth += 1;
      if (depth > DEPTH_MAX) return null;
      written += token + line();
    } else if (token === "}" || token === "]") {
      depth -= 1;
      written += line() + token;
    } else if (token === ",") written += token + line();
    else if (token === ":") written += ": ";
    else written += /^[[{]/.test(token) ? token[0] + token.at(-1) : token;
  }
  return written;
}
