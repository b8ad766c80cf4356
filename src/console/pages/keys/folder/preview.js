// What the previews share. A preview stands still, so that an action does exactly what the user has seen.
import { useMemo, useState } from "../../../vendor/hooks.js";
import { ask, get, problemOf } from "../../../core/api.js";
import { count, plural } from "../../../core/format.js";
import { useLoaded } from "../../../core/hooks.js";
import { html } from "../../../core/html.js";
import { identity } from "../../../core/session.js";
import { useStore } from "../../../core/store.js";
import { ChangeList } from "../../../parts/change-list.js";
import { Button, Checkbox } from "../../../parts/controls.js";
import { Notice } from "../../../parts/feedback.js";
import { Badge } from "../../../parts/figures.js";
import { isConflict } from "./trees.js";

const NAMES_MAX = 20;

/**
 * Like `useLoaded`, but keeps its first result until `inputs` change, `reload` is called, or a key may have become secret.
 * @template T @param {(signal: AbortSignal) => Promise<T>} load @param {unknown[]} inputs
 * @returns {import("../../../core/hooks.js").Loaded<T>}
 */
export function usePreview(load, inputs) {
  const [round, setRound] = useState(0);
  const kept = useMemo(() => /** @type {{ data?: T }} */ ({}), [...inputs, round, useStore(identity)?.secrets_revision]);
  const state = useLoaded(async (signal) => (kept.data ??= await load(signal)), [kept]);
  return { ...state, reload: () => setRound((known) => known + 1) };
}

/** Asks what a write would change, by default with `dry_run`. @param {string} path @param {import("../../../core/api.js").Options} options */
export const askDryRun = (path, options) =>
  ask("POST", path, { ...options, query: options.query ?? { dry_run: true } }).catch((error) => {
    // A dry run changes nothing, even if its answer is lost.
    delete problemOf(error)?.applied;
    throw error;
  });

/**
 * Renews the preview if a write is refused because keys have changed.
 * @template T @param {Promise<T>} write @param {() => void} reload @param {string} verb
 */
export const renewOnConflict = (write, reload, verb) =>
  write.catch((error) => {
    if (!isConflict(error)) throw error;
    reload();
    throw new Error(`Nothing was ${verb}, because keys have changed since the preview. Check the new preview, and try again.`);
  });

/** Says when keys have changed since a preview. @param {{ prefix: string, revision: number, onRenew: () => void }} props */
export function OutdatedNotice({ prefix, revision, onRenew }) {
  const query = { prefix, since: revision, limit: 1, keys_only: true };
  const { data } = useLoaded((signal) => get("/v1/log", query, signal), [prefix, revision], { watch: prefix });
  return data?.items.length > 0 && html`<${Notice} tone="warn" title=${`Keys ${prefix && `in ${prefix} `}have changed since this preview`}>
    <div><${Button} icon="refresh-cw" onClick=${onRenew}>Update the preview<//></div>
  <//>`;
}

/**
 * Counts by kind, and the changes themselves. `total` is the number of changes, which may be more than are listed.
 * @param {{ counts: { number: number, text: string, tone?: import("../../../parts/figures.js").Tone }[], total: number,
 *   changes: import("../../../parts/change-list.js").Change[], labels?: import("../../../parts/change-list.js").Labels }} props
 */
export const Preview = ({ counts, total, changes, labels }) => html`
  <div class="row">${counts.map(({ number, text, tone }) => number > 0 && html`<${Badge} tone=${tone}>${count(number)} ${text}<//>`)}</div>
  ${changes.length > 0 && html`<div class="folder-preview"><${ChangeList} changes=${changes} labels=${labels} /></div>`}
  ${total > changes.length && html`<p class="dim small">Showing the first ${count(changes.length)} of ${count(total)} keys.</p>`}
`;

/** Lists the first of some keys. @param {{ names: string[] }} props */
export const KeyNames = ({ names }) => html`<p>
  ${names.slice(0, NAMES_MAX).map((name, at) => html`${at > 0 && ", "}<code>${name}</code>`)}
  ${names.length > NAMES_MAX && ` and ${count(names.length - NAMES_MAX)} more`}
</p>`;

/** Names the keys that a plan marks as secret, and the secrets that it skips. @param {{ marked: string[], skipped?: string[] }} props */
export const SecretNotices = ({ marked, skipped = [] }) => html`
  ${marked.length > 0 && html`<${Notice} title=${`${plural(marked.length, "key")} will be marked as secret`}><${KeyNames} names=${marked} /><//>`}
  ${skipped.length > 0 && html`<${Notice} title=${`${plural(skipped.length, "secret is", "secrets are")} skipped`}><${KeyNames} names=${skipped} /><//>`}
`;

/**
 * Appears once a plan skips secrets. `choice` is undefined until the user has made one. From then on, the checkbox stays
 * while a plan loads, so that it keeps the focus.
 * @param {{ skipped?: string[], choice: boolean | undefined, onChange: (choice: boolean) => void }} props
 */
export const IncludeSecrets = ({ skipped = [], choice, onChange }) =>
  (skipped.length > 0 || choice !== undefined) && html`<${Checkbox} checked=${choice === true} onChange=${onChange}>Include secrets<//>`;

/** Returns what the user has typed as a folder's prefix. @param {string} text */
export const toFolder = (text) => (text === "" || text.endsWith("/") ? text : `${text}/`);
