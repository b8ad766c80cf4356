// One row of the feed, which opens to show what the change did to the value.
import { get, hasCode } from "../../core/api.js";
import { keyAddress, nameOf, textOf } from "../../core/entries.js";
import { time } from "../../core/format.js";
import { useLoaded } from "../../core/hooks.js";
import { html } from "../../core/html.js";
import { keyLink } from "../../core/key-links.js";
import { canUnmask, unmask } from "../../core/secrets.js";
import { Button } from "../../parts/controls.js";
import { Loaded } from "../../parts/feedback.js";
import { Diff } from "../../parts/diff.js";
import { Badge } from "../../parts/figures.js";
import { Icon } from "../../parts/icon.js";
import { Facts } from "../../parts/layout.js";
import { Mask, SecretDiff } from "../../parts/secret.js";

/** @typedef {import("./feed.js").Change} Change */
/** @typedef {import("./feed.js").Valued} Valued */

const PREVIEW_LENGTH = 200;

/** @param {Change} change @returns {{ title: string, tone?: import("../../parts/figures.js").Tone }} */
function describe({ type, version, reason }) {
  if (type === "put") return version === 1 ? { title: "Created", tone: "good" } : { title: "Changed" };
  if (reason === "expired") return { title: "Expired", tone: "warn" };
  return { title: reason === "lease_revoked" ? "Revoked" : "Deleted", tone: "bad" };
}

/** Whether the feed could not read the value that a change wrote. @param {Change} change */
const lacksValue = ({ type, value, value_base64, secret }) => type === "put" && !secret && (value ?? value_base64) === undefined;

/** @param {Change} change */
function previewValue(change) {
  if (change.type === "delete") return null;
  if (change.secret) return html`<${Mask} />`;
  return lacksValue(change) ? "(not loaded)" : (change.value?.slice(0, PREVIEW_LENGTH) ?? "(binary)");
}

/** @param {{ change: Change, isOpen: boolean, onToggle: (change: Change) => void }} props */
export function ChangeRow({ change, isOpen, onToggle }) {
  const { title, tone } = describe(change);
  return html`<li>
    <button type="button" class="change" aria-expanded=${isOpen} onClick=${() => onToggle(change)}>
      <${Icon} name=${isOpen ? "chevron-down" : "chevron-right"} />
      <time class="dim small" datetime=${change.at}>${change.at && time(change.at)}</time>
      <span class="kind"><${Badge} tone=${tone}>${title}<//></span>
      <span class="key mono truncate">${nameOf(change)}</span>
      <span class="value mono dim truncate">${previewValue(change)}</span>
      <span class="by dim small truncate">${change.by}</span>
      <span class="revision dim small number">${change.revision}</span>
    </button>
    ${isOpen && html`<${Details} change=${change} />`}
  </li>`;
}

/**
 * Returns the value before a change, or `null` if it is compacted.
 * @param {Change} change @param {AbortSignal} signal @returns {Promise<Valued | null>}
 */
async function readPrevious(change, signal) {
  if (change.version === 1) return { value: "" };
  const { path, query } = keyAddress(change, "/v1/history/");
  const history = await get(path, { ...query, before: change.revision, limit: 1 }, signal).catch((error) => {
    if (!hasCode(error, "key-not-found", "compacted")) throw error;
  });
  return history?.items[0] ?? null;
}

/** @param {{ change: Change }} props */
function Details({ change }) {
  const state = useLoaded((signal) => readPrevious(change, signal), [change]);
  const facts = { Key: html`<code>${nameOf(change)}</code>`, Revision: change.revision, Version: change.version || undefined, By: change.by };
  return html`<div class="stack details">
    <div class="row"><${Facts} items=${facts} /><${Button} icon="key-round" href=${keyLink(nameOf(change))}>Open the key<//></div>
    <${Loaded} state=${state}>${(/** @type {Valued | null} */ previous) => html`
      ${!previous && html`<p class="dim">The value before this change is no longer in the history.</p>`}
      <${Values} change=${change} previous=${previous} />
    `}<//>
  </div>`;
}

/** @param {{ change: Change, previous: Valued | null }} props */
function Values({ change, previous }) {
  if (lacksValue(change)) return html`<p class="dim">This value was not loaded. Look for it in the key's history.</p>`;
  /** @type {Valued} */
  const next = change.type === "delete" ? { value: "" } : change;
  if (previous?.secret || next.secret) {
    const read = async () => ({
      before: previous ? textOf(await unmask(change, previous, change.revision - 1)) : "",
      after: textOf(await unmask(change, next, change.revision)),
    });
    return html`<${SecretDiff} read=${read} version=${change.revision} isWithheld=${!canUnmask(change, previous, next)} />`;
  }
  const after = textOf(next);
  return previous ? html`<${Diff} before=${textOf(previous)} after=${after} />` : after && html`<pre>${after}</pre>`;
}
