// The dialogs that delete a key, restore a version, and confirm a malformed value or an odd name. They act on the entry that they show.
import { useState } from "../../../vendor/hooks.js";
import { toast } from "../../../core/announce.js";
import { parseName } from "../../../core/entries.js";
import { count } from "../../../core/format.js";
import { useLoaded } from "../../../core/hooks.js";
import { html } from "../../../core/html.js";
import { unmask } from "../../../core/secrets.js";
import { Button, FormDialog } from "../../../parts/controls.js";
import { Notice } from "../../../parts/feedback.js";
import { MessageField } from "../message.js";
import { ChangeSentence, StoredChanges } from "./changes.js";
import { readHistory } from "./data.js";

/** @typedef {import("./data.js").Snapshot} Snapshot */
/** @typedef {{ name: string, snapshot: Snapshot, writer: import("./data.js").Writer, onClose: () => void }} Props */

/**
 * Masks a version that a dialog holds on to, once it has become secret. The key's entry cannot always tell, because the
 * key may be deleted.
 * @template {import("../../../core/entries.js").Valued | null} T
 * @param {string} name @param {T} held @param {number | undefined} revision @param {Snapshot} snapshot @returns {T}
 */
function useMasked(name, held, revision, { entry }) {
  const load = async (/** @type {AbortSignal} */ signal) => (revision ? readHistory(name, { before: revision + 1, limit: 1 }, signal) : undefined);
  const { data } = useLoaded(load, [name, revision]);
  const isSecret = entry?.secret || data?.items[0]?.secret;
  return held && isSecret ? { ...held, secret: true, value: undefined, value_base64: undefined } : held;
}

/** Holds on to the entry that a dialog opened with. A later change blocks the dialog until the user accepts it. @param {string} name @param {Snapshot} snapshot */
function useShownEntry(name, snapshot, canGoOn = true) {
  const { entry, latest } = snapshot;
  const [held, setHeld] = useState(entry);
  const shown = useMasked(name, held, held?.mod_revision, snapshot);
  const isOutdated = shown?.mod_revision !== entry?.mod_revision;
  const accept = (/** @type {{ currentTarget: HTMLElement }} */ event) => {
    // The button is about to disappear, and the focus with it.
    event.currentTarget.closest("dialog")?.querySelector("button")?.focus();
    setHeld(entry);
  };
  const notice = isOutdated && html`<${Notice} tone="warn" title=${html`<${ChangeSentence} version=${latest} />`}>
    ${entry && html`<${StoredChanges} name=${name} title="Since you opened this dialog" before=${shown} after=${entry} />`}
    ${canGoOn && html`<div class="row"><${Button} onClick=${accept}>Continue with the key as it is now<//></div>`}
  <//>`;
  return { shown, isOutdated, notice };
}

/** @param {Props} props */
export function DeleteDialog({ name, snapshot, writer, onClose }) {
  const { shown, isOutdated, notice } = useShownEntry(name, snapshot, snapshot.entry !== null);
  const [message, setMessage] = useState("");
  if (!shown) return null;
  const remove = () => writer.remove(shown, message).then(() => toast(`Deleted ${name}.`));
  return html`<${FormDialog} title="Delete this key?" wide kind="danger" submit="Delete key" disabled=${isOutdated} onSubmit=${remove} onClose=${onClose}>
    <p>This deletes <strong class="mono">${name}</strong> at revision ${count(shown.mod_revision)}. You can restore it from its history until that is compacted.</p>
    ${notice}
    <${StoredChanges} name=${name} title="Value to delete" before=${shown} after=${null} />
    <${MessageField} value=${message} onChange=${setMessage} />
  <//>`;
}

/** @param {Props & { version: import("./data.js").Version }} props */
export function RestoreDialog({ name, snapshot, version, writer, onClose }) {
  const { shown, isOutdated, notice } = useShownEntry(name, snapshot);
  const [message, setMessage] = useState("");
  const { content_type, revision } = version;
  const shownVersion = useMasked(name, version, revision, snapshot);
  const restore = async () => {
    const { value, value_base64, secret } = await unmask(parseName(name), version, revision);
    await writer.restore({ value, value_base64, content_type, secret }, shown, message);
    toast(`Restored revision ${count(revision)} of ${name}.`);
  };
  return html`<${FormDialog} title=${`Restore revision ${count(revision)}?`} wide kind="danger" submit="Restore" disabled=${isOutdated}
    onSubmit=${restore} onClose=${onClose}>
    <p>
      ${shown
        ? html`This replaces revision ${count(shown.mod_revision)} of <strong class="mono">${name}</strong> with a new version. The key keeps its TTL, if it has one.`
        : html`This creates <strong class="mono">${name}</strong> again, without a TTL.`}
      ${shown && shown.content_type !== content_type && ` Its type changes from ${shown.content_type ?? "none"} to ${content_type ?? "none"}.`}
      ${version.secret && " This value is secret, so the key is marked as secret unless it already is."}
    </p>
    ${notice}
    <${StoredChanges} name=${name} title="Changes to the value" before=${shown} after=${shownVersion} />
    <${MessageField} value=${message} onChange=${setMessage} />
  <//>`;
}

/** @param {{ malformed: import("./text.js").Malformed, onSave: () => unknown, onClose: () => void }} props */
export const MalformedDialog = ({ malformed: { format, reason }, onSave, onClose }) => html`<${FormDialog} title=${`Save invalid ${format}?`}
  kind="danger" submit="Save anyway" onSubmit=${onSave} onClose=${onClose}>
  <${Notice} tone="warn" title=${`This value is not valid ${format}`}><p>${reason}</p><//>
  <p>The key's type says that it holds ${format}, so programs that read it may fail.</p>
<//>`;

/** @param {{ name: string, onCreate: () => unknown, onClose: () => void }} props */
export function OddNameDialog({ name, onCreate, onClose }) {
  const isFolder = name.endsWith("/");
  const flaw = isFolder ? "ends in a slash" : `${/\s$/.test(name) ? "ends in" : "begins with"} a space`;
  return html`<${FormDialog} title=${`Create a key that ${flaw}?`} submit="Create anyway" onSubmit=${onCreate} onClose=${onClose}>
    <p>The key would be <code>${JSON.stringify(name)}</code>.</p>
    <p>${isFolder ? "A folder needs no key of its own: it appears with the first key in it." : "Programs that ask for it without the space will not find it."}</p>
  <//>`;
}
