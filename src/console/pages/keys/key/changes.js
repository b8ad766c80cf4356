// How a key has changed: the lines that differ, and who did it when.
import { useMemo } from "../../../vendor/hooks.js";
import { count, plural } from "../../../core/format.js";
import { html } from "../../../core/html.js";
import { Ago } from "../../../parts/figures.js";
import { comparableText, foldedDiff } from "./text.js";

/** @typedef {import("./data.js").Version} Version */
/** @typedef {import("../../../core/entries.js").Valued} Valued */

const LINES_MAX = 1000;
const SIGNS = { same: " ", added: "+", removed: "-" };

/** The difference between two values, without long runs of unchanged lines. @param {{ title: string, before: Valued | null, after: Valued | null }} props */
export function Changes({ title, before, after }) {
  const values = [before?.value, before?.value_base64, after?.value, after?.value_base64];
  const lines = useMemo(() => foldedDiff(comparableText(before), comparableText(after)), values);
  const [added, removed] = ["added", "removed"].map((wanted) => lines.filter(({ kind }) => kind === wanted).length);
  const hasOtherLineEnds = before && after && before.value !== after.value;
  return html`<section class="key-changes">
    <div class="row"><h3>${title}</h3>${added > 0 && html`<span class="good">+${count(added)}</span>`}${removed > 0 && html`<span class="bad">−${count(removed)}</span>`}</div>
    ${added + removed === 0
      ? html`<p class="dim">${hasOtherLineEnds ? "Only the line ends differ." : before && after ? "No difference." : "The value is empty."}</p>`
      : html`<pre class="diff" tabindex="0" role="group" aria-label=${title}>${lines.slice(0, LINES_MAX).map((line) =>
          line.kind === "gap"
            ? html`<span class="gap">${plural(line.count, "unchanged line")}</span>`
            : html`<span class=${line.kind}>${SIGNS[line.kind]} ${line.text}</span>`)}</pre>`}
    ${lines.length > LINES_MAX && html`<p class="dim small">The first ${count(LINES_MAX)} of ${count(lines.length)} lines of the difference are shown.</p>`}
  </section>`;
}

/** Says in one sentence what somebody else did to the key. @param {Version | undefined} version */
function describeChange(version) {
  const who = version?.by ?? "Somebody else";
  if (version?.reason === "expired") return "This key has expired";
  if (version?.reason === "lease_revoked") return "This key was deleted because its lease was revoked";
  if (version?.type === "delete") return `${who} deleted this key`;
  return `${who} ${version?.version === 1 ? "created this key anew" : "changed this key"}`;
}

/** @param {{ version: Version | undefined }} props */
export const ChangeSentence = ({ version }) =>
  html`${describeChange(version)}${version?.at && html` <span class="key-when" aria-live="off"><${Ago} at=${version.at} /></span>`}`;
