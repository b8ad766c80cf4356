// The right pane of the Keys page for a folder: its keys, its history, and what can be done with all of them.
import { useState } from "../../../vendor/hooks.js";
import { get, isRefusal } from "../../../core/api.js";
import { plural } from "../../../core/format.js";
import { useLoaded } from "../../../core/hooks.js";
import { html } from "../../../core/html.js";
import { canWriteFolder, hasAction, readableParts } from "../../../core/rights.js";
import { identity } from "../../../core/session.js";
import { useStore } from "../../../core/store.js";
import { Button } from "../../../parts/controls.js";
import { Loaded } from "../../../parts/feedback.js";
import { Card, Tabs } from "../../../parts/layout.js";
import { Breadcrumbs } from "../breadcrumbs.js";
import { Compare } from "./compare.js";
import { Contents, ReadableParts } from "./contents.js";
import { CopyDialog } from "./copy.js";
import { DeleteDialog } from "./delete.js";
import { DownloadDialog } from "./download.js";
import { History } from "./history.js";
import { RestoreDialog } from "./restore.js";

/** @typedef {import("./trees.js").Listing} Listing */

const ROWS_MAX = 25;
const TABS = [{ id: "keys", title: "Keys" }, { id: "history", title: "History" }, { id: "compare", title: "Compare" }];
const DIALOGS = { download: DownloadDialog, copy: CopyDialog, restore: RestoreDialog, delete: DeleteDialog };

/** The empty prefix is the root. @param {{ prefix: string }} props */
export function FolderPanel({ prefix }) {
  useStore(identity);
  const { prefixes, keys } = readableParts(prefix);
  const isPartial = !prefixes.includes(prefix) && prefixes.length + keys.length > 0;
  return html`
    <${Breadcrumbs} path=${prefix} />
    ${isPartial
      ? html`<${Card} flush icon="folder-open" title=${prefix || "Your keys"} about="Your roles let you read these keys and folders.">
        <${ReadableParts} prefixes=${prefixes} keys=${keys} />
      <//>`
      : html`<${Folder} key=${prefix} prefix=${prefix} />`}
  `;
}

/** The root cannot be copied, since every other folder is inside it, and is not offered for deletion. @param {{ prefix: string }} props */
function Folder({ prefix }) {
  const [tab, setTab] = useState("keys");
  const [dialog, setDialog] = useState(/** @type {{ name: keyof typeof DIALOGS, moment?: import("./moment.js").Moment } | null} */ (null));
  /** @type {import("../../../core/hooks.js").Loaded<Listing>} */
  const state = useLoaded((signal) => get("/v1/kv", { prefix, count: true, limit: ROWS_MAX }, signal), [prefix], { watch: prefix });
  const listing = isRefusal(state.error) ? undefined : state.data;
  const canWrite = canWriteFolder(prefix);
  const restoreTo = canWrite
    ? (/** @type {number} */ revision) => setDialog({ name: "restore", moment: { kind: "revision", text: String(revision) } })
    : undefined;
  const actions = listing && html`
    <${Button} icon="download" onClick=${() => setDialog({ name: "download" })}>Download<//>
    ${prefix && hasAction("write") && html`<${Button} icon="copy" onClick=${() => setDialog({ name: "copy" })}>Copy<//>`}
    ${canWrite && html`<${Button} icon="rotate-ccw" onClick=${() => setDialog({ name: "restore" })}>Restore<//>`}
    ${prefix && canWrite && html`<${Button} kind="quiet danger" icon="trash" onClick=${() => setDialog({ name: "delete" })}>Delete<//>`}
  `;
  return html`<${Card} class="folder-panel" icon="folder-open" title=${prefix || "All keys"}
    about=${listing && plural(listing.count, "key")} actions=${actions}>
    <${Loaded} state=${state}>${(/** @type {Listing} */ listing) => html`<${Tabs} label="Views of this folder" tabs=${TABS}
      current=${tab} onChoose=${setTab}>
      ${tab === "keys" && html`<${Contents} prefix=${prefix} listing=${listing} />`}
      ${tab === "history" && html`<${History} prefix=${prefix} onRestore=${restoreTo} />`}
      ${tab === "compare" && html`<${Compare} prefix=${prefix} onRestore=${restoreTo} />`}
    <//>`}<//>
    ${dialog && html`<${DIALOGS[dialog.name]} prefix=${prefix} moment=${dialog.moment} onClose=${() => setDialog(null)} />`}
  <//>`;
}
