// The form that creates a key. It never overwrites one.
import { useLayoutEffect, useRef, useState } from "../../../vendor/hooks.js";
import { toast } from "../../../core/announce.js";
import { ask, hasCode } from "../../../core/api.js";
import { html } from "../../../core/html.js";
import { folderLink, keyLink, newKeyLink } from "../../../core/key-links.js";
import { Button, Field, Form } from "../../../parts/controls.js";
import { CopyAsCurl } from "../../../parts/copy.js";
import { InView, Notice } from "../../../parts/feedback.js";
import { Card } from "../../../parts/layout.js";
import { Breadcrumbs } from "../breadcrumbs.js";
import { MessageField } from "../message.js";
import { CodeEditor } from "./code.js";
import { putRequest } from "./data.js";
import { MalformedDialog, OddNameDialog } from "./dialogs.js";
import { OtherDrafts, useDraft } from "./drafts.js";
import { FieldHelp, SchemaCheck, useSchemas } from "./schema.js";
import { useSaveShortcut } from "./shortcut.js";
import { findMalformed } from "./text.js";
import { TTL_HINT, explainBadTtl } from "./ttl.js";

/** @typedef {{ name: string, text: string, ttl: string, type: string, message: string }} NewKey */

const TYPES = ["", "application/json", "application/yaml", "text/plain"].map((value) => ({ value, title: value || "Not set" }));

/** @param {{ prefix: string }} props */
export function NewKeyPanel({ prefix }) {
  const blank = { name: prefix, text: "", ttl: "", type: "", message: "" };
  /** @type {[NewKey | undefined, (update: (draft: NewKey | undefined) => NewKey | undefined) => void]} */
  const [draft, updateDraft] = useDraft(newKeyLink(prefix), prefix ? `a new key in ${prefix}` : "a new key");
  const { name, text, ttl, type, message } = draft ?? blank;
  const [taken, setTaken] = useState("");
  const [refused, setRefused] = useState(/** @type {{ draft?: NewKey, error?: unknown }} */ ({}));
  const schemas = useSchemas(name);
  const [malformed, setMalformed] = useState(/** @type {import("./text.js").Malformed | undefined} */ (undefined));
  const [isNameInDoubt, setNameInDoubt] = useState(false);
  const root = useRef(/** @type {HTMLElement | null} */ (null));
  useLayoutEffect(() => root.current?.querySelector("input")?.focus(), []);
  useSaveShortcut(() => root.current?.querySelector("form")?.requestSubmit());

  const change = (/** @type {keyof NewKey} */ field) => (/** @type {string} */ value) =>
    updateDraft((now) => {
      const next = { ...(now ?? blank), [field]: value };
      return JSON.stringify(next) === JSON.stringify(blank) ? undefined : next;
    });
  const content = { value: text, content_type: type };
  const request = putRequest(name, content, null, { ttl: ttl.trim(), message });
  const create = async () => {
    setTaken("");
    setRefused({});
    try {
      await explainBadTtl(ask("PUT", request.path, request.options));
    } catch (error) {
      if (hasCode(error, "schema-violation")) return setRefused({ draft, error });
      if (!hasCode(error, "precondition-failed")) throw error;
      return setTaken(name);
    }
    updateDraft(() => undefined);
    toast(`Created ${name}.`);
    if (root.current) location.hash = keyLink(name);
  };
  const checkValueAndCreate = () => {
    const found = findMalformed(text, type);
    return found ? setMalformed(found) : create();
  };
  const submit = () => (/^\s|[\s/]$/.test(name) && !name.startsWith("base64:") ? setNameInDoubt(true) : checkValueAndCreate());
  const folder = prefix.slice(0, prefix.lastIndexOf("/") + 1);
  const hint = name.startsWith("base64:") ? "The text after base64: is decoded into the bytes of the key." : "Slashes create folders, as in app/db/host.";
  const actions = html`
    <${Button} href=${folderLink(folder)} onClick=${() => updateDraft(() => undefined)}>Cancel<//>
    ${name !== "" && html`<${CopyAsCurl} method="PUT" hidesBody=${schemas?.secret !== false} ...${request} />`}
  `;
  return html`<${Breadcrumbs} path=${`${folder}…`} /><${Card} class="key-panel" icon="plus" title="New key">
    <div ref=${root}>
      <${Form} submit="Create" disabled=${name === ""} onSubmit=${submit} actions=${actions}>
        <${Field} label="Key" class="mono" hint=${hint} value=${name} onChange=${change("name")} />
        <div class="field"><span class="key-label">Value</span><${CodeEditor} text=${text} contentType=${type} onChange=${change("text")} /></div>
        <${SchemaCheck} schemas=${text === "" ? undefined : schemas} request=${putRequest(name, content, null)}
          refusal=${refused.draft === draft ? refused.error : undefined} />
        <${FieldHelp} schemas=${schemas} />
        <div class="key-columns">
          <${Field} label="Type" hint="Clients get it back with the value." options=${TYPES} value=${type} onChange=${change("type")} />
          <${Field} label="TTL (optional)" hint=${`The key then expires. ${TTL_HINT}`} value=${ttl} onChange=${change("ttl")} />
        </div>
        <${MessageField} value=${message} onChange=${change("message")} />
        ${taken !== "" && taken === name && html`<${InView}><${Notice} tone="bad" title="This key already exists">
          <p>Nothing was overwritten. Choose another name, or open <a href=${keyLink(taken)}>${taken}</a>.</p>
        <//><//>`}
      <//>
    </div>
    ${isNameInDoubt && html`<${OddNameDialog} name=${name} onCreate=${checkValueAndCreate} onClose=${() => setNameInDoubt(false)} />`}
    ${malformed && html`<${MalformedDialog} malformed=${malformed} onSave=${create} onClose=${() => setMalformed(undefined)} />`}
    <${OtherDrafts} except=${newKeyLink(prefix)} />
  <//>`;
}
