// A restore to a chosen moment, as a dry run: what it would change, and the command that does it.
import { useState } from "../../vendor/hooks.js";
import { announce } from "../../core/announce.js";
import { ask } from "../../core/api.js";
import { completeCommand } from "../../core/commands.js";
import { nameOf, textOf } from "../../core/entries.js";
import { count, parseLocalTime, plural, time, toLocalTime } from "../../core/format.js";
import { useUnmountSignal } from "../../core/hooks.js";
import { html } from "../../core/html.js";
import { identity } from "../../core/session.js";
import { useStore } from "../../core/store.js";
import { ChangeList } from "../../parts/change-list.js";
import { Field, Form, TimeField } from "../../parts/controls.js";
import { Command, CopyAsCurl } from "../../parts/copy.js";
import { Notice } from "../../parts/feedback.js";
import { Card, Facts } from "../../parts/layout.js";

/**
 * @typedef {import("../../core/entries.js").Named & import("../../core/entries.js").Valued &
 *   { type: "put" | "delete", current?: string, current_base64?: string, truncated?: boolean }} Change
 * @typedef {{ at: string, written: number, deleted: number, unchanged: number, left_alone: number, skipped_secrets?: number,
 *   more: boolean, changes: Change[], command: string }} Outcome
 * @typedef {import("../../core/api.js").Query} Query
 */

const PATH = "/v1/backups/dry-run";

/** @param {{ newest: string }} props */
export function DryRun({ newest }) {
  const [moment, setMoment] = useState(() => toLocalTime(newest));
  const [prefix, setPrefix] = useState("");
  const [shown, setShown] = useState(/** @type {{ outcome: Outcome, comparedAt: number, asked: string, secretsRevision?: number } | null} */ (null));
  // The member stops rebuilding when the request ends.
  const leaving = useUnmountSignal();
  const query = { at: parseLocalTime(moment), prefix: prefix || undefined };
  const asked = JSON.stringify(query);
  // A dry run rebuilds a backup, which is too costly to repeat unasked as `usePreview` would.
  const secretsRevision = useStore(identity)?.secrets_revision;
  const run = async () => {
    setShown(null);
    const outcome = await ask("POST", PATH, { query, signal: leaving, timeoutMs: 0 });
    setShown({ outcome, comparedAt: Date.now(), asked, secretsRevision });
    announce(`A restore would change ${plural(outcome.written + outcome.deleted, "key")}.`);
  };
  const about = "The member reads the backup as of the chosen time and compares it with your current keys. Nothing is changed.";
  return html`<${Card} title="Preview a restore" icon="rotate-ccw" about=${about}>
    <${Form} submit="Show what would change" onSubmit=${run} actions=${html`<${CopyAsCurl} method="POST" path=${PATH} options=${{ query }} />`}>
      <div class="grid">
        <${TimeField} label="Point in time" required value=${moment} onChange=${setMoment} />
        <${Field} label="Only keys that begin with" placeholder="All keys of this namespace" value=${prefix} onChange=${setPrefix} />
      </div>
    <//>
    ${shown?.asked === asked && (shown.secretsRevision === secretsRevision
      ? html`<${Result} ...${shown} query=${query} leaving=${leaving} />`
      : html`<${Notice} title="The preview is hidden, because a key may have become secret">
        <p>Choose <strong>Show what would change</strong> to see it again.</p>
      <//>`)}
  <//>`;
}

/** Returns the text of a value that may be absent. @param {string} [value] @param {string} [value_base64] */
const optionalText = (value, value_base64) => ((value ?? value_base64) === undefined ? undefined : textOf({ value, value_base64 }));

/** @param {Change} change */
const toTexts = (change) => ({ before: optionalText(change.current, change.current_base64), after: optionalText(change.value, change.value_base64) });

/** Only the backup may still have the old value, so revealing it repeats the dry run for that key. @param {Change} change @param {Query} query @param {AbortSignal} signal */
function toMasks(change, query, signal) {
  const read = async () => {
    /** @type {Outcome} */
    const { changes } = await ask("POST", PATH, { query: { ...query, prefix: change.key ?? query.prefix }, signal, timeoutMs: 0, secrets: "mark" });
    const found = changes.find((other) => nameOf(other) === nameOf(change));
    if (!found) throw new Error("A restore would no longer change this key.");
    return toTexts(found);
  };
  // A masked put does not say whether the key exists now.
  return { before: "", ...(change.type === "put" && { after: "", label: "Written" }), secret: { read, version: query.at } };
}

/** @param {{ outcome: Outcome, comparedAt: number, query: Query, leaving: AbortSignal }} props */
function Result({ outcome: { at, written, deleted, unchanged, left_alone, skipped_secrets = 0, more, changes, command }, comparedAt, query, leaving }) {
  const listed = changes.map((change) => ({ name: nameOf(change), ...(change.secret ? toMasks(change, query, leaving) : toTexts(change)) }));
  const skipped = { "Skipped (on a lease)": count(left_alone), "Skipped (secret)": count(skipped_secrets) };
  const facts = { Written: count(written), Deleted: count(deleted), Unchanged: count(unchanged), ...skipped };
  return html`<section class="stack result">
    <h3>The backup as of ${time(at)}, compared with your keys as of ${time(comparedAt)}</h3>
    <${Facts} items=${facts} />
    ${listed.length === 0 && html`<${Notice} tone=${skipped_secrets > 0 ? "accent" : "good"} title="A restore would change nothing" />`}
    ${listed.length + skipped_secrets > 0 && html`
      <${ChangeList} changes=${listed} />
      ${more && html`<p class="dim">These are the first ${count(listed.length)} changes. Enter a prefix to see others.</p>`}
      ${changes.some(({ truncated }) => truncated) && html`<p class="dim">Only the beginning of long values is shown.</p>`}
      <p>To perform the restore, run this on a host that can read the backup:</p>
      <${Command} text=${completeCommand(command)} />
    `}
    ${skipped_secrets > 0 && html`<p class="dim">Add <code>--include-secrets</code> to the command to restore secrets too, or <code>--skip-secrets</code> to keep today's. To restore one secret, enter its whole key above.</p>`}
  </section>`;
}
