// Values as the editor shows them. Editing and formatting change nothing but what the user asked for.
import { applyHunks, keepsLength, listHunks } from "../../../core/diff.js";
import { fromBase64 } from "../../../core/entries.js";
import { hex } from "../../../core/format.js";
import { findYamlError } from "./yaml.js";

/** @typedef {import("../../../core/entries.js").Valued} Valued */
/** @typedef {{ format: "JSON" | "YAML", reason: string }} Malformed */

/** Control characters other than white space and the escape of terminal colours. */
const UNPRINTABLE = /[^\P{Cc}\t\n\f\r\u{80}-\u{9f}]/u;
const ESCAPE = "\x1b";
const LINE_END = /\r\n?|\n/g;
const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:"]+/g;
const JSON_COLOURED = /("[^"\\]*(?:\\.[^"\\]*)*"?)(\s*:)?|-?\d[\d.eE+-]*|\b(?:true|false|null)\b/g;
const JSON_TYPE = /^[^;]*[/+]json\s*(;|$)/i;
const YAML_TYPE = /^[^;]*[/+](x-)?ya?ml\s*(;|$)/i;
const YAML_WORD = /^(|null|true|false|[+-]?\.?\d[\w.+-]*)$/i;
const YAML_MAP_OR_LIST = /^(?:[ \t]*(?:#.*|---)?\r?\n)*[ \t]*(?:[[{]|-\s|[^\s#][^#\n]*:(?:\s|$))/;
const INDENT_MAX = 64;

/** @param {Valued} valued */
export const bytesOf = ({ value, value_base64 }) => (value === undefined ? fromBase64(value_base64 ?? "") : new TextEncoder().encode(value));

/** Returns a value as a textarea holds it, with LF line ends, or `null` if it is binary. @param {Valued} valued */
export const editableText = ({ value }) =>
  value === undefined || UNPRINTABLE.test(value.replaceAll(ESCAPE, "")) ? null : value.replace(LINE_END, "\n");

/**
 * Returns two values as text or as hex dumps, for a comparison. If they have several kinds of line ends, those with a CR are marked.
 * @param {(Valued | null)[]} sides
 */
export function toComparableTexts(sides) {
  const texts = sides.map((valued) => (valued ? (editableText(valued) ?? hex(bytesOf(valued))) : ""));
  const originals = sides.map((valued, at) => (valued && editableText(valued) !== null ? (valued.value ?? "") : texts[at]));
  const isMixed = new Set(originals.flatMap((text) => text.match(LINE_END) ?? [])).size > 1;
  return isMixed && texts[0] !== texts[1] ? originals.map((text) => text.replace(/\r\n?/g, (end) => (end === "\r" ? "␍\n" : "␍␊\n"))) : texts;
}

/**
 * Gives an edited text the line ends of the original. An unchanged line keeps its own, and so does one that is edited in
 * place. Other lines get the usual one.
 * @param {string} text @param {string} original
 */
export function restoreLineEnds(text, original) {
  if (!original.includes("\r")) return text;
  const ends = original.match(LINE_END) ?? [];
  const uses = (/** @type {string} */ wanted) => ends.filter((end) => end === wanted).length;
  const [usual] = ["\r\n", "\n", "\r"].sort((a, b) => uses(b) - uses(a));
  const [oldEnds, lines] = [[...ends, usual], text.split("\n")];
  const newEnds = applyHunks(oldEnds, listHunks(original.split(LINE_END), lines), (hunk) =>
    (keepsLength(hunk) ? oldEnds.slice(hunk.from, hunk.to) : hunk.lines.map(() => usual)));
  return lines.map((line, at) => (at < lines.length - 1 ? line + newEnds[at] : line)).join("");
}

/**
 * `apply` marks a null, or a word such as `True`, as YAML. Text that replaces it loses that mark, or `We are #1` would end at the comment.
 * @param {{ value?: string, content_type?: string }} stored @param {string} text
 */
export function chooseContentType({ value, content_type }, text) {
  const isMark = content_type === "application/yaml" && value !== undefined && YAML_WORD.test(value);
  return isMark && !YAML_WORD.test(text) && !YAML_MAP_OR_LIST.test(text) ? undefined : content_type;
}

/** Whether a value is meant to be JSON. `[section]` begins an INI file, and `[::1]` an IPv6 address. @param {string} text @param {string} [contentType] */
export const looksLikeJson = (text, contentType = "") => JSON_TYPE.test(contentType) || /^\s*(\{|\[(?![a-z][\w .-]*\]|[\da-f]*:[\w:.%]*\]))/i.test(text);

/** Returns why a text is not JSON, or `undefined` if it is. @param {string} text */
export function findJsonError(text) {
  try {
    JSON.parse(text);
  } catch (error) {
    return /** @type {Error} */ (error).message;
  }
}

/**
 * Returns why a text does not have the format that its content type names, if that is JSON or YAML.
 * @param {string} text @param {string} [contentType] @returns {Malformed | undefined}
 */
export function findMalformed(text, contentType = "") {
  const isJson = JSON_TYPE.test(contentType);
  const reason = isJson ? findJsonError(text) : YAML_TYPE.test(contentType) ? findYamlError(text) : undefined;
  return reason === undefined ? undefined : { format: isJson ? "JSON" : "YAML", reason };
}

/** Indents valid JSON. It changes only white space, because parsing would round numbers and reorder names. @param {string} text */
export function formatJson(text) {
  let depth = 0;
  const newLine = () => `\n${"  ".repeat(Math.min(depth, INDENT_MAX))}`;
  const tokens = (text.match(JSON_TOKEN) ?? []).map((token) => {
    if (token === "{" || token === "[") {
      depth++;
      return token + newLine();
    }
    if (token === "}" || token === "]") {
      depth--;
      return newLine() + token;
    }
    if (token === ",") return token + newLine();
    if (token === ":") return ": ";
    return token.startsWith('"') ? token : token.replace(/\s/g, "");
  });
  return tokens.join("") + (text.endsWith("\n") ? "\n" : "");
}

/** Splits a line of JSON, valid or not, into the parts that get a colour and those between them. @param {string} line */
export function splitJsonLine(line) {
  /** @type {{ text: string, kind?: "name" | "string" | "literal" }[]} */
  const parts = [];
  let at = 0;
  for (const { 0: whole, 1: string, 2: colon, index } of line.matchAll(JSON_COLOURED)) {
    const text = string ?? whole;
    parts.push({ text: line.slice(at, index) }, { text, kind: colon ? "name" : string ? "string" : "literal" });
    at = index + text.length;
  }
  return [...parts, { text: line.slice(at) }];
}
