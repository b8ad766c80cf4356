// Lines that differ between two texts, and the merge of two changes of one text.

/**
 * @typedef {{ kind: "same" | "removed" | "added", text: string }} Line
 * @typedef {{ kind: "gap", count: number }} Gap Stands for `count` unchanged lines.
 */

/** More than that is shown as replaced as a whole: the table below has as many places as the product. */
const CELLS_MAX = 4_000_000;
const CONTEXT_LINES = 3;

/** @param {string} text */
const linesOf = (text) => (text === "" ? [] : text.split("\n"));

/**
 * The longest common subsequence, as pairs of positions.
 * @param {string[]} before
 * @param {string[]} after
 * @returns {[number, number][]}
 */
function common(before, after) {
  let start = 0;
  while (start < before.length && start < after.length && before[start] === after[start]) start++;
  let end = 0;
  const most = Math.min(before.length, after.length) - start;
  while (end < most && before[before.length - 1 - end] === after[after.length - 1 - end]) end++;
  const [rows, columns] = [before.length - start - end, after.length - start - end];
  /** @type {[number, number][]} */
  const pairs = Array.from({ length: start }, (_, at) => [at, at]);
  if (rows * columns <= CELLS_MAX) {
    const width = columns + 1;
    const length = new Uint32Array((rows + 1) * width);
    for (let row = rows - 1; row >= 0; row--) {
      for (let column = columns - 1; column >= 0; column--) {
        const isSame = before[start + row] === after[start + column];
        length[row * width + column] = isSame
          ? length[(row + 1) * width + column + 1] + 1
          : Math.max(length[(row + 1) * width + column], length[row * width + column + 1]);
      }
    }
    for (let row = 0, column = 0; row < rows && column < columns; ) {
      if (before[start + row] === after[start + column]) pairs.push([start + row++, start + column++]);
      else if (length[(row + 1) * width + column] >= length[row * width + column + 1]) row++;
      else column++;
    }
  }
  for (let at = end; at > 0; at--) pairs.push([before.length - at, after.length - at]);
  return pairs;
}

/**
 * @param {string} before
 * @param {string} after
 * @returns {Line[]}
 */
export function diff(before, after) {
  const [old, now] = [linesOf(before), linesOf(after)];
  /** @type {Line[]} */
  const lines = [];
  let [row, column] = [0, 0];
  for (const [nextRow, nextColumn] of [...common(old, now), [old.length, now.length]]) {
    while (row < nextRow) lines.push({ kind: "removed", text: old[row++] });
    while (column < nextColumn) lines.push({ kind: "added", text: now[column++] });
    if (row < old.length && column < now.length) lines.push({ kind: "same", text: old[row] });
    row++;
    column++;
  }
  return lines;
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
 * Both changes of one text, if they do not touch the same lines; else `null`.
 * @param {string} base
 * @param {string} mine
 * @param {string} theirs
 */
export function merge(base, mine, theirs) {
  const lines = linesOf(base);
  const changes = [...hunks(lines, linesOf(mine)), ...hunks(lines, linesOf(theirs))];
  changes.sort((a, b) => a.from - b.from || a.to - b.to);
  const merged = [];
  let at = 0;
  let last = null;
  for (const change of changes) {
    const isTwice = last?.from === change.from && last.to === change.to && JSON.stringify(last.text) === JSON.stringify(change.text);
    if (isTwice) continue;
    if (last && change.from <= last.to) return null;
    merged.push(...lines.slice(at, change.from), ...change.text);
    at = change.to;
    last = change;
  }
  return [...merged, ...lines.slice(at)].join("\n");
}

/**
 * What has to take the place of which lines.
 * @param {string[]} before
 * @param {string[]} after
 */
function hunks(before, after) {
  const found = [];
  let [row, column] = [0, 0];
  for (const [nextRow, nextColumn] of [...common(before, after), [before.length, after.length]]) {
    if (nextRow > row || nextColumn > column) {
      found.push({ from: row, to: nextRow, text: after.slice(column, nextColumn) });
    }
    [row, column] = [nextRow + 1, nextColumn + 1];
  }
  return found;
}
