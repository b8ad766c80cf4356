// The lines that differ between two values.
import { useMemo, useState } from "../vendor/hooks.js";
import { diff, foldUnchanged } from "../core/diff.js";
import { count, plural } from "../core/format.js";
import { html } from "../core/html.js";
import { Button } from "./controls.js";
import { Bounded } from "./lists.js";

/** @typedef {import("../core/diff.js").Line | import("../core/diff.js").Gap} Row */

/** Rendering many more lines at once would block the page. */
const LINES_STEP = 1000;
/** A longer line is slow to lay out, and a change in it is hard to find. */
const EXCERPT_CHARS = 20_000;
const CONTEXT_CHARS = 200;
const SIGNS = { same: " ", added: "+", removed: "-" };

/**
 * Shows the changed lines with a few around them, and the whole value on request.
 * `title` adds a heading with the numbers of added and removed lines. `sameText` is shown if the values are equal.
 * @param {{ before: string, after: string, title?: string, sameText?: string }} props
 */
export function Diff({ before, after, title, sameText = before === "" ? "The value is empty." : "No difference." }) {
  const [showsAll, setShowsAll] = useState(false);
  const lines = useMemo(() => diff(before, after), [before, after]);
  const { rows, note } = useMemo(() => abridge(lines, before, after), [lines]);
  const isAbridged = note !== undefined || rows.some(({ kind }) => kind === "gap");
  const [added, removed] = ["added", "removed"].map((wanted) => lines.filter(({ kind }) => kind === wanted).length);
  return html`<div class="diff-view">
    ${title && html`<div class="row diff-title">
      <h3>${title}</h3>${added > 0 && html`<span class="good">+${count(added)}</span>`}${removed > 0 && html`<span class="bad">−${count(removed)}</span>`}
    </div>`}
    ${before === after ? html`<p class="dim">${sameText}</p>` : html`
      ${note && !showsAll && html`<p class="dim small">${note}</p>`}
      <${Bounded} rows=${showsAll && isAbridged ? lines : rows} step=${LINES_STEP} noun="lines">${(/** @type {Row[]} */ shown) =>
        html`<pre class="diff" tabindex="0" role="group" aria-label=${title ?? "Difference"}>${shown.map(renderRow)}</pre>`}<//>
      ${isAbridged && html`<div class="row">
        <${Button} kind="quiet" onClick=${() => setShowsAll(!showsAll)}>${showsAll ? "Show only the changes" : "Show the whole value"}<//>
      </div>`}
    `}
  </div>`;
}

/** @param {Row} row */
const renderRow = (row) =>
  row.kind === "gap" ? html`<span class="gap">${plural(row.count, "unchanged line")}</span>` : html`<span class=${row.kind}>${SIGNS[row.kind]} ${row.text}</span>`;

/**
 * Folds the unchanged lines. If a very long line remains, it compares only an excerpt from the first difference on, and `note` says so.
 * @param {import("../core/diff.js").Line[]} lines @param {string} before @param {string} after @returns {{ rows: Row[], note?: string }}
 */
function abridge(lines, before, after) {
  const rows = foldUnchanged(lines);
  if (before === after || rows.every((row) => row.kind === "gap" || row.text.length <= EXCERPT_CHARS)) return { rows };
  let same = 0;
  while (before[same] === after[same]) same++;
  const length = Math.max(before.length, after.length);
  const start = Math.max(0, same - CONTEXT_CHARS);
  const end = Math.min(length, start + EXCERPT_CHARS);
  return {
    rows: foldUnchanged(diff(before.slice(start, end), after.slice(start, end))),
    note: `This value is long. You see characters ${count(start + 1)} to ${count(end)} of ${count(length)}, with the first difference.`,
  };
}
