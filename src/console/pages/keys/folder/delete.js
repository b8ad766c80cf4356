// Deletes a folder, unless one of its keys was created or changed after the preview.
import { useState } from "../../../vendor/hooks.js";
import { toast } from "../../../core/announce.js";
import { ask, get, jsonBody } from "../../../core/api.js";
import { plural } from "../../../core/format.js";
import { html } from "../../../core/html.js";
import { FormDialog } from "../../../parts/controls.js";
import { Loaded } from "../../../parts/feedback.js";
import { MessageField, withMessage } from "../message.js";
import { OutdatedNotice, Preview, renewOnConflict, usePreview } from "./preview.js";
import { LISTED_MAX } from "./trees.js";
import { toChange } from "./values.js";

const LABELS = { added: "", changed: "", removed: "Delete" };

/** @param {string} prefix @param {AbortSignal} signal */
async function planDelete(prefix, signal) {
  /** @type {import("./trees.js").Listing} */
  const { revision, count, items } = await get("/v1/kv", { prefix, count: true, limit: LISTED_MAX }, signal);
  return { revision, count, changes: items.map((entry) => toChange({ ...entry, before: entry }, { before: revision })) };
}

/** @param {{ prefix: string, onClose: () => void }} props */
export function DeleteDialog({ prefix, onClose }) {
  const [message, setMessage] = useState("");
  const preview = usePreview((signal) => planDelete(prefix, signal), [prefix]);
  const plan = preview.data;
  const remove = async () => {
    const txn = { if: [{ prefix, revision: { lte: plan?.revision } }], then: [{ delete: { prefix } }] };
    const options = withMessage({ query: { strict: true }, ...jsonBody(txn) }, message);
    /** @type {{ results: { delete: { deleted: number } }[] }} */
    const { results } = await renewOnConflict(ask("POST", "/v1/txn", options), preview.reload, "deleted");
    toast(`Deleted ${plural(results[0].delete.deleted, "key")} from ${prefix}`);
  };
  return html`<${FormDialog} wide title=${`Delete ${prefix}`} kind="danger" submit=${plan?.count ? `Delete ${plural(plan.count, "key")}` : "Delete"}
    disabled=${!plan?.count} onSubmit=${remove} onClose=${onClose}>
    <p>This deletes every key that begins with <code>${prefix}</code>, all at once. If someone adds or changes one first, nothing is deleted.</p>
    <${Loaded} state=${preview}>${(/** @type {NonNullable<typeof plan>} */ { revision, count, changes }) => html`
      <${OutdatedNotice} prefix=${prefix} revision=${revision} onRenew=${preview.reload} />
      ${count === 0
        ? html`<p class="dim">There are no keys left to delete.</p>`
        : html`<${Preview} counts=${[{ number: count, text: "to delete", tone: "bad" }]} total=${count} changes=${changes} labels=${LABELS} />`}
    `}<//>
    <${MessageField} value=${message} onChange=${setMessage} />
  <//>`;
}
