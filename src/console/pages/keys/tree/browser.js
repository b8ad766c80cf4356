// The left pane: the search field and its prefix, and below them the tree or what the search has found.
import { useRef, useState } from "../../../vendor/hooks.js";
import { shellQuote, tenureCommand } from "../../../core/commands.js";
import { useDebounced } from "../../../core/hooks.js";
import { html } from "../../../core/html.js";
import { folderPanelLink } from "../../../core/key-links.js";
import { describeRule, hasUnlistedParts, readableParts } from "../../../core/rights.js";
import { identity } from "../../../core/session.js";
import { Button, Field, SearchField, SegmentedControl } from "../../../parts/controls.js";
import { Command } from "../../../parts/copy.js";
import { Empty } from "../../../parts/feedback.js";
import { Results } from "./results.js";
import { Tree, useTreeModel } from "./tree.js";

const SEARCH_IN = [{ value: "names", title: "Names" }, { value: "values", title: "Values" }];

/** @param {{ target: import("../../../core/key-links.js").Target }} props */
export function Browser({ target }) {
  const [typed, setTyped] = useState("");
  const [typedScope, setTypedScope] = useState("");
  const [searchIn, setSearchIn] = useState("names");
  const inValues = searchIn === "values";
  const [text, scope] = [useDebounced(typed), useDebounced(typedScope)];
  const parts = readableParts(scope);
  const model = useTreeModel(scope, parts);
  const canRead = parts.prefixes.length + parts.keys.length > 0;
  const isSearching = canRead && text !== "";
  const card = useRef(/** @type {HTMLElement | null} */ (null));
  const enterList = (/** @type {KeyboardEvent} */ event) => {
    if (event.key !== "ArrowDown") return;
    event.preventDefault();
    /** @type {HTMLElement | null | undefined} */ (card.current?.querySelector(isSearching ? ".results a" : ".tree"))?.focus();
  };
  return html`<section ref=${card} class="card browser" aria-label="Find keys">
    <div class="browser-tools">
      <${SearchField} label=${inValues ? "Search values" : "Search names"} value=${typed} onChange=${setTyped} onKeyDown=${enterList} />
      <${SegmentedControl} label="Search in" options=${SEARCH_IN} value=${searchIn} onChange=${setSearchIn} />
      <div class="browser-scope">
        <${Field} label="Prefix" placeholder=${readableParts("").prefixes.includes("") ? "All keys" : "All readable keys"}
          value=${typedScope} onChange=${setTypedScope} onKeyDown=${enterList} />
        <${Button} kind="quiet" icon="chevrons-down-up" label="Close all folders" disabled=${isSearching} onClick=${() => model.closeAll()} />
        <span class="one-pane-only">
          <${Button} kind="quiet" icon="arrow-right" label="Show these keys as a folder" href=${folderPanelLink(scope)} />
        </span>
      </div>
    </div>
    <div class="browser-list" hidden=${isSearching}>
      <${Tree} key=${scope} model=${model} target=${target} empty=${html`<${canRead ? NoKeys : NoRight} scope=${scope} />`} />
    </div>
    ${isSearching && html`<div class="browser-list">
      <${Results} key=${JSON.stringify([text, inValues, scope, parts])} text=${text} inValues=${inValues} scope=${scope} parts=${parts}
        selected=${target.kind === "key" ? target.path : undefined} />
    </div>`}
  </section>`;
}

/** @param {{ scope: string }} props */
const NoKeys = ({ scope }) => html`<${Empty} icon="key-round" title=${scope ? `No key begins with ${scope}` : "There are no keys yet"}>
  <p>A key appears here as soon as it is written.</p>
  <${Command} text=${tenureCommand(`put ${shellQuote(`${scope || "app/"}color`)} blue`)} />
<//>`;

/** @param {{ scope: string }} props */
function NoRight({ scope }) {
  const rules = identity.value?.rules ?? [];
  const rights = rules.length > 0 && html`<p>Your permissions: ${rules.map(describeRule).join("; ")}.</p>`;
  if (hasUnlistedParts()) {
    return html`<${Empty} icon="shield" title="Enter a prefix that you may read">
      <p>The tree cannot list a range or a binary name by itself. It shows a prefix that your permissions cover completely.</p>
      ${rights}
    <//>`;
  }
  return html`<${Empty} icon="shield" title="You do not have permission for this">
    <p>You need permission to read ${scope ? html`keys that begin with <code>${scope}</code>` : "keys"}.</p>
    ${rights}
    <p>An administrator can add it to one of your roles.</p>
  <//>`;
}
