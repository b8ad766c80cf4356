// Finds the common typos in YAML. It is not a parser: it must never reject valid YAML, so it stops at syntax that it does not know.
// It misses bad escapes, tags and aliases, mistakes between matching brackets, and everything after a complex key or a directive.

/**
 * @typedef {{ indent: number, keys?: Set<string> }} Block An open mapping or, without `keys`, an open list.
 * @typedef {{ lines: string[], at: number, blocks: Block[], needsValue: boolean }} Scan
 *   `at` is the current line. `needsValue` is true while the last key or list item has no value yet.
 */

const BLANK = /^[ \t]*(#|$)/;
const MARKER = /^(---|\.\.\.)([ \t]|$)/;
const DASH = /^-( +|$)/;
const KEY = /^("(?:[^"\\]|\\.)*"|'(?:[^']|'')*'|(?![-?:][ \t])[^ \t"'[\]{},#&*!|>](?:(?![ \t]#).)*?)[ \t]?:(?:[ \t]+|$)/;
const ANCHORS_AND_TAGS = /^([&!][^ \t]*([ \t]+|$))+/;
const QUOTE_ENDS = { '"': /(?:[^"\\]|\\.)*"/y, "'": /(?:[^']|'')*'(?!')/y };
/** Between brackets: white space, a comment, a separator, an anchor or a tag. */
const FLOW_FILLER = /[ \t]+|#.*|,|[:?](?=[ \t,[\]{}]|$)|(?<=["'\]}][ \t]*):|[&!][^ \t,[\]{}]*/y;
const FLOW_PLAIN = /(?:[^,[\]{}:#]|:(?![ \t,[\]{}]|$)|(?<![ \t])#)+/y;

class Mistake extends Error {}
class UnknownSyntax extends Error {}

/** @param {number} at @param {string} text */
const mistake = (at, text) => new Mistake(`Line ${at + 1} ${text}.`);

/** @param {string} line */
const indentOf = (line) => line.search(/[^ ]|$/);

/** @param {RegExp} sticky @param {string} line @param {number} column */
function matchLength(sticky, line, column) {
  sticky.lastIndex = column;
  return sticky.exec(line)?.[0].length ?? 0;
}

/** Returns why a text is not YAML, or `undefined` if it finds no reason. @param {string} text */
export function findYamlError(text) {
  // YAML 1.1 and 1.2 disagree on whether these characters end a line.
  if (/[\u0085\u2028\u2029]/.test(text)) return undefined;
  /** @type {Scan} */
  const scan = { lines: text.replace(/^\ufeff/gm, "").split(/\r\n?|\n/), at: 0, blocks: [], needsValue: true };
  try {
    for (; scan.at < scan.lines.length; scan.at++) checkLine(scan);
  } catch (error) {
    if (error instanceof Mistake) return error.message;
    if (!(error instanceof UnknownSyntax)) throw error;
  }
}

/** @param {Scan} scan */
function checkLine(scan) {
  const line = scan.lines[scan.at];
  if (BLANK.test(line)) return;
  if (MARKER.test(line) && BLANK.test(line.slice(3))) return void Object.assign(scan, { blocks: [], needsValue: true });
  if (MARKER.test(line) || line.startsWith("%")) throw new UnknownSyntax();
  let column = indentOf(line);
  if (line[column] === "\t") {
    const content = line.replace(/^[ \t]+/, "");
    throw KEY.test(content) || DASH.test(content) ? mistake(scan.at, "is indented with a tab. Use spaces") : new UnknownSyntax();
  }
  for (let dash; (dash = DASH.exec(line.slice(column))); column += dash[0].length) addEntry(scan, column);
  const key = KEY.exec(line.slice(column));
  if (key) addEntry(scan, column, key[1]);
  checkValue(scan, column + (key?.[0].length ?? 0), key !== null);
}

/** Adds a key or, without one, a list item to the block at its indentation. @param {Scan} scan @param {number} indent @param {string} [key] */
function addEntry(scan, indent, key) {
  const { blocks } = scan;
  const last = blocks.at(-1);
  // A list may have the same indentation as the key that it belongs to.
  const isNested = !last || indent > last.indent || (indent === last.indent && last.keys && key === undefined);
  if (scan.needsValue && isNested) blocks.push({ indent, keys: key === undefined ? undefined : new Set() });
  const at = blocks.findLastIndex((block) => block.indent === indent && !block.keys === (key === undefined));
  if (at < 0) throw mistake(scan.at, "does not line up with the lines above it");
  blocks.length = at + 1;
  // Parsers allow the merge key more than once.
  if (key !== undefined && key !== "<<") {
    if (blocks[at].keys?.has(key)) throw mistake(scan.at, `repeats the key ${key}`);
    blocks[at].keys?.add(key);
  }
  scan.needsValue = true;
}

/** Checks the value that begins at a column, and moves to its last line. @param {Scan} scan @param {number} column @param {boolean} hasKey */
function checkValue(scan, column, hasKey) {
  const line = scan.lines[scan.at];
  const value = line.slice(column).replace(ANCHORS_AND_TAGS, "");
  if (BLANK.test(value)) return;
  const isDecorated = column + value.length < line.length;
  if (!hasKey && (isDecorated || /^([\t*]|[-?:]([ \t]|$))/.test(value))) throw new UnknownSyntax();
  const parent = scan.blocks.at(-1)?.indent ?? -1;
  const isPlain = !/^["'[{|>]/.test(value);
  if (!scan.needsValue || column <= parent) throw isPlain ? mistake(scan.at, "needs a colon and a space after its key, or a dash and a space") : new UnknownSyntax();
  scan.needsValue = false;
  if (/^["'[{]/.test(value)) return checkEnclosed(scan, line.length - value.length);
  const hasColon = (/** @type {string} */ text) => isPlain && /:([ \t]|$)/.test(text.replace(/(^|[ \t])#.*/, ""));
  if (!value.startsWith("*") && hasColon(value)) throw mistake(scan.at, "has a colon in its value. Put the value in quotes");
  for (let next; (next = scan.lines[scan.at + 1]) !== undefined && !MARKER.test(next) && (BLANK.test(next) || indentOf(next) > parent); ) {
    scan.at++;
    if (hasColon(next)) throw mistake(scan.at, "has a key, but continues the value above it. Check the indentation and the colons");
  }
}

/** Checks a value in quotes or brackets, and moves to its last line. @param {Scan} scan @param {number} column */
function checkEnclosed(scan, column) {
  /** @type {{ opener: string, at: number }[]} */
  const open = [];
  let isInPlainText = false;
  do {
    const line = scan.lines[scan.at];
    const inner = open.at(-1);
    const char = line[column];
    if (inner && char === undefined) {
      if (++scan.at === scan.lines.length) throw mistake(inner.at, `opens a ${inner.opener} that is never closed`);
      column = 0;
    } else if (inner?.opener === '"' || inner?.opener === "'") {
      const length = matchLength(QUOTE_ENDS[inner.opener], line, column);
      if (length > 0) open.pop();
      column = length > 0 ? column + length : line.length;
    } else if ("[]{}".includes(char) || ("\"'".includes(char) && !isInPlainText)) {
      if (!"]}".includes(char)) open.push({ opener: char, at: scan.at });
      else if (open.pop()?.opener !== (char === "]" ? "[" : "{")) throw mistake(scan.at, `closes a ${inner?.opener} with a ${char}`);
      isInPlainText = false;
      column++;
    } else {
      if (line.startsWith("!<", column) || (char === ":" && column === indentOf(line))) throw new UnknownSyntax();
      const filler = matchLength(FLOW_FILLER, line, column);
      // Plain text can continue on the next line, where a quote is then an ordinary character.
      isInPlainText = filler === 0 || (isInPlainText && !",:".includes(char));
      column += filler || matchLength(FLOW_PLAIN, line, column) || 1;
    }
  } while (open.length > 0);
  const rest = scan.lines[scan.at].slice(column);
  if (!BLANK.test(rest)) throw /^[ \t]*:/.test(rest) ? new UnknownSyntax() : mistake(scan.at, "has text after its closing quote or bracket");
}
