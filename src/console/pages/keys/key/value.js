// The tab "Value": the editor, and what the user can do when the key changes under a draft.
import { useLayoutEffect, useMemo, useRef, useState } from "../../../vendor/hooks.js";
import { toast } from "../../../core/announce.js";
import { hasCode } from "../../../core/api.js";
import { curlCommand, shellQuote, tenureCommand } from "../../../core/commands.js";
import { merge } from "../../../core/diff.js";
import { keyAddress, parseName } from "../../../core/entries.js";
import { count, hex, size } from "../../../core/format.js";
import { html } from "../../../core/html.js";
import { Button, useAction } from "../../../parts/controls.js";
import { Command, CopyAsCurl, CopyButton, saveFile } from "../../../parts/copy.js";
import { ActionProblem, Notice } from "../../../parts/feedback.js";
import { Badge } from "../../../parts/figures.js";
import { MessageField, findMessageError } from "../message.js";
import { ChangeSentence, Changes } from "./changes.js";
import { CodeEditor } from "./code.js";
import { putRequest } from "./data.js";
import { MalformedDialog } from "./dialogs.js";
import { FieldHelp, SchemaCheck } from "./schema.js";
import { useSaveShortcut } from "./shortcut.js";
import { bytesOf, chooseContentType, editableText, findMalformed, restoreLineEnds } from "./text.js";

/**
 * @typedef {import("./data.js").Entry} Entry
 * @typedef {{ base: Entry, text: string, message?: string }} Draft `text` is an edit of `base`, with LF line ends.
 * @typedef {(update: (draft: Draft | undefined) => Draft | undefined) => void} UpdateDraft
 */

const HEX_BYTES_MAX = 64 * 1024;

/**
 * `source` is the key's entry or, if the key is gone, the one that the draft began with. `news` says who changed it since it was opened.
 * @param {{ name: string, snapshot: import("./data.js").Snapshot, source: Entry, draft: Draft | undefined, updateDraft: UpdateDraft,
 *   writer: import("./data.js").Writer, schemas?: import("./schema.js").Schemas, canWrite: boolean,
 *   news?: import("../../../core/html.js").Children }} props
 */
export function ValueTab({ name, snapshot: { entry, latest }, source, draft, updateDraft, writer, schemas, canWrite, news }) {
  const { run, isBusy, error } = useAction({ showsOutcome: true });
  const [malformed, setMalformed] = useState(/** @type {import("./text.js").Malformed | undefined} */ (undefined));
  const root = useRef(/** @type {HTMLElement | null} */ (null));
  const stored = useMemo(() => editableText(source), [source.value]);
  const bytes = useMemo(() => bytesOf(source), [source.value, source.value_base64]);
  const dump = useMemo(() => (stored === null ? hex(bytes.subarray(0, HEX_BYTES_MAX)) : ""), [bytes]);
  const isBinary = stored === null && !draft;
  const text = draft?.text ?? stored ?? dump;
  const message = draft?.message ?? "";
  const hasConflict = draft && entry && (entry.value !== draft.base.value || entry.create_revision !== draft.base.create_revision);
  const value = draft && restoreLineEnds(draft.text, stored === null ? "" : (source.value ?? ""));
  const content = { value, content_type: chooseContentType(source, text), secret: source.secret };
  const refusal = hasCode(error, "schema-violation") ? error : undefined;

  // A draft ends when it equals what is stored. During a save, what is stored is about to change.
  useLayoutEffect(() => void (!isBusy && entry && draft?.text === stored && updateDraft(() => undefined)));

  const edit = (/** @type {string} */ text) => {
    updateDraft((now) => ({ ...now, base: now?.base ?? source, text }));
    // The refusal was about the previous text.
    if (refusal) run(() => {});
  };
  const setMessage = (/** @type {string} */ message) => updateDraft((now) => now && { ...now, message });
  const resolve = (/** @type {Draft | undefined} */ next) => {
    updateDraft(() => next);
    run(() => {});
    root.current?.querySelector("textarea")?.focus();
  };
  const write = () => {
    if (!draft || !canWrite) return;
    if (hasConflict) return toast("Not saved. Resolve the conflict with the other change first.");
    run(async () => {
      const messageError = findMessageError(message);
      if (messageError) throw new Error(messageError);
      const base = await writer.put(content, entry, message);
      updateDraft((now) => (now && now.text !== draft.text ? { base, text: now.text } : undefined));
      if (root.current?.querySelector(":is(.key-actions, input):focus-within")) root.current.querySelector("textarea")?.focus();
      toast(`Saved ${name}.`);
    });
  };
  const save = () => {
    const found = draft && canWrite && !hasConflict ? findMalformed(draft.text, content.content_type) : undefined;
    if (found) setMalformed(found);
    else write();
  };
  useSaveShortcut(save);
  const saveOnEnter = (/** @type {KeyboardEvent} */ event) => {
    if (event.key !== "Enter" || event.isComposing) return;
    // The same key press would otherwise close the dialog that saving may open.
    event.preventDefault();
    save();
  };

  const download = () => saveFile(name.split("/").findLast(Boolean) ?? "value", new Blob([bytes], { type: "application/octet-stream" }));
  const status = html`
    ${source.value?.includes("\r\n") && !isBinary && html`<span class="dim small">· CRLF</span>`}
    ${draft && html`<${Badge} tone="warn" dot>Not saved<//>`}
    ${!canWrite && html`<${Badge} icon="lock">Read-only<//>`}
    <span role="status">${!draft && news && html`<${Badge} tone="accent" icon="refresh-cw"><span>${news}</span><//>`}</span>
  `;
  const tools = html`
    ${!isBinary && html`<${CopyButton} text=${content.value ?? source.value} label="Copy the value" />`}
    ${entry && html`<${Button} kind="quiet" icon="download" label="Download the stored value" onClick=${download} />`}
  `;
  return html`<div class="stack" ref=${root}>
    ${hasConflict && html`<${Conflict} draft=${draft} entry=${entry} latest=${latest} onResolve=${resolve} />`}
    ${!entry && html`<${Notice} tone="warn" title=${latest ? html`<${ChangeSentence} version=${latest} />` : "This key no longer exists"}>
      <p>Your draft is still here. Saving it creates the key again, without a TTL.</p>
    <//>`}
    <${FieldHelp} schemas=${schemas} />
    <${CodeEditor} text=${text} contentType=${source.content_type} isHexDump=${isBinary} status=${status} tools=${tools}
      onChange=${canWrite && !isBinary ? edit : undefined} />
    ${draft && canWrite && !hasConflict && html`<${SchemaCheck} schemas=${schemas} request=${putRequest(name, content, entry)} refusal=${refusal} />`}
    ${isBinary && bytes.length > HEX_BYTES_MAX && html`<p class="dim">The first ${size(HEX_BYTES_MAX)} are shown. Download the value to see all of it.</p>`}
    ${isBinary && canWrite && html`<${ReplaceBinary} name=${name} entry=${source} />`}
    ${!canWrite && html`<p class="dim">You cannot change this key: you need permission to write <code>${name}</code>.</p>`}
    ${draft && canWrite && html`<${MessageField} value=${message} onChange=${setMessage} onKeyDown=${saveOnEnter} />`}
    ${!refusal && html`<${ActionProblem} error=${error} />`}
    ${(draft || (canWrite && !isBinary)) && html`<div class="row key-actions">
      <${Button} kind="primary" icon="save" disabled=${!draft || hasConflict || !canWrite} aria-busy=${isBusy} aria-keyshortcuts="Control+S Meta+S" onClick=${save}>Save<//>
      ${draft && html`<${Button} icon="undo-2" onClick=${() => resolve(undefined)}>Discard draft<//>`}
      ${draft && !hasConflict && html`<${CopyAsCurl} method="PUT" hidesBody=${source.secret} ...${putRequest(name, content, entry, { message })} />`}
      <span class="key-hint dim small wide-only"><kbd>${navigator.platform.startsWith("Mac") ? "Cmd" : "Ctrl"}</kbd> <kbd>S</kbd> saves</span>
    </div>`}
    ${draft && html`<div class="key-columns">
      <${Changes} title="Your changes" before=${hasConflict ? draft.base : entry} after=${content} />
      ${hasConflict && html`<${Changes} title=${`Their changes, up to revision ${count(entry.mod_revision)}`} before=${draft.base} after=${entry} />`}
    </div>`}
    ${malformed && html`<${MalformedDialog} malformed=${malformed} onSave=${write} onClose=${() => setMalformed(undefined)} />`}
  </div>`;
}

/** @param {{ name: string, entry: Entry }} props */
function ReplaceBinary({ name, entry: { lease, content_type } }) {
  const named = parseName(name);
  const { path, query } = keyAddress(named);
  const options = `${lease ? "--keep-ttl " : ""}${content_type ? `--content-type ${shellQuote(content_type)} ` : ""}`;
  const headers = { "Content-Type": content_type ?? "application/octet-stream" };
  // A key that is binary, or that needs an encoding in a URL, is written with curl.
  const command = named.key && !query.key_encoding
    ? tenureCommand(`put ${options}${named.key.startsWith("-") ? "-- " : ""}${shellQuote(named.key)} < FILE`)
    : `${curlCommand("PUT", path, { query: { ...query, keep_ttl: true }, headers })} --data-binary @FILE`;
  return html`<p class="dim">The editor takes only text. To replace this value with the contents of a file, run:</p><${Command} text=${command} />`;
}

/**
 * Offers the ways to go on from the new entry. None of them writes anything.
 * @param {{ draft: Draft, entry: Entry, latest?: import("./data.js").Version, onResolve: (draft: Draft) => void }} props
 */
function Conflict({ draft, entry, latest, onResolve }) {
  const merged = useMemo(() => {
    const theirs = editableText(entry);
    return theirs === null ? null : merge(editableText(draft.base) ?? "", draft.text, theirs);
  }, [draft, entry.value]);
  return html`<${Notice} tone="warn" title=${html`<${ChangeSentence} version=${latest} />`}>
    <p>
      ${merged === null
        ? "Both changes touch the same lines. Copy what you need from theirs, shown below, into your draft."
        : "Your draft is untouched. The two changes, shown below, touch different lines: merge them, then save."}
    </p>
    <div class="row">
      ${merged !== null && html`<${Button} kind="primary" icon="git-compare" onClick=${() => onResolve({ ...draft, base: entry, text: merged })}>Merge both changes<//>`}
      <${Button} onClick=${() => onResolve({ ...draft, base: entry })}>Keep only my draft<//>
    </div>
  <//>`;
}
