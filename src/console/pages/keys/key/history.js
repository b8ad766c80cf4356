// The tab "History": the versions of a key, the difference between any two, and the way back to one.
import { useId, useState } from "../../../vendor/hooks.js";
import { parseName } from "../../../core/entries.js";
import { count, size, time } from "../../../core/format.js";
import { useLoaded } from "../../../core/hooks.js";
import { html } from "../../../core/html.js";
import { canUnmask } from "../../../core/secrets.js";
import { Button, Checkbox, Field } from "../../../parts/controls.js";
import { Empty, Loaded } from "../../../parts/feedback.js";
import { Badge } from "../../../parts/figures.js";
import { StoredChanges } from "./changes.js";
import { following, readHistory } from "./data.js";

/** @typedef {import("./data.js").Version} Version */
/** @typedef {{ name: string, current?: number, onRestore?: (version: Version) => void }} Props `current` is the key's revision. */

const PAGE = 50;
const REASONS = { deleted: "Deleted", expired: "Expired", lease_revoked: "Lease revoked" };

/** @param {Props} props */
export function HistoryTab({ name, current, onRestore }) {
  const group = useId();
  // The revision before which each older page begins.
  const [pages, setPages] = useState(/** @type {number[]} */ ([]));
  const [picked, setPicked] = useState(/** @type {{ chosen?: Version, against?: Version | null }} */ ({}));
  // One more than a page, so that its last version has a predecessor.
  const state = useLoaded((signal) => readHistory(name, { keys_only: true, limit: PAGE + 1, before: pages.at(-1) }, signal), [name, pages], following(name));
  return html`<${Loaded} state=${state}>${(/** @type {import("./data.js").History} */ { items, compacted_before }) => {
    if (items.length === 0 && pages.length === 0) {
      return html`<${Empty} icon="rotate-ccw-clock" title="No versions">Each write of this key is listed here until the history is compacted.<//>`;
    }
    const previous = (/** @type {Version} */ version) => items.find(({ revision }) => revision < version.revision) ?? null;
    const chosen = picked.chosen ?? items.find(({ type }) => type === "put") ?? items[0];
    const against = picked.against === undefined ? chosen && previous(chosen) : picked.against;
    const hasOlder = items.length > PAGE;
    const others = against && !items.some(({ revision }) => revision === against.revision) ? [against, ...items] : items;
    const options = [...others.map(({ revision }) => ({ value: `${revision}`, title: `Revision ${count(revision)}` })), { value: "", title: "Nothing" }];
    const compareWith = (/** @type {string} */ value) => setPicked({ chosen, against: others.find(({ revision }) => `${revision}` === value) ?? null });
    return html`<div class="key-history">
      <div class="stack">
        <div class="key-versions" role="radiogroup" aria-label="Versions">
          ${items.slice(0, PAGE).map((version) => html`<${Checkbox} key=${version.revision} type="radio" name=${group}
            checked=${version.revision === chosen.revision} onChange=${() => setPicked({ chosen: version, against: previous(version) })}>
            <${VersionLabel} version=${version} isCurrent=${version.revision === current} />
          <//>`)}
        </div>
        ${(hasOlder || pages.length > 0) && html`<div class="row">
          <${Button} icon="arrow-left" disabled=${pages.length === 0} onClick=${() => setPages(pages.slice(0, -1))}>Newer<//>
          <${Button} icon="arrow-right" disabled=${!hasOlder} onClick=${() => setPages([...pages, items[PAGE - 1].revision])}>Older<//>
        </div>`}
        ${!hasOlder && Boolean(compacted_before) && html`<p class="dim small">The history before revision ${count(compacted_before ?? 0)} has been compacted.</p>`}
      </div>
      ${chosen && html`<${Comparison} name=${name} chosen=${chosen} against=${against} current=${current} onRestore=${onRestore}>
        <${Field} label="Compared with" value=${`${against?.revision ?? ""}`} options=${options} onChange=${compareWith} />
      <//>`}
    </div>`;
  }}<//>`;
}

/** @param {{ version: Version, isCurrent: boolean }} props */
const VersionLabel = ({ version: { revision, reason, at, by, message, size: bytes }, isCurrent }) => html`
  <span class="row">
    <strong>Revision ${count(revision)}</strong>
    ${isCurrent && html`<${Badge} tone="accent">Current<//>`}
    ${reason && html`<${Badge} tone="bad">${REASONS[reason]}<//>`}
  </span>
  ${message && html`<span class="key-message">${message}</span>`}
  <span class="dim small">${[at && time(at), by, bytes !== undefined && size(bytes)].filter(Boolean).join(" · ")}</span>
`;

/** Returns a version with its value, or `null` for a deletion. @param {string} name @param {Version | null} version @param {AbortSignal} signal */
async function readVersion(name, version, signal) {
  if (version?.type !== "put") return null;
  const { items } = await readHistory(name, { before: version.revision + 1, limit: 1 }, signal);
  if (items[0]?.revision !== version.revision) throw new Error(`Revision ${count(version.revision)} has been compacted. Choose a newer one.`);
  return items[0];
}

/** @param {Props & { chosen: Version, against: Version | null, children: import("../../../core/html.js").Children }} props */
function Comparison({ name, chosen, against, current, onRestore, children }) {
  const load = (/** @type {AbortSignal} */ signal) => Promise.all([against, chosen].map((version) => readVersion(name, version, signal)));
  const state = useLoaded(load, [name, chosen.revision, against?.revision]);
  const version = state.data?.[1];
  const canRestore = version && chosen.revision !== current && canUnmask(parseName(name), version);
  const title = against ? `From revision ${count(against.revision)} to ${count(chosen.revision)}` : `Revision ${count(chosen.revision)}`;
  return html`<div class="stack">
    <div class="row key-compare">
      ${children}
      ${onRestore && html`<${Button} icon="rotate-ccw" disabled=${!canRestore}
        onClick=${() => version && onRestore(version)}>Restore this version<//>`}
    </div>
    <${Loaded} state=${state}>${(/** @type {(Version | null)[]} */ [before, after]) =>
      html`<${StoredChanges} name=${name} title=${title} before=${before} after=${after} />`}<//>
  </div>`;
}
