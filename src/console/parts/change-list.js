// A list of keys that differ. Each one opens to show its lines before and after.
import { useState } from "../vendor/hooks.js";
import { excerptDifference } from "../core/format.js";
import { html } from "../core/html.js";
import { Diff } from "./diff.js";
import { Badge } from "./figures.js";
import { Icon } from "./icon.js";
import { Bounded } from "./lists.js";
import { Mask, SecretDiff } from "./secret.js";

/**
 * @typedef {{ name: string, before?: string, after?: string, note?: string, label?: string, secret?: Parameters<typeof SecretDiff>[0] }} Change
 *   An added key has no `before`, and a removed one has no `after`. `note` says what the two texts do not show.
 *   `label` replaces the label of its kind. The texts of a secret are empty, and `secret` reads the real ones.
 * @typedef {{ added: string, changed: string, removed: string }} Labels
 */

const ROWS_STEP = 50;
const TONES = /** @type {const} */ ({ added: "good", changed: "warn", removed: "bad" });

/** @type {Labels} */
const LABELS = { added: "Added", changed: "Changed", removed: "Removed" };

/** @param {{ changes: Change[], labels?: Labels }} props */
export function ChangeList({ changes, labels = LABELS }) {
  if (changes.length === 0) return null;
  return html`<div class="change-list">
    <${Bounded} rows=${changes} step=${ROWS_STEP} noun="changes">${(/** @type {Change[]} */ shown) => html`<ul class="plain" aria-label="Changes">
      ${shown.map((change) => html`<${ChangeRow} key=${change.name} change=${change} labels=${labels} />`)}
    </ul>`}<//>
  </div>`;
}

/** @param {{ before?: string, after?: string, isSecret: boolean }} props */
function OldAndNew({ before, after, isSecret }) {
  const [old, now] = excerptDifference(before ?? "", after ?? "");
  const show = (/** @type {string | undefined} */ text, /** @type {string} */ excerpt) => {
    if (text === undefined) return html`<i>no key</i>`;
    if (isSecret) return html`<${Mask} />`;
    return excerpt ? html`<span class="mono truncate">${excerpt}</span>` : html`<i>${text ? "blank" : "empty"}</i>`;
  };
  return html`<span class="dim changes-value">${show(before, old)} <span role="img" aria-label="to">→</span> ${show(after, now)}</span>`;
}

/** @param {{ change: Change, labels: Labels }} props */
function ChangeRow({ change: { name, before, after, note, label, secret }, labels }) {
  const [isOpen, setOpen] = useState(false);
  const kind = before === undefined ? "added" : after === undefined ? "removed" : "changed";
  return html`<li><details onToggle=${(/** @type {{ currentTarget: HTMLDetailsElement }} */ event) => setOpen(event.currentTarget.open)}>
    <summary>
      <${Icon} name=${isOpen ? "chevron-down" : "chevron-right"} />
      <code>${name}</code>
      <${OldAndNew} before=${before} after=${after} isSecret=${Boolean(secret)} />
      <${Badge} tone=${TONES[kind]}>${label ?? labels[kind]}<//>
    </summary>
    ${isOpen && html`<div class="changes-detail">
      ${note && html`<p class="dim small">${note}</p>`}
      ${secret && html`<${SecretDiff} ...${secret} />`}
      ${!secret && before !== after && html`<${Diff} before=${before ?? ""} after=${after ?? ""} />`}
      ${!secret && before === after && !note && html`<p class="dim small">The text is the same.</p>`}
    </div>`}
  </details></li>`;
}
