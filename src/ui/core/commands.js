// Commands for the user to copy into a shell.
import { buildUrl } from "./api.js";
import { identity } from "./session.js";

/** @param {string} text */
export const shellQuote = (text) => (/^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`);

/** Returns a `tenure` command line for the tab's namespace. Quote any user text in `words`. @param {string} words */
export function tenureCommand(words) {
  const name = identity.value?.namespace ?? "default";
  return name === "default" ? `tenure ${words}` : `tenure --ns ${shellQuote(name)} ${words}`;
}

/** Returns the same request as a command line. curl asks for the password. @param {string} method @param {string} path @param {import("./api.js").Options} [options] */
export function curlCommand(method, path, { query, headers = {}, body } = {}) {
  const words = ["curl"];
  const me = identity.value;
  if (me?.user) words.push("-u", shellQuote(me.user));
  if (method !== "GET") words.push("-X", method);
  for (const [name, value] of Object.entries(headers)) words.push("-H", shellQuote(`${name}: ${value}`));
  // `--data-binary` would read a file if the value begins with `@`.
  if (typeof body === "string") words.push("--data-raw", shellQuote(body));
  return [...words, shellQuote(location.origin + buildUrl(path, query))].join(" ");
}
