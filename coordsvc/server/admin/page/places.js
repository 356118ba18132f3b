/** Paths of nodes: in addresses of this page and of the server, and on a command line. */

const DOTS = /\/\.\.?(\/|$)/; // no node is so named, and a browser would ask about another

const encoded = (path) => path.split("/").map(encodeURIComponent).join("/");

/** Return where this page shows a node: the address can be passed on. */
export const linkTo = (path) => `#${encoded(path)}`;

/** Return the node that an address of this page names; the root if it names none. */
export function pathIn(hash) {
  try {
    const path = normal(decodeURIComponent(hash.slice(1)));
    return DOTS.test(path) ? "/" : path;
  } catch {
    return "/";
  }
}

/** Return a path with one slash in front and none behind. Spaces are part of a name. */
export const normal = (text) => `/${text.replace(/^\/+|\/+$/g, "")}`;

/** Return the address at which the server answers about a node: `room` is tree, node or locks. */
export const at = (room, path) => `v1/${room}${encoded(path)}`;

export const parentOf = (path) => path.slice(0, path.lastIndexOf("/")) || "/";

/** Return all nodes above `path`, the root first. */
export function above(path) {
  const found = [];
  for (let one = path; one !== "/";) {
    one = parentOf(one);
    found.unshift(one);
  }
  return found;
}

/** Return a word as a shell takes it for one, whatever is in it. */
export const quoted = (word) =>
  /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
