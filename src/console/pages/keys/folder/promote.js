// Compares a folder with the same folder in another namespace, and makes it equal to that one in a single revision.
import { useId, useState } from "../../../vendor/hooks.js";
import { toast } from "../../../core/announce.js";
import { ask, get, jsonBody } from "../../../core/api.js";
import { nameOf } from "../../../core/entries.js";
import { plural } from "../../../core/format.js";
import { useDebounced, useLoaded, useRemembered } from "../../../core/hooks.js";
import { html } from "../../../core/html.js";
import { canWriteFolder } from "../../../core/rights.js";
import { isMasked } from "../../../core/secrets.js";
import { shownNamespace } from "../../../core/session.js";
import { Button, Checkbox, FormDialog } from "../../../parts/controls.js";
import { Empty, Loaded, Notice } from "../../../parts/feedback.js";
import { MessageField, withMessage } from "../message.js";
import { IncludeSecrets, KeyNames, OutdatedNotice, Preview, SecretNotices, askDryRun, renewOnConflict, usePreview } from "./preview.js";
import { LISTED_MAX, readEntries } from "./trees.js";
import { expandExclusion, findUnusedExclusions, summarizePlan, toChange } from "./values.js";

/**
 * @typedef {{ unchanged_since: number, written: number, deleted: number, left_alone: number, unchanged: number, excluded: number,
 *   items: import("./values.js").Difference[], watched?: { watchers: number }[], unused_exclude?: string[],
 *   skipped_secrets?: string[], missing_secrets?: string[] }} DryRun
 * @typedef {Omit<DryRun, "items"> & Omit<ReturnType<typeof summarizePlan>, "keys"> & { request: object, skipped: number, withheld: string[],
 *   unused: string[], changes: import("../../../parts/change-list.js").Change[] }} Plan `skipped` counts the source's keys that have a lease.
 *   `withheld` names the keys to write that the user may read only masked in the source. `unused` lists the exclusions that match no key.
 * @typedef {{ exclusions: string[], keepsExtra: boolean, includesSecrets?: boolean }} Choices
 * @typedef {{ prefix: string, source: string }} Props `source` is the other namespace. The target is the one on the screen.
 * @typedef {import("../../../core/hooks.js").Loaded<Plan | null | undefined>} PlanState
 */

const LABELS = { added: "Create", changed: "Overwrite", removed: "Delete" };
const SOURCE_EVERY_MS = 2000;

/** A key with a lease is named without its value, so that its twin in the target is left alone. @param {import("../../../core/entries.js").Entry} entry */
const toItem = ({ key, key_base64, lease, value, value_base64, content_type, secret }) =>
  (lease ? { key, key_base64, expires: true } : { key, key_base64, value, value_base64, content_type, secret, promoted: true });

/**
 * Returns `null` if the source has no lasting keys, because promoting it would empty the folder.
 * @param {Props} from @param {Choices} choices @param {AbortSignal} signal @returns {Promise<Plan | null>}
 */
async function planPromotion({ prefix, source }, { exclusions, keepsExtra, includesSecrets }, signal) {
  const entries = await readEntries(prefix, source, signal);
  const skipped = entries.filter(({ lease }) => lease).length;
  if (skipped === entries.length) return null;
  const request = {
    ...(prefix ? { prefix } : { all: true }),
    exclude: exclusions.flatMap((typed) => expandExclusion(typed, prefix)),
    keep_extra: keepsExtra,
    include_secrets: includesSecrets,
    items: entries.map(toItem),
  };
  const query = canWriteFolder(prefix) ? undefined : { plan_only: true };
  /** @type {DryRun} */
  const { items, ...dryRun } = await askDryRun("/v1/apply", { ...jsonBody(request), query, signal });
  const { keys, ...counts } = summarizePlan(items, prefix);
  // Only the source's entries have the values that Reveal shows.
  const sources = new Map(entries.map((entry) => [nameOf(entry), entry]));
  const changes = keys.slice(0, LISTED_MAX).map((item) =>
    toChange({ ...item, after: item.after && { ...item.after, ...sources.get(nameOf(item)) } }, { before: dryRun.unchanged_since }));
  const withheld = keys.map(nameOf).filter((name) => isMasked(sources.get(name)));
  const unused = findUnusedExclusions(exclusions, prefix, dryRun.unused_exclude ?? []);
  return { ...dryRun, ...counts, request, skipped, withheld, unused, changes };
}

/**
 * Follows the `secrets_revision` of the source, because the session follows only that of the namespace on the screen.
 * It is `undefined` until the first request has ended.
 * @param {string} source @returns {number | undefined}
 */
function useSourceSecretsRevision(source) {
  const { data, error } = useLoaded((signal) => get("/v1/auth/whoami", { ns: source }, signal), [source], { every: SOURCE_EVERY_MS });
  return data || error ? (data?.secrets_revision ?? 0) : undefined;
}

/** @param {Props} props */
export function NamespaceDifferences({ prefix, source }) {
  const id = useId();
  const [patterns, setPatterns] = useRemembered(`exclusions of ${prefix}`, "", { outlastsReload: true });
  const [keepsExtra, setKeepsExtra] = useRemembered(`keeps extra keys of ${prefix}`, false, { outlastsReload: true });
  const [includesSecrets, setIncludesSecrets] = useState(/** @type {boolean | undefined} */ (undefined));
  const [isConfirming, setConfirming] = useState(false);
  const secretsRevision = useSourceSecretsRevision(source);
  const isSettled = useDebounced(patterns, 400) === patterns && secretsRevision !== undefined;
  const choices = { exclusions: [...new Set(patterns.split("\n").map((line) => line.trim()).filter(Boolean))], keepsExtra, includesSecrets };
  const load = async (/** @type {AbortSignal} */ signal) => (isSettled ? planPromotion({ prefix, source }, choices, signal) : undefined);
  const preview = usePreview(load, [prefix, source, patterns, keepsExtra, includesSecrets, secretsRevision, isSettled]);
  const plan = preview.data;
  const onInput = (/** @type {{ currentTarget: HTMLTextAreaElement }} */ event) => setPatterns(event.currentTarget.value);
  return html`
    <div class="field">
      <label for=${id}>Exclude keys</label>
      <textarea id=${id} class="mono" rows="2" spellcheck=${false} autocapitalize="off" aria-describedby=${`${id}-hint`}
        value=${patterns} onInput=${onInput}></textarea>
      <span id=${`${id}-hint`} class="dim small">
        One per line: a key, a folder such as <code>db/</code>, or a pattern with * and ?.${prefix && html` You can omit <code>${prefix}</code>.`}
      </span>
    </div>
    <${Checkbox} checked=${keepsExtra} onChange=${setKeepsExtra}>Delete nothing<//>
    <${PlanView} prefix=${prefix} source=${source} preview=${preview} />
    <${IncludeSecrets} skipped=${plan?.skipped_secrets} choice=${includesSecrets} onChange=${setIncludesSecrets} />
    ${!canWriteFolder(prefix) && html`<p class="dim">To promote, you need permission to write ${prefix ? html`<code>${prefix}</code>` : "all keys"}.</p>`}
    <div class="row">
      <${Button} kind="primary" aria-disabled=${!canPromote(prefix, plan)}
        onClick=${() => setConfirming(canPromote(prefix, plan))}>Promote to ${shownNamespace()}…<//>
      <${Button} icon="refresh-cw" onClick=${preview.reload}>Compare again<//>
    </div>
    ${isConfirming && html`<${PromoteDialog} prefix=${prefix} source=${source} preview=${preview} onClose=${() => setConfirming(false)} />`}
  `;
}

/** @param {PlanState["data"]} plan */
const countChanges = (plan) => (plan ? plan.written + plan.deleted : 0);

/** @param {string} prefix @param {PlanState["data"]} plan */
const canPromote = (prefix, plan) => canWriteFolder(prefix) && countChanges(plan) > 0 && plan?.withheld.length === 0;

/** @param {Props & { preview: PlanState, onClose: () => void }} props */
function PromoteDialog({ prefix, source, preview, onClose }) {
  const [message, setMessage] = useState("");
  const plan = preview.data;
  const total = countChanges(plan);
  const target = shownNamespace();
  const promote = async () => {
    const options = withMessage(jsonBody({ ...plan?.request, unchanged_since: plan?.unchanged_since }), message);
    await renewOnConflict(ask("POST", "/v1/apply", options), preview.reload, "promoted");
    toast(`Promoted ${plural(total, "change")} from ${source} to ${target}.`);
    preview.reload();
  };
  return html`<${FormDialog} wide title=${`Promote ${prefix || "all keys"} from ${source} to ${target}`} kind="danger"
    submit=${total ? `Apply ${plural(total, "change")}` : "Apply"} disabled=${!canPromote(prefix, plan)} onSubmit=${promote} onClose=${onClose}>
    <${PlanView} prefix=${prefix} source=${source} preview=${preview} />
    <${MessageField} value=${message} onChange=${setMessage} />
  <//>`;
}

/** @param {Props & { preview: PlanState }} props */
const PlanView = ({ prefix, source, preview }) => html`<${Loaded} state=${preview}>${(/** @type {Plan | null} */ plan) => plan
  ? html`
    <${OutdatedNotice} prefix=${prefix} revision=${plan.unchanged_since} onRenew=${preview.reload} />
    <${PlanPreview} source=${source} plan=${plan} />
  `
  : html`<${Empty} icon="git-compare" title=${`${source} has no keys to promote${prefix && ` in ${prefix}`}`}>
    <p>Keys with a lease or a TTL are skipped.</p>
  <//>`}<//>`;

/** @param {{ source: string, plan: Plan }} props */
function PlanPreview({ source, plan }) {
  const { created, changed, uncertain, deleted, unchanged, excluded, left_alone, skipped, marked, withheld, unused, changes, watched = [] } = plan;
  const missing = plan.missing_secrets ?? [];
  const watchers = watched.reduce((sum, { watchers }) => sum + watchers, 0);
  const counts = [
    { number: created, text: "to create", tone: "good" },
    { number: changed, text: "to overwrite", tone: "warn" },
    { number: uncertain, text: "possibly unchanged", tone: "warn" },
    { number: deleted, text: "to delete", tone: "bad" },
    { number: unchanged, text: "unchanged" },
    { number: excluded, text: "excluded" },
    { number: skipped, text: `skipped in ${source} (lease or TTL)` },
    { number: left_alone, text: `left alone in ${shownNamespace()} (lease or TTL on either side)` },
  ];
  return html`
    ${unused.length > 0 && html`<${Notice} tone="warn" title=${`${plural(unused.length, "exclusion matches", "exclusions match")} no key`}>
      <p>Check the spelling of ${unused.map((typed, at) => html`${at > 0 && ", "}<code>${typed}</code>`)}.</p>
    <//>`}
    ${countChanges(plan) === 0
      ? html`<p>There is nothing to promote from ${source}.</p>`
      : html`<p>
        Promoting from <strong>${source}</strong> makes these changes in <strong>${shownNamespace()}</strong>, all at once.
        ${watchers > 0 && ` ${plural(watchers, "watcher")} will be notified, including open consoles.`}
      </p>`}
    <${Preview} counts=${counts} total=${countChanges(plan) - marked.length} changes=${changes} labels=${LABELS} />
    <${SecretNotices} marked=${marked} skipped=${plan.skipped_secrets} />
    ${missing.length > 0 && html`<${Notice} tone="warn" title=${`${shownNamespace()} lacks ${plural(missing.length, "secret")}`}>
      <${KeyNames} names=${missing} />
      <p>Give each its own value, or include secrets.</p>
    <//>`}
    ${withheld.length > 0 && html`<${Notice} tone="warn" title=${`You may read ${plural(withheld.length, "secret")} in ${source} only masked`}>
      <${KeyNames} names=${withheld} />
      <p>A secret cannot be promoted without its value. Exclude it, or ask for permission to read it.</p>
    <//>`}
  `;
}
