// How a folder differs from its own past, from another folder, or from the same folder in another namespace.
import { useState } from "../../../vendor/hooks.js";
import { get } from "../../../core/api.js";
import { count, plural } from "../../../core/format.js";
import { useDebounced, useLoaded, useRemembered } from "../../../core/hooks.js";
import { html } from "../../../core/html.js";
import { useNamespaceNames } from "../../../core/namespaces.js";
import { shownNamespace } from "../../../core/session.js";
import { ChangeList } from "../../../parts/change-list.js";
import { Button, Field } from "../../../parts/controls.js";
import { Empty, Loaded } from "../../../parts/feedback.js";
import { AN_HOUR_AGO, MomentFields, describeRevision, toPoint } from "./moment.js";
import { Preview, toFolder } from "./preview.js";
import { NamespaceDifferences } from "./promote.js";
import { LISTED_MAX, compareTrees } from "./trees.js";
import { toChange } from "./values.js";

/** @typedef {{ from: import("./moment.js").PastRevision, to: { revision: number }, items: import("./values.js").Difference[], more: boolean }} DiffPage */

const MODES = [
  { value: "past", title: "An earlier state" },
  { value: "folder", title: "Another folder" },
  { value: "namespace", title: "Another namespace" },
];
const FOLDER_LABELS = { added: "Only in the other folder", changed: "Different", removed: "Only in this folder" };
/** Comparing folders reads both of them, so it is repeated less often than other lists. */
const FOLDERS_EVERY_MS = 120_000;

/** @param {{ prefix: string, onRestore?: (revision: number) => void }} props */
export function Compare({ prefix, onRestore }) {
  const [mode, setMode] = useRemembered(`comparison of ${prefix}`, "past");
  const [moment, setMoment] = useState(AN_HOUR_AGO);
  const [text, setText] = useState("");
  const [source, setSource] = useRemembered(`source of ${prefix}`, "");
  const others = useNamespaceNames().names.filter((name) => name !== shownNamespace());
  const sources = [{ value: "", title: "Choose one" }, ...others.map((name) => ({ value: name, title: name }))];
  const modes = MODES.filter(({ value }) => value === mode || !((value === "folder" && !prefix) || (value === "namespace" && others.length === 0)));
  const point = useDebounced(toPoint(moment));
  const other = useDebounced(prefix.endsWith("/") ? toFolder(text) : text, 300);
  return html`
    <div class="row folder-fields">
      ${modes.length > 1 && html`<${Field} label="Compare with" options=${modes} value=${mode} onChange=${setMode} />`}
      ${mode === "past" && html`<${MomentFields} label="Changes since" value=${moment} onChange=${setMoment} />`}
      ${mode === "folder" && html`<${Field} label="Other folder" value=${text} onChange=${setText} />`}
      ${mode === "namespace" && html`<${Field} label="Source namespace" options=${sources} value=${source} onChange=${setSource} />`}
    </div>
    ${mode === "past" && point !== undefined && html`<${PastDifferences} prefix=${prefix} point=${point} onRestore=${onRestore} />`}
    ${mode === "folder" && (other
      ? html`<${FolderDifferences} prefix=${prefix} other=${other} />`
      : html`<${Empty} icon="git-compare" title="Enter the other folder"><p>Keys are matched by their names within the two folders.</p><//>`)}
    ${mode === "namespace" && (source
      ? html`<${NamespaceDifferences} prefix=${prefix} source=${source} />`
      : html`<${Empty} icon="git-compare" title="Choose the source namespace">
        <p>You see what would change in ${shownNamespace()}, and can then promote those changes.</p>
      <//>`)}
  `;
}

/** @param {string} prefix @param {{ from: string | number, to?: number }} span @param {AbortSignal} signal */
export async function loadDifferences(prefix, span, signal) {
  /** @type {DiffPage} */
  const { from, to, items, more } = await get("/v1/diff", { prefix, ...span, limit: LISTED_MAX }, signal);
  return { from, more, changes: items.map((item) => toChange(item, { before: from.revision, after: to.revision })) };
}

/** @param {{ changes: import("../../../parts/change-list.js").Change[], more: boolean }} props */
export const Differences = ({ changes, more }) => html`
  <${ChangeList} changes=${changes} />
  ${more && html`<p class="dim small">Only the first ${count(changes.length)} differences are shown. Open a subfolder to see more.</p>`}
`;

/** @param {{ prefix: string, point: string | number, onRestore?: (revision: number) => void }} props */
function PastDifferences({ prefix, point, onRestore }) {
  const state = useLoaded((signal) => loadDifferences(prefix, { from: point }, signal), [prefix, point], { watch: prefix });
  return html`<${Loaded} state=${state}>${(/** @type {NonNullable<typeof state.data>} */ { from, changes, more }) => changes.length === 0
    ? html`<${Empty} icon="git-compare" title="No differences"><p>Every key is as it was at ${describeRevision(from)}.</p><//>`
    : html`
      <div class="row folder-footer">
        <p>${more && "At least "}${plural(changes.length, "key differs", "keys differ")} from ${describeRevision(from)}.</p>
        ${onRestore && from.revision > 1 && html`<${Button} icon="rotate-ccw" onClick=${() => onRestore(from.revision)}>Restore that state<//>`}
      </div>
      <${Differences} changes=${changes} more=${more} />
    `}<//>`;
}

/** @param {{ prefix: string, other: string }} props */
function FolderDifferences({ prefix, other }) {
  const only = (/** @type {{ key?: string }} */ { key }) => key === undefined || key.startsWith(prefix) || key.startsWith(other);
  const state = useLoaded((signal) => compareTrees(prefix, other, signal), [prefix, other], { watch: "", only, every: FOLDERS_EVERY_MS });
  return html`<${Loaded} state=${state}>${(/** @type {NonNullable<typeof state.data>} */ { onlySource, onlyTarget, different, uncertain, same, changes }) => {
    if (changes.length === 0) return html`<${Empty} icon="git-compare" title="No differences"><p>${other} has the same keys and values.</p><//>`;
    const counts = [
      { number: different, text: "different", tone: "warn" },
      { number: uncertain, text: "not compared (secret)", tone: "warn" },
      { number: onlySource, text: `only in ${prefix}`, tone: "bad" },
      { number: onlyTarget, text: `only in ${other}`, tone: "good" },
      { number: same, text: "identical" },
    ];
    return html`
      <${Preview} counts=${counts} total=${different + uncertain + onlySource + onlyTarget} changes=${changes} labels=${FOLDER_LABELS} />
      <p class="dim small">Lines with a minus are from <code>${prefix}</code>, and lines with a plus from <code>${other}</code>.</p>
    `;
  }}<//>`;
}
