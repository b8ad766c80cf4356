// Lines that differ between two texts, and the merge of two changes of one text.
import { diffIndices } from "../vendor/diff3.js";

/**
 * @typedef {{ from: number, to: number, lines: string[] }} Hunk `lines` replace the old lines from `from` up to `to`.
 * @typedef {{ kind: "same" | "removed" | "added", text: string }} Line
 * @typedef {{ kind: "gap", count: number }} Gap Stands for `count` unchanged lines.
 */

const CONTEXT_LINES = 3;
/** Texts with more added and removed lines are shown in parts. The library's time grows with their number times the text's length. */
const DISTANCE_MAX = 1000;

/** @param {string} text */
const linesOf = (text) => (text === "" ? [] : text.split("\n"));

/** Like `linesOf`, but a final line break does not start another line. @param {string} text */
const fullLinesOf = (text) => (text.endsWith("\n") ? linesOf(text).slice(0, -1) : linesOf(text));

/** @param {Hunk} hunk */
export const keepsLength = ({ from, to, lines }) => lines.length === to - from;

/**
 * Whether adding and removing at most `DISTANCE_MAX` lines turns one text into the other. This is Myers's algorithm without the trace.
 * @param {string[]} before @param {string[]} after
 */
function isSimilar(before, after) {
  if (before.length + after.length <= DISTANCE_MAX) return true;
  // For each diagonal, how many lines of `before` the furthest path has consumed.
  const reached = new Int32Array(2 * DISTANCE_MAX + 3);
  for (let distance = 0; distance <= DISTANCE_MAX; distance++) {
    for (let shift = -distance; shift <= distance; shift += 2) {
      const diagonal = DISTANCE_MAX + 1 + shift;
      let at = Math.max(shift > -distance ? reached[diagonal - 1] + 1 : 0, reached[diagonal + 1]);
      while (at < before.length && before[at] === after[at - shift]) at++;
      if (at >= before.length && at - shift >= after.length) return true;
      reached[diagonal] = at;
    }
  }
  return false;
}

/** Maps each line to its position, or to -1 if it occurs more than once. @param {string[]} lines */
function locateLines(lines) {
  /** @type {Map<string, number>} */
  const positions = new Map();
  lines.forEach((line, at) => positions.set(line, positions.has(line) ? -1 : at));
  return positions;
}

/**
 * Cuts both texts at lines that occur once in each and keep their order, as patience diff does, and compares the parts.
 * The library is quick with lines that do not repeat.
 * @param {string[]} before @param {string[]} after @returns {Hunk[]}
 */
function compareInParts(before, after) {
  const [inBefore, inAfter] = [before, after].map(locateLines);
  const isUnique = (/** @type {string} */ line) => (inBefore.get(line) ?? -1) >= 0 && (inAfter.get(line) ?? -1) >= 0;
  const moved = new Set(diffIndices(before.filter(isUnique), after.filter(isUnique)).flatMap((hunk) => hunk.buffer1Content));
  const anchors = before.filter((line) => isUnique(line) && !moved.has(line));
  const [oldCuts, newCuts] = [inBefore, inAfter].map((positions) => [-1, ...anchors.map((line) => Number(positions.get(line)))]);
  return oldCuts.flatMap((cut, at) =>
    findHunks(before.slice(cut + 1, oldCuts[at + 1]), after.slice(newCuts[at] + 1, newCuts[at + 1]), compareRoughly)
      .map(({ from, to, lines }) => ({ from: cut + 1 + from, to: cut + 1 + to, lines })));
}

/** @param {string[]} before @param {string[]} after Of the same length. @returns {Hunk[]} */
const listEditsInPlace = (before, after) => after.flatMap((line, at) => (line === before[at] ? [] : { from: at, to: at + 1, lines: [line] }));

/** Takes linear time, but may report unchanged lines as replaced. @param {string[]} before @param {string[]} after @returns {Hunk[]} */
function compareRoughly(before, after) {
  if (before.length === after.length) return listEditsInPlace(before, after);
  let from = 0;
  while (before[from] === after[from]) from++;
  return [{ from, to: before.length, lines: after.slice(from) }];
}

/** @param {string[]} before @param {string[]} after @returns {Hunk[]} */
const compareExactly = (before, after) =>
  diffIndices(before, after).map(({ buffer1: [from, length], buffer2Content: lines }) => ({ from, to: from + length, lines }));

/**
 * @param {string[]} before @param {string[]} after
 * @param {typeof compareExactly} fallback Compares texts that differ in more than `DISTANCE_MAX` lines.
 * @returns {Hunk[]}
 */
function findHunks(before, after, fallback) {
  let common = 0;
  while (common < before.length && before.at(-1 - common) === after.at(-1 - common)) common++;
  const [old, now] = [before, after].map((lines) => lines.slice(0, lines.length - common));
  return (isSimilar(old, now) ? compareExactly : fallback)(old, now);
}

/**
 * Among equal lines, the library may describe an edit as an insertion here and a deletion there, which would shift the
 * lines in between. So the common end is kept from it, and edits in place are preferred if they are no longer.
 * @param {string[]} before @param {string[]} after
 * @param {typeof compareExactly} fallback A quicker one is only for display. A merge would put edits on the wrong lines.
 * @returns {Hunk[]}
 */
export function listHunks(before, after, fallback = compareExactly) {
  const hunks = findHunks(before, after, fallback);
  if (before.length !== after.length || hunks.every(keepsLength)) return hunks;
  const inPlace = listEditsInPlace(before, after);
  return inPlace.length <= hunks.flatMap(({ lines }) => lines).length ? inPlace : hunks;
}

/**
 * Returns the items of the new text, given one for each old line.
 * @template T
 * @param {T[]} items @param {Hunk[]} hunks In order. @param {(hunk: Hunk) => T[]} replace
 */
export const applyHunks = (items, hunks, replace) =>
  hunks.flatMap((hunk, at) => items.slice(hunks[at - 1]?.to ?? 0, hunk.from).concat(replace(hunk))).concat(items.slice(hunks.at(-1)?.to ?? 0));

/** @param {string} before @param {string} after @returns {Line[]} */
export function diff(before, after) {
  const old = linesOf(before);
  const mark = (/** @type {Line["kind"]} */ kind, /** @type {string[]} */ lines) => lines.map((text) => ({ kind, text }));
  const replace = (/** @type {Hunk} */ { from, to, lines }) => mark("removed", old.slice(from, to)).concat(mark("added", lines));
  return applyHunks(mark("same", old), listHunks(old, linesOf(after), compareInParts), replace);
}

/** Replaces the unchanged lines that are far from any change with gaps. @param {Line[]} lines */
export function foldUnchanged(lines) {
  /** @type {(Line | Gap)[]} */
  const folded = [];
  lines.forEach((line, at) => {
    const last = folded.at(-1);
    if (lines.slice(Math.max(0, at - CONTEXT_LINES), at + CONTEXT_LINES + 1).some(({ kind }) => kind !== "same")) folded.push(line);
    else if (last?.kind === "gap") last.count++;
    else folded.push({ kind: "gap", count: 1 });
  });
  return folded;
}

/**
 * Whether two hunks, in order, cannot both be applied. Where they only touch, an insertion conflicts with a hunk that
 * also adds or removes lines, because it may repeat those lines or belong to them.
 * @param {Hunk} first @param {Hunk} second
 */
function conflicts(first, second) {
  const hasInsertion = first.from === first.to || second.from === second.to;
  return second.from < first.to || (second.from === first.to && hasInsertion && !keepsLength(first) && !keepsLength(second));
}

/**
 * Returns a text with both changes, or `null` if they conflict. The library's own merge would also refuse changes of
 * neighbouring lines, which are separate settings in most values.
 * @param {string} base @param {string} mine @param {string} theirs
 */
export function merge(base, mine, theirs) {
  if (mine === theirs) return mine;
  // Text that is typed after the final line break must count as an insertion, not as an edit of an empty line.
  const lines = fullLinesOf(base);
  const both = [mine, theirs].flatMap((text) => listHunks(lines, fullLinesOf(text))).sort((a, b) => a.from - b.from || a.to - b.to);
  // Two equal deletions may mean two of several equal lines, so only an edit in place counts once.
  const hunks = both.filter((hunk, at) => !keepsLength(hunk) || JSON.stringify(hunk) !== JSON.stringify(both[at - 1]));
  if (hunks.some((hunk, at) => at > 0 && conflicts(hunks[at - 1], hunk))) return null;
  const hasFinalBreak = (mine.endsWith("\n") === base.endsWith("\n") ? theirs : mine).endsWith("\n");
  return applyHunks(lines, hunks, (hunk) => hunk.lines).concat(hasFinalBreak ? [""] : []).join("\n");
}
