// The changes in a folder, newest first, with one row per revision.
import { useState } from "../../../vendor/hooks.js";
import { get } from "../../../core/api.js";
import { count, plural } from "../../../core/format.js";
import { useLoaded } from "../../../core/hooks.js";
import { html } from "../../../core/html.js";
import { canWriteKey } from "../../../core/rights.js";
import { Button } from "../../../parts/controls.js";
import { CopyAsCurl } from "../../../parts/copy.js";
import { Empty, Loaded } from "../../../parts/feedback.js";
import { Ago, Badge } from "../../../parts/figures.js";
import { Icon } from "../../../parts/icon.js";
import { Differences, loadDifferences } from "./compare.js";
import { UndoDialog } from "./undo.js";
import { nameWithin } from "./values.js";

/**
 * @typedef {import("./values.js").Named & { type: "put" | "delete", revision: number, version: number, reason?: string,
 *   at?: string, by?: string, message?: string }} LoggedChange
 * @typedef {{ revision: number, changes: LoggedChange[], isPartial: boolean }} Group
 */

const REVISIONS_MAX = 20;
const CHANGES_MAX = 1000;
const NAMES_MAX = 3;
const TONES = /** @type {const} */ ({ created: "good", updated: "warn", deleted: "bad", expired: undefined });

/**
 * Pages go by revision and not by cursor, so that one huge revision is one row.
 * @param {string} prefix @param {number | undefined} before @param {AbortSignal} signal
 */
async function loadPage(prefix, before, signal) {
  /** @type {{ items: LoggedChange[], more: boolean, compacted_before: number }} */
  const { items, more, compacted_before } = await get("/v1/log", { prefix, before, limit: CHANGES_MAX, keys_only: true }, signal);
  const groups = [...Map.groupBy(items, ({ revision }) => revision)].map(([revision, changes], at, all) => {
    return { revision, changes, isPartial: more && at === all.length - 1 };
  });
  return { groups: groups.slice(0, REVISIONS_MAX), hasOlder: more || groups.length > REVISIONS_MAX, compacted: compacted_before };
}

/** @param {{ prefix: string, onRestore?: (revision: number) => void }} props */
export function History({ prefix, onRestore }) {
  const [starts, setStarts] = useState(/** @type {number[]} */ ([]));
  const [undone, setUndone] = useState(/** @type {number | null} */ (null));
  const before = starts.at(-1);
  const state = useLoaded((signal) => loadPage(prefix, before, signal), [prefix, before], { watch: before ? undefined : prefix });
  const oldest = state.data?.hasOlder && state.data.groups.at(-1)?.revision;
  // The buttons stay while a page loads, and are never `disabled`, so that they keep the focus.
  return html`
    <${Loaded} state=${state}>${(/** @type {NonNullable<typeof state.data>} */ { groups, hasOlder, compacted }) => html`
      ${groups.length === 0
        ? html`<${Empty} icon="rotate-ccw-clock" title=${before ? "No older changes" : "No changes in the history"}>
          <p>Every write to these keys appears here, with its time and author.</p>
        <//>`
        : html`<ol class="plain folder-history" aria-label="Revisions">
          ${groups.map((group) => html`<${Revision} key=${group.revision} prefix=${prefix} group=${group} onRestore=${onRestore} onUndo=${setUndone} />`)}
        </ol>`}
      ${!hasOlder && compacted > 0 && html`<p class="dim small">The history up to revision ${compacted} has been compacted.</p>`}
    `}<//>
    <div class="row folder-footer">
      <${CopyAsCurl} path="/v1/log" options=${{ query: { prefix, before } }} />
      <div class="row">
        <${Button} icon="arrow-left" aria-disabled=${!before} onClick=${() => setStarts(starts.slice(0, -1))}>Newer<//>
        <${Button} icon="arrow-right" aria-disabled=${!oldest} onClick=${() => oldest && setStarts([...starts, oldest])}>Older<//>
      </div>
    </div>
    ${undone !== null && html`<${UndoDialog} prefix=${prefix} revision=${undone} onClose=${() => setUndone(null)} />`}
  `;
}

/** @param {LoggedChange} change */
function kindOf({ type, version, reason }) {
  if (type === "put") return version === 1 ? "created" : "updated";
  return reason === "expired" ? "expired" : "deleted";
}

/** @param {{ prefix: string, group: Group, onRestore?: (revision: number) => void, onUndo: (revision: number) => void }} props */
function Revision({ prefix, group: { revision, changes, isPartial }, onRestore, onUndo }) {
  const [isOpen, setOpen] = useState(false);
  const [{ at, by, message }] = changes;
  const names = changes.slice(0, NAMES_MAX).map((change) => nameWithin(change, prefix)).join(", ");
  return html`<li>
    <div class="folder-revision">
      <button type="button" aria-expanded=${isOpen} onClick=${() => setOpen(!isOpen)}>
        <${Icon} name=${isOpen ? "chevron-down" : "chevron-right"} />
        <span class="grow">
          ${message && html`<span class=${isOpen ? "folder-message" : "folder-message truncate"}>${message}</span>`}
          <code class="truncate">${names}${changes.length > NAMES_MAX && ", …"}</code>
          <span class="dim small">Revision ${revision}${at && html` · <${Ago} at=${at} />`}${by && ` · by ${by}`}</span>
        </span>
        <span class="row">${isPartial
          ? html`<${Badge}>at least ${plural(changes.length, "key")}<//>`
          : [...Map.groupBy(changes, kindOf)].map(([kind, { length }]) => html`<${Badge} tone=${TONES[kind]}>${count(length)} ${kind}<//>`)}
        </span>
      </button>
      ${changes.every(canWriteKey) && html`<${Button} kind="quiet" icon="undo-2" label=${`Undo revision ${revision}`} onClick=${() => onUndo(revision)}>Undo<//>`}
      ${onRestore && html`<${Button} kind="quiet" icon="rotate-ccw" label=${`Restore to revision ${revision}`} onClick=${() => onRestore(revision)}>Restore<//>`}
    </div>
    ${isOpen && html`<${RevisionDetail} prefix=${prefix} revision=${revision} onRestore=${onRestore} />`}
  </li>`;
}

/** @param {{ prefix: string, revision: number, onRestore?: (revision: number) => void }} props */
function RevisionDetail({ prefix, revision, onRestore }) {
  const state = useLoaded((signal) => loadDifferences(prefix, { from: revision - 1, to: revision }, signal), [prefix, revision]);
  return html`<div class="folder-revision-detail">
    <${Loaded} state=${state}>${(/** @type {NonNullable<typeof state.data>} */ { changes, more }) => html`
      ${changes.length === 0 ? html`<p class="dim">The same values were written again.</p>` : html`<${Differences} changes=${changes} more=${more} />`}
      ${onRestore && html`<div><${Button} icon="undo-2" onClick=${() => onRestore(revision - 1)}>Restore to just before this<//></div>`}
    `}<//>
  </div>`;
}
