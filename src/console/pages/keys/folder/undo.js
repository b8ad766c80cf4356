// Reverses what one revision changed in a folder, and keeps all other changes.
import { useState } from "../../../vendor/hooks.js";
import { toast } from "../../../core/announce.js";
import { ask, hasCode, jsonBody, problemOf } from "../../../core/api.js";
import { nameOf } from "../../../core/entries.js";
import { plural } from "../../../core/format.js";
import { html } from "../../../core/html.js";
import { Checkbox, FormDialog } from "../../../parts/controls.js";
import { Loaded, Notice } from "../../../parts/feedback.js";
import { MessageField, withMessage } from "../message.js";
import { Preview, SecretNotices, askDryRun, usePreview } from "./preview.js";
import { LISTED_MAX } from "./trees.js";
import { summarizePlan, toChange } from "./values.js";

/**
 * @typedef {{ undoes: { revision: number, message?: string }, written: number, deleted: number, left_alone: number,
 *   skipped_secrets?: string[], items: import("./values.js").Difference[] }} DryRun
 * @typedef {{ plan?: DryRun, conflict?: string }} Outcome `conflict` says why the revision cannot be undone.
 */

const LABELS = { added: "Recreate", changed: "Revert", removed: "Delete" };

/** Names the key whose later change prevents the undo, and throws any other error. @param {unknown} error */
function describeConflict(error) {
  if (!hasCode(error, "precondition-failed")) throw error;
  const problem = /** @type {import("./values.js").Named & { changed_at?: number }} */ (problemOf(error));
  return problem.changed_at ? `${nameOf(problem)} was changed again at revision ${problem.changed_at}.` : "One of its keys was changed again.";
}

/** @param {import("../../../core/api.js").Options} request @param {AbortSignal} signal @returns {Promise<Outcome>} */
const planUndo = (request, signal) =>
  askDryRun("/v1/undo", { ...request, signal }).then((plan) => ({ plan }), (error) => ({ conflict: describeConflict(error) }));

/** @param {{ prefix: string, revision: number, onClose: () => void }} props */
export function UndoDialog({ prefix, revision, onClose }) {
  const [message, setMessage] = useState("");
  const [keepsSecrets, setKeepsSecrets] = useState(/** @type {boolean | undefined} */ (undefined));
  const request = jsonBody({ revision, prefix: prefix || undefined, include_secrets: !keepsSecrets });
  const preview = usePreview((signal) => planUndo(request, signal), [request.body]);
  const plan = preview.data?.plan;
  const total = plan ? plan.written + plan.deleted : 0;
  // A secret may also be why there is no plan: it has changed again, or the user may read it only masked.
  const hasSecrets = preview.data?.conflict || hasCode(preview.error, "forbidden")
    || plan?.items.some(({ before, after }) => before?.secret || after?.secret);
  const undo = async () => {
    await ask("POST", "/v1/undo", withMessage(request, message)).catch((error) => {
      const conflict = describeConflict(error);
      preview.reload();
      throw new Error(`Nothing was undone: ${conflict}`);
    });
    toast(`Undid revision ${revision}.`);
  };
  return html`<${FormDialog} wide title=${`Undo revision ${revision}`} kind="danger" submit=${total ? `Undo ${plural(total, "change")}` : "Undo"}
    disabled=${total === 0} onSubmit=${undo} onClose=${onClose}>
    <${Loaded} state=${preview}>${(/** @type {Outcome} */ { plan, conflict }) => plan
      ? html`<${UndoPreview} prefix=${prefix} plan=${plan} />`
      : html`<${Notice} tone="warn" title="This revision cannot be undone">
        <p>${conflict} Edit the keys, or restore the folder to just before this revision.</p>
      <//>`}<//>
    ${(hasSecrets || keepsSecrets !== undefined) && html`<${Checkbox} checked=${keepsSecrets === true} onChange=${setKeepsSecrets}>Keep today's secrets<//>`}
    <${MessageField} value=${message} onChange=${setMessage} />
  <//>`;
}

/** @param {{ prefix: string, plan: DryRun }} props */
function UndoPreview({ prefix, plan: { undoes, left_alone, skipped_secrets, items } }) {
  const { keys, marked, created, changed, uncertain, deleted } = summarizePlan(items, prefix);
  const changes = keys.slice(0, LISTED_MAX).map((item) => toChange(item, { before: undoes.revision, after: undoes.revision - 1 }));
  const counts = [
    { number: created, text: "to recreate", tone: "good" },
    { number: changed, text: "to revert", tone: "warn" },
    { number: uncertain, text: "possibly unchanged", tone: "warn" },
    { number: deleted, text: "to delete", tone: "bad" },
  ];
  return html`
    ${undoes.message && html`<p class="folder-message">${undoes.message}</p>`}
    ${items.length === 0
      ? html`<p>There is nothing to undo.</p>`
      : html`<p>This reverses what the revision changed${prefix && html` in <code>${prefix}</code>`}, all at once. Other keys stay as they are.</p>
        <${Preview} counts=${counts} total=${keys.length} changes=${changes} labels=${LABELS} />`}
    <${SecretNotices} marked=${marked} skipped=${skipped_secrets} />
    ${left_alone > 0 && html`<${Notice}><p>The undo skips ${plural(left_alone, "key")} with a lease or a TTL.</p><//>`}
  `;
}
