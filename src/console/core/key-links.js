// The addresses within the Keys page: `#/keys/KEY`, `#/keys/FOLDER/` and `#/keys/new:PREFIX`.
// A key that would read as something else is written as `base64:…`, and such a folder as `folder:PREFIX`.
import { fromBase64, nameOf, toBase64 } from "./entries.js";
import { linkTo } from "./route.js";

/** @typedef {{ kind: "key" | "folder" | "new", path: string }} Target `path` is a key's `nameOf`, or a prefix. */

const MARKED = /^(new|folder|base64):/;

/** @param {string} name A key's `nameOf`. */
export function keyLink(name) {
  const isAmbiguous = !name.startsWith("base64:") && (name.endsWith("/") || MARKED.test(name));
  return linkTo("keys", isAmbiguous ? `base64:${toBase64(new TextEncoder().encode(name))}` : name);
}

/** @param {string} prefix It need not end in a slash. The empty prefix is the root. */
export function folderLink(prefix) {
  const isPlain = prefix === "" || (prefix.endsWith("/") && !MARKED.test(prefix));
  return isPlain ? linkTo("keys", prefix) : folderPanelLink(prefix);
}

/** Like `folderLink`, but on a phone it shows the root's panel too, where `#/keys` shows the tree. @param {string} prefix */
export const folderPanelLink = (prefix) => linkTo("keys", `folder:${prefix}`);

/** @param {string} prefix */
export const newKeyLink = (prefix) => linkTo("keys", `new:${prefix}`);

/** The inverse of the functions above. @param {string} rest @returns {Target} */
export function parseTarget(rest) {
  if (rest.startsWith("new:")) return { kind: "new", path: rest.slice(4) };
  if (rest.startsWith("folder:")) return { kind: "folder", path: rest.slice(7) };
  if (rest.startsWith("base64:")) return { kind: "key", path: decodeIfText(rest) };
  return { kind: rest === "" || rest.endsWith("/") ? "folder" : "key", path: rest };
}

/** @param {string} name */
function decodeIfText(name) {
  try {
    return nameOf({ key: new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(fromBase64(name.slice(7))) });
  } catch {
    return name;
  }
}
