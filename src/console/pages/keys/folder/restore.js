// Makes a folder what it was at an earlier moment.
import { useState } from "../../../vendor/hooks.js";
import { toast } from "../../../core/announce.js";
import { ApiError, ask, jsonBody, problemOf } from "../../../core/api.js";
import { count, plural } from "../../../core/format.js";
import { useDebounced } from "../../../core/hooks.js";
import { html } from "../../../core/html.js";
import { Checkbox, FormDialog } from "../../../parts/controls.js";
import { Loaded, Notice } from "../../../parts/feedback.js";
import { MessageField, withMessage } from "../message.js";
import { AN_HOUR_AGO, MomentFields, describeRevision, toPoint } from "./moment.js";
import { OutdatedNotice, Preview, SecretNotices, renewOnConflict, usePreview } from "./preview.js";
import { LISTED_MAX } from "./trees.js";
import { summarizePlan, toChange } from "./values.js";

/**
 * @typedef {{ to: import("./moment.js").PastRevision, unchanged_since: number, left_alone: number,
 *   skipped_secrets?: string[], items: import("./values.js").Difference[] }} DryRun
 * @typedef {Awaited<ReturnType<typeof planRestore>>} RestorePlan
 */

const LABELS = { added: "Recreate", changed: "Revert", removed: "Delete" };

/** @param {string} prefix @param {object} fields @param {{ signal?: AbortSignal, message?: string }} options */
const revert = (prefix, fields, { signal, message = "" }) =>
  ask("POST", "/v1/revert", withMessage({ signal, ...jsonBody({ ...(prefix ? { prefix } : { all: true }), ...fields }) }, message));

/** @param {string} prefix @param {{ to: string | number, include_secrets?: boolean }} fields @param {AbortSignal} signal */
async function planRestore(prefix, fields, signal) {
  /** @type {DryRun} */
  const { items, ...plan } = await revert(prefix, { ...fields, dry_run: true }, { signal }).catch((error) => {
    const problem = problemOf(error);
    // A dry run changes nothing, even if its answer is lost.
    if (problem) delete problem.applied;
    if (problem?.limit_keys || problem?.limit_bytes) {
      const detail = problem.detail?.replace("the revert", "this restore");
      throw new ApiError({ ...problem, code: "too-large", title: "This restore is too large", detail, hint: "Restore one subfolder at a time." });
    }
    throw error;
  });
  const { keys, ...counts } = summarizePlan(items, prefix);
  const changes = keys.slice(0, LISTED_MAX).map((item) => toChange(item, { before: plan.unchanged_since, after: plan.to.revision }));
  return { ...plan, ...counts, written: keys.length - counts.deleted, changes };
}

/** Labels the button. A restore deletes the keys that were created later. @param {number} written @param {number} deleted */
function describeAction(written, deleted) {
  if (written === 0) return deleted === 0 ? "Restore" : `Delete ${plural(deleted, "key")}`;
  return `Restore ${plural(written, "key")}${deleted > 0 ? ` and delete ${count(deleted)}` : ""}`;
}

/** @param {{ prefix: string, moment?: import("./moment.js").Moment, onClose: () => void }} props */
export function RestoreDialog({ prefix, moment: first = AN_HOUR_AGO, onClose }) {
  const [moment, setMoment] = useState(first);
  const [message, setMessage] = useState("");
  const [includesSecrets, setIncludesSecrets] = useState(/** @type {boolean | undefined} */ (undefined));
  const point = toPoint(moment);
  const isSettled = useDebounced(point) === point && point !== undefined;
  const choices = { include_secrets: includesSecrets ?? false };
  const load = async (/** @type {AbortSignal} */ signal) => (isSettled ? planRestore(prefix, { ...choices, to: point }, signal) : undefined);
  const preview = usePreview(load, [prefix, point, isSettled, includesSecrets]);
  const plan = preview.data;
  const { written = 0, deleted = 0 } = plan ?? {};
  const hasSecrets = Boolean(plan?.skipped_secrets) || includesSecrets !== undefined;
  const restore = async () => {
    // An age such as "1h" would mean a later revision by now.
    const to = plan?.to.revision;
    await renewOnConflict(revert(prefix, { ...choices, to, unchanged_since: plan?.unchanged_since }, { message }), preview.reload, "restored");
    toast(`Restored ${prefix || "all keys"} to revision ${to}: ${plural(written, "key")} written, ${count(deleted)} deleted.`);
  };
  return html`<${FormDialog} wide title=${`Restore ${prefix || "all keys"}`} kind="danger" submit=${describeAction(written, deleted)}
    disabled=${written + deleted === 0 || (hasSecrets && includesSecrets === undefined)} onSubmit=${restore} onClose=${onClose}>
    <div class="row folder-fields"><${MomentFields} label="Restore to" value=${moment} onChange=${setMoment} /></div>
    ${point !== undefined && html`<${Loaded} state=${preview}>${(/** @type {RestorePlan} */ plan) => html`
      <${OutdatedNotice} prefix=${prefix} revision=${plan.unchanged_since} onRenew=${preview.reload} />
      <${RestorePreview} plan=${plan} />
    `}<//>`}
    ${hasSecrets && html`<${SecretsChoice} choice=${includesSecrets} onChange=${setIncludesSecrets} />`}
    <${MessageField} value=${message} onChange=${setMessage} />
  <//>`;
}

/**
 * Has no default, because only the user knows whether a secret belongs to the other changes, or was rotated after a leak.
 * @param {{ choice: boolean | undefined, onChange: (choice: boolean) => void }} props
 */
const SecretsChoice = ({ choice, onChange }) => html`<div role="radiogroup" aria-label="Secrets that differ">
  <p>Choose what happens to the secrets. Keep one that was rotated because it had leaked.</p>
  <div class="row">
    <${Checkbox} type="radio" name="secrets" checked=${choice === true} onChange=${() => onChange(true)}>Include secrets<//>
    <${Checkbox} type="radio" name="secrets" checked=${choice === false} onChange=${() => onChange(false)}>Keep today's secrets<//>
  </div>
</div>`;

/** @param {{ plan: RestorePlan }} props */
function RestorePreview({ plan: { to, written, created, changed, uncertain, deleted, marked, skipped_secrets, left_alone, changes } }) {
  const counts = [
    { number: created, text: "to recreate", tone: "good" },
    { number: changed, text: "to revert", tone: "warn" },
    { number: uncertain, text: "possibly unchanged", tone: "warn" },
    { number: deleted, text: "to delete", tone: "bad" },
  ];
  return html`
    ${changes.length === 0
      ? html`<p>There is nothing to restore to ${describeRevision(to)}.</p>`
      : html`<p>These changes return the keys to ${describeRevision(to)}. They are applied all at once, and you can undo them.</p>
        <${Preview} counts=${counts} total=${written + deleted} changes=${changes} labels=${LABELS} />`}
    <${SecretNotices} marked=${marked} skipped=${skipped_secrets} />
    ${left_alone > 0 && html`<${Notice}><p>The restore skips ${plural(left_alone, "key")} with a lease or a TTL.</p><//>`}
  `;
}
