// The lines that differ between two values.
import { useMemo } from "../vendor/hooks.js";
import { diff } from "../core/diff.js";
import { count } from "../core/format.js";
import { html } from "../core/html.js";

/** How much of a value a diff shows. More would block the page. */
const DIFF_CHARS_MAX = 20_000;
const CONTEXT_CHARS = 200;
const SIGNS = { same: " ", added: "+", removed: "-" };

/** @param {{ before: string, after: string }} props */
function Lines({ before, after }) {
  const lines = useMemo(() => diff(before, after), [before, after]);
  return html`<pre class="diff">${lines.map(({ kind, text }) => html`<span class=${kind}>${SIGNS[kind]} ${text}\n</span>`)}</pre>`;
}

/** Shows long values from the place where they begin to differ. @param {{ before: string, after: string }} props */
export function Diff({ before, after }) {
  if (before === after) return html`<p class="dim small">${before === "" ? "The value is empty." : "No difference."}</p>`;
  const length = Math.max(before.length, after.length);
  if (length <= DIFF_CHARS_MAX) return html`<${Lines} before=${before} after=${after} />`;
  let same = 0;
  while (before[same] === after[same]) same++;
  const start = Math.max(0, same - CONTEXT_CHARS);
  const end = Math.min(length, start + DIFF_CHARS_MAX);
  return html`
    <p class="dim small">This value is long. You see characters ${count(start + 1)} to ${count(end)} of ${count(length)}, with the first difference.</p>
    <${Lines} before=${before.slice(start, end)} after=${after.slice(start, end)} />
  `;
}
