// One key: its facts, its value and its history, kept current while it is open.
import { useRef, useState } from "../../../vendor/hooks.js";
import { keyAddress, parseName } from "../../../core/entries.js";
import { count, size } from "../../../core/format.js";
import { html } from "../../../core/html.js";
import { keyLink, newKeyLink } from "../../../core/key-links.js";
import { Button } from "../../../parts/controls.js";
import { CopyAsCurl, CopyButton } from "../../../parts/copy.js";
import { Empty, Loaded, Notice } from "../../../parts/feedback.js";
import { Ago } from "../../../parts/figures.js";
import { Card, Facts, Tabs } from "../../../parts/layout.js";
import { Breadcrumbs } from "../breadcrumbs.js";
import { ChangeSentence } from "./changes.js";
import { useCanWrite, useKey } from "./data.js";
import { DeleteDialog, RestoreDialog } from "./dialogs.js";
import { OtherDrafts, useDraft } from "./drafts.js";
import { HistoryTab } from "./history.js";
import { useSchemas } from "./schema.js";
import { SecretValueTab } from "./secret.js";
import { bytesOf } from "./text.js";
import { TtlFact } from "./ttl.js";
import { ValueTab } from "./value.js";

/** @typedef {import("./data.js").Snapshot} Snapshot */
/** @typedef {import("./data.js").Version} Version */

const TABS = [{ id: "value", title: "Value" }, { id: "history", title: "History" }];

/** Give it `name` as its `key` too: its state belongs to one key. @param {{ name: string }} props */
export function KeyPanel({ name }) {
  const { state, writer } = useKey(name);
  const canWrite = useCanWrite(name);
  const schemas = useSchemas(name);
  /** @type {[import("./value.js").Draft | undefined, import("./value.js").UpdateDraft]} */
  const [draft, updateDraft] = useDraft(keyLink(name), name);
  const [tab, setTab] = useState("value");
  const [dialog, setDialog] = useState(/** @type {"delete" | Version | null} */ (null));
  const first = useRef(state.data);
  first.current ??= state.data;
  const { path, query } = keyAddress(parseName(name));

  const actions = html`
    <${CopyButton} text=${name} label="Copy the key's name" />
    <${CopyAsCurl} path=${path} options=${{ query }} />
    ${state.data?.entry && canWrite && html`<${Button} kind="quiet danger" icon="trash" onClick=${() => setDialog("delete")}>Delete<//>`}
  `;
  return html`<${Breadcrumbs} path=${name} /><${Card} class="key-panel" icon="key-round" title=${name} actions=${actions}>
    <${Loaded} state=${state}>${(/** @type {Snapshot} */ snapshot) => {
      const { entry, latest } = snapshot;
      const source = entry ?? draft?.base;
      const isNews = entry && latest && !latest.isOwn && entry.mod_revision !== first.current?.entry?.mod_revision;
      const shared = { name, snapshot, writer };
      return html`
        ${entry && html`<${KeyFacts} name=${name} entry=${entry} latest=${latest} canWrite=${canWrite} />`}
        <${Tabs} label="Views of this key" tabs=${TABS} current=${tab} onChoose=${setTab}>
          ${tab === "value" && source && html`<${source.secret ? SecretValueTab : ValueTab} ...${shared} source=${source} schemas=${schemas}
            draft=${draft} updateDraft=${updateDraft} canWrite=${canWrite} news=${isNews && html`<${ChangeSentence} version=${latest} />`} />`}
          ${tab === "value" && !source && html`<${Missing} name=${name} latest=${latest} canWrite=${canWrite}
            onHistory=${() => setTab("history")} />`}
          ${tab === "history" && html`<${HistoryTab} name=${name} current=${entry?.mod_revision} onRestore=${canWrite ? setDialog : undefined} />`}
        <//>
        ${dialog === "delete" && html`<${DeleteDialog} ...${shared} onClose=${() => setDialog(null)} />`}
        ${dialog && dialog !== "delete" && html`<${RestoreDialog} ...${shared} version=${dialog} onClose=${() => setDialog(null)} />`}
      `;
    }}<//>
    <${OtherDrafts} except=${keyLink(name)} />
  <//>`;
}

/** @param {{ name: string, entry: import("./data.js").Entry, latest?: Version, canWrite: boolean }} props */
const KeyFacts = ({ name, entry, latest, canWrite }) => html`<${Facts} items=${{
  Revision: html`<span title=${`Created at revision ${count(entry.create_revision)}`}>${count(entry.mod_revision)}</span>`,
  Version: count(entry.version),
  Size: !entry.secret && size(latest?.size ?? bytesOf(entry).length),
  Type: entry.content_type ?? html`<span class="dim">Not set</span>`,
  Written: latest?.at && html`<${Ago} at=${latest.at} />${latest.by && ` by ${latest.by}`}`,
  TTL: html`<${TtlFact} name=${name} canWrite=${canWrite} />`,
}} />`;

/** @param {{ name: string, latest?: Version, canWrite: boolean, onHistory: () => void }} props */
const Missing = ({ name, latest, canWrite, onHistory }) => html`
  ${latest && !latest.isOwn && html`<${Notice} tone="warn" title=${html`<${ChangeSentence} version=${latest} />`} />`}
  <${Empty} icon="key-round" title=${latest ? "This key no longer exists" : "This key does not exist"}>
    <p>${latest ? "Its earlier values are still in the history." : "It appears here as soon as it is created."}</p>
    <div class="row">
      ${latest && html`<${Button} icon="rotate-ccw-clock" onClick=${onHistory}>Show its history<//>`}
      ${canWrite && html`<${Button} icon="plus" href=${newKeyLink(name)}>Create it<//>`}
    </div>
  <//>
`;
