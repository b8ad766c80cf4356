// The first keys of a folder with their values, or what there is to do instead.
import { useRef } from "../../../vendor/hooks.js";
import { shellQuote, tenureCommand } from "../../../core/commands.js";
import { nameOf } from "../../../core/entries.js";
import { count, oneLine, plural } from "../../../core/format.js";
import { useLoaded } from "../../../core/hooks.js";
import { html } from "../../../core/html.js";
import { folderLink, keyLink, newKeyLink } from "../../../core/key-links.js";
import { findWritablePrefix } from "../../../core/rights.js";
import { canUnmask, unmask } from "../../../core/secrets.js";
import { Button } from "../../../parts/controls.js";
import { Command, CopyAsCurl } from "../../../parts/copy.js";
import { Empty } from "../../../parts/feedback.js";
import { Ago, Badge } from "../../../parts/figures.js";
import { Icon } from "../../../parts/icon.js";
import { Table } from "../../../parts/layout.js";
import { Mask, RevealButton, useReveal } from "../../../parts/secret.js";
import { findWrites } from "./trees.js";
import { nameWithin } from "./values.js";

/** @typedef {import("../../../core/entries.js").Entry} Entry */

/** @param {{ entry: Entry }} props */
const PlainValue = ({ entry: { value } }) =>
  value ? html`<span class="mono dim truncate">${oneLine(value)}</span>` : html`<${Badge}>${value === "" ? "empty" : "binary"}<//>`;

/** @param {{ entry: Entry }} props */
function SecretValue({ entry }) {
  const state = useReveal(() => unmask(entry, entry, entry.mod_revision), entry.mod_revision);
  if (!canUnmask(entry, entry)) return html`<${Mask} />`;
  return html`
    ${state.revealed ? html`<${PlainValue} entry=${state.revealed} />` : html`<${Mask} />`}
    <${RevealButton} state=${state} name=${nameOf(entry)} />
    ${state.error && html`<span class="small" role="alert">${state.error.message}</span>`}
  `;
}

/** @param {{ entry: Entry }} props */
const Value = ({ entry }) => html`<span class="folder-value">
  <${entry.secret ? SecretValue : PlainValue} entry=${entry} />
  ${entry.lease && html`<${Badge} icon="timer">expires<//>`}
</span>`;

/** Falls back to the revision if the history does not have the write. @param {{ revision: number, write?: { at?: string, by?: string } }} props */
const Written = ({ revision, write: { at, by } = {} }) => html`<span class="dim small" title=${`Revision ${revision}`}>
  ${at ? html`<${Ago} at=${at} />` : `Revision ${revision}`}${by && ` by ${by}`}
</span>`;

/** Keeps the last result while the next one loads, so that the other rows do not flicker. @param {string} prefix @param {Entry[]} entries */
function useWrites(prefix, entries) {
  const known = useRef(/** @type {import("./trees.js").Writes} */ (new Map()));
  const revisions = entries.map(({ mod_revision }) => mod_revision).join();
  const { data } = useLoaded((signal) => findWrites(prefix, entries, known.current, signal), [prefix, revisions]);
  return (known.current = data ?? known.current);
}

/** @param {{ prefix: string, listing: import("./trees.js").Listing }} props */
export function Contents({ prefix, listing: { items, count: total } }) {
  const writes = useWrites(prefix, items);
  if (total === 0) return html`<${NoKeys} prefix=${prefix} />`;
  /** @type {Parameters<typeof Table<Entry>>[0]["columns"]} */
  const columns = [
    { title: "Key", cell: (entry) => html`<a class="mono" href=${keyLink(nameOf(entry))}>${nameWithin(entry, prefix)}</a>` },
    { title: "Value", cell: (entry) => html`<${Value} entry=${entry} />` },
    { title: "Written", cell: ({ mod_revision }) => html`<${Written} revision=${mod_revision} write=${writes.get(mod_revision)} />` },
  ];
  return html`
    <div class="folder-table"><${Table} label=${`Keys in ${prefix || "the store"}`} rows=${items} rowKey=${nameOf} columns=${columns} /></div>
    <div class="row folder-footer">
      <${CopyAsCurl} path="/v1/kv" options=${{ query: { prefix } }} />
      ${total > items.length && html`<p class="dim small">The first ${count(items.length)} of ${plural(total, "key")}. The tree has all of them.</p>`}
    </div>
  `;
}

/** @param {{ prefix: string }} props */
const NoKeys = ({ prefix }) => html`<${Empty} icon="key-round" title=${prefix ? `No key begins with ${prefix}` : findWritablePrefix("") === "" ? "Store your first key" : "There are no keys yet"}>
  <p>${prefix
    ? "If it had keys before, you can restore them from the history."
    : "A slash in a name makes a folder. The key appears here as soon as it is written."}</p>
  ${findWritablePrefix(prefix) === prefix && html`
    <${Command} text=${tenureCommand(`put ${shellQuote(`${prefix || "app/"}greeting`)} hello`)} />
    <${Button} kind="primary" icon="plus" href=${newKeyLink(prefix)}>Create a key<//>
  `}
<//>`;

/** @param {{ prefixes: string[], keys: string[] }} props */
export const ReadableParts = ({ prefixes, keys }) => html`<ul class="plain folder-parts" aria-label="Readable keys and folders">
  ${prefixes.map((prefix) => html`<li><a class="mono" href=${folderLink(prefix)}><${Icon} name="folder" />${prefix}</a></li>`)}
  ${keys.map((key) => html`<li><a class="mono" href=${keyLink(nameOf({ key }))}><${Icon} name="file" />${key}</a></li>`)}
</ul>`;
