// The Keys page: the tree on the left, and on the right the key or folder that the address names.
import { useLayoutEffect, useRef } from "../../vendor/hooks.js";
import { html } from "../../core/html.js";
import { folderLink, newKeyLink, parseTarget } from "../../core/key-links.js";
import { findWritablePrefix } from "../../core/rights.js";
import { identity } from "../../core/session.js";
import { useStore } from "../../core/store.js";
import { Button } from "../../parts/controls.js";
import { PageHeader } from "../../parts/layout.js";
import { FolderPanel } from "./folder/panel.js";
import { NewKeyPanel } from "./key/new.js";
import { KeyPanel } from "./key/panel.js";
import { Browser } from "./tree/browser.js";
import { isOnePane } from "./tree/tree.js";

/** @param {{ rest: string }} props */
export default function Keys({ rest }) {
  useStore(identity);
  const target = parseTarget(rest);
  const { kind, path } = target;
  const newPrefix = findWritablePrefix(folderOf(target));
  const panes = useRef(/** @type {HTMLElement | null} */ (null));
  const hasDetail = rest !== "";
  const hadDetail = useRef(hasDetail);
  useLayoutEffect(() => {
    // With one pane, the element that had the focus has just been hidden.
    const next = /** @type {HTMLElement | null | undefined} */ (panes.current?.querySelector(hasDetail ? ".pane-back a" : ".tree"));
    if (hadDetail.current !== hasDetail && isOnePane()) next?.focus();
    hadDetail.current = hasDetail;
  }, [hasDetail]);
  return html`
    <${PageHeader} title="Keys" about="Browse, search and edit your keys. The page updates automatically.">
      ${newPrefix !== undefined && html`<${Button} kind="primary" icon="plus" href=${newKeyLink(newPrefix)}>New key<//>`}
    <//>
    <div ref=${panes} class=${hasDetail ? "panes has-detail" : "panes"}>
      <${Browser} target=${target} />
      <div key=${`${kind} ${path}`} class="pane stack">
        <div class="pane-back one-pane-only"><${Button} icon="arrow-left" href=${folderLink("")}>Back to the keys<//></div>
        ${kind === "key" && html`<${KeyPanel} key=${path} name=${path} />`}
        ${kind === "new" && html`<${NewKeyPanel} key=${path} prefix=${path} />`}
        ${kind === "folder" && html`<${FolderPanel} key=${path} prefix=${path} />`}
      </div>
    </div>
  `;
}

/** Returns the folder that the user is in. @param {import("../../core/key-links.js").Target} target */
function folderOf({ kind, path }) {
  return kind !== "key" ? path : path.startsWith("base64:") ? "" : path.slice(0, path.lastIndexOf("/") + 1);
}
