// Copies a folder to another prefix.
import { useState } from "../../../vendor/hooks.js";
import { toast } from "../../../core/announce.js";
import { count, plural } from "../../../core/format.js";
import { useDebounced, useUnmountSignal } from "../../../core/hooks.js";
import { html } from "../../../core/html.js";
import { findWritablePrefix } from "../../../core/rights.js";
import { Field, FormDialog } from "../../../parts/controls.js";
import { Loaded, Notice } from "../../../parts/feedback.js";
import { Meter } from "../../../parts/figures.js";
import { MessageField } from "../message.js";
import { OutdatedNotice, Preview, toFolder, usePreview } from "./preview.js";
import { copyTree, isConflict, planCopy } from "./trees.js";

/** @typedef {import("./trees.js").CopyPlan} CopyPlan */

const LABELS = { added: "Create", changed: "Overwrite", removed: "" };

/** @param {{ prefix: string, onClose: () => void }} props */
export function CopyDialog({ prefix, onClose }) {
  const [text, setText] = useState("");
  const [message, setMessage] = useState("");
  const [progress, setProgress] = useState(/** @type {{ written: number, total: number, hasFailed?: boolean } | null} */ (null));
  const closed = useUnmountSignal();
  const target = prefix.endsWith("/") ? toFolder(text) : text;
  const isValid = !target.startsWith(prefix) && !prefix.startsWith(target);
  const isSettled = useDebounced(target, 300) === target && isValid;
  const preview = usePreview(async (signal) => (isSettled ? planCopy(prefix, target, signal) : undefined), [prefix, target, isSettled]);
  const plan = preview.data;
  const total = plan ? plan.created + plan.overwritten : 0;
  const canWrite = findWritablePrefix(target) !== undefined;
  const isRunning = progress !== null && !progress.hasFailed;

  const copy = async () => {
    let written = 0;
    setProgress({ written, total });
    try {
      await copyTree(/** @type {CopyPlan} */ (plan), message, (number) => setProgress({ written: (written = number), total }), closed);
    } catch (error) {
      if (closed.aborted) toast(`The copy to ${target} stopped after ${count(written)} of ${plural(total, "key")}.`);
      setProgress({ written, total, hasFailed: true });
      preview.reload();
      if (!isConflict(error)) throw error;
      const outcome = written === 0 ? "Nothing was copied" : "The rest was not copied";
      const reason = `keys in ${target} have changed since the preview`;
      throw new Error(`${outcome}, because ${reason}. Check the new preview, and try again.`, { cause: error });
    }
    toast(`Copied ${plural(total, "key")} to ${target}`);
  };

  const retarget = (/** @type {string} */ typed) => {
    setText(typed);
    setProgress(null);
  };

  const hint = text && !isValid ? `Choose a folder that is neither inside ${prefix} nor above it.` : "Keys that exist only in the target folder are not changed.";
  return html`<${FormDialog} wide title=${`Copy ${prefix}`} kind=${plan?.overwritten ? "danger" : "primary"}
    submit=${total ? `Copy ${plural(total, "key")}` : "Copy"} disabled=${total === 0 || !canWrite} onSubmit=${copy} onClose=${onClose}>
    <${Field} label="Copy to" value=${text} onChange=${retarget} readonly=${isRunning} hint=${hint}
      placeholder=${`${prefix.replace(/\/$/, "")}-copy/`} />
    ${isValid && html`<${Loaded} state=${preview}>${(/** @type {CopyPlan} */ plan) => html`
      ${!isRunning && [prefix, target].map((watched) => html`<${OutdatedNotice} prefix=${watched} revision=${plan.revision} onRenew=${preview.reload} />`)}
      <${CopyPreview} plan=${plan} />
    `}<//>`}
    ${isValid && !canWrite && html`<p class="dim">You need permission to write <code>${target}</code>.</p>`}
    <${MessageField} value=${message} onChange=${setMessage} readonly=${isRunning} />
    ${isRunning && html`<div>
      <${Meter} label="Keys copied" value=${progress.written} max=${progress.total} />
      <p class="dim small">Copied ${count(progress.written)} of ${plural(progress.total, "key")}. If you cancel, the copied keys are kept.</p>
    </div>`}
    ${progress?.hasFailed && progress.written > 0 && html`<${Notice} tone="warn"
      title=${`The copy stopped after ${count(progress.written)} of ${plural(progress.total, "key")}`}>
      <p>The copied keys are kept. Copy again to write the rest.</p>
    <//>`}
  <//>`;
}

/** @param {{ plan: CopyPlan }} props */
function CopyPreview({ plan: { target, revision, created, overwritten, unchanged, leased, secrets, steps, changes } }) {
  if (steps === 0) return html`<p>There is nothing to copy${unchanged > 0 && html`: <code>${target}</code> already has the same values`}.</p>`;
  const counts = [
    { number: created, text: "to create", tone: "good" },
    { number: overwritten, text: "to overwrite", tone: "warn" },
    { number: unchanged, text: "unchanged" },
  ];
  return html`
    <${Preview} counts=${counts} total=${created + overwritten} changes=${changes} labels=${LABELS} />
    ${leased > 0 && html`<${Notice}><p>Copies never expire. This affects ${plural(leased, "key")} with a lease or a TTL.</p><//>`}
    ${secrets > 0 && html`<${Notice}><p>This copies ${plural(secrets, "secret")}. Each copy is marked as secret, unless it already is.</p><//>`}
    ${steps === 1
      ? html`<p class="dim">These keys are written all at once. If someone changes one of them first, nothing is written.</p>`
      : html`<${Notice} tone="warn" title=${`This copy is not atomic: it needs ${count(steps)} transactions`}>
        <p>It writes the values of revision ${revision} in key order, and others can see it half done. It stops if you close this dialog,
          ${" "}or at a key that has changed since the preview. Keys that were already copied are kept.</p>
      <//>`}
  `;
}
