// Commands for the user to copy into a shell. Each names its cluster and namespace, because the shell may default to others.
import { buildSharedUrl } from "./api.js";
import { identity, shownNamespace } from "./session.js";

/** @param {string} text */
export const shellQuote = (text) => (/^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`);

/** Returns a `tenure` command line that concerns the whole cluster. Quote any user text in `words`. @param {string} words */
export function clusterCommand(words) {
  // An endpoint without a port would mean 2379.
  const port = location.port || (location.protocol === "https:" ? "443" : "80");
  return `tenure --endpoints ${shellQuote(`${location.protocol}//${location.hostname}:${port}`)} ${words}`;
}

/** Like `clusterCommand`, for a namespace: by default the tab's. @param {string} words */
export const tenureCommand = (words, ns = shownNamespace()) => clusterCommand(`--ns ${shellQuote(ns || "default")} ${words}`);

/** Commands that work on files, and ask no member. */
const LOCAL_COMMANDS = /^(serve|recover|cert|backup status)\b/;
/** Commands that the member means for `default` unless it names a namespace. */
const NAMESPACE_COMMANDS = /^(auth|user|compact|snapshot)\b/;

/** Completes a command that the member suggests. It does not know at which address the user reaches it. @param {string} command */
export function completeCommand(command) {
  const words = /^tenure (.*)/s.exec(command)?.[1];
  if (!words || LOCAL_COMMANDS.test(words)) return command;
  const unquoted = words.replace(/'[^']*'/g, "");
  if (/(^| )--endpoints\b/.test(unquoted)) return command;
  return NAMESPACE_COMMANDS.test(words) && !/ --ns\b/.test(unquoted) ? tenureCommand(words, "default") : clusterCommand(words);
}

/**
 * Returns the same request as a command line. curl asks for the password. With `hidesBody`, the body comes from the
 * shell variable `VALUE`, and the command fails if that is not set.
 * @param {string} method @param {string} path @param {import("./api.js").Options & { hidesBody?: boolean }} [options]
 */
export function curlCommand(method, path, { query, headers = {}, body, hidesBody } = {}) {
  const words = ["curl"];
  const me = identity.value;
  if (me?.user) words.push("-u", shellQuote(me.user));
  if (method !== "GET") words.push("-X", method);
  for (const [name, value] of Object.entries(headers)) words.push("-H", shellQuote(`${name}: ${value}`));
  // `--data-binary` would read a file if the value begins with `@`.
  if (typeof body === "string") words.push("--data-raw", hidesBody ? '"${VALUE:?set it to the value}"' : shellQuote(body));
  return [...words, shellQuote(location.origin + buildSharedUrl(path, query))].join(" ");
}
