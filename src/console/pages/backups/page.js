// The continuous backup: how recent it is, which moments it can restore, and its images.
import { buildSharedUrl, get } from "../../core/api.js";
import { dateTime, duration, plural, size, time } from "../../core/format.js";
import { useLoaded } from "../../core/hooks.js";
import { html } from "../../core/html.js";
import { Button } from "../../parts/controls.js";
import { Command, CopyAsCurl } from "../../parts/copy.js";
import { Empty, Loaded, Notice } from "../../parts/feedback.js";
import { Ago, Badge, Stat } from "../../parts/figures.js";
import { Card, PageHeader, Table } from "../../parts/layout.js";
import { DryRun } from "./dry-run.js";

/**
 * @typedef {{ at: string, bytes: number, verified: boolean }} Image
 * @typedef {{ from: string, to: string }} Period
 * @typedef {{ id: number, namespaces: string[], periods: Period[] }} Group
 * @typedef {{ enabled: boolean, location: string, encrypted: boolean, warning?: string, restorable?: Period, timeline?: number,
 *   periods?: Period[], groups?: Group[], images: Image[] }} Backups
 * @typedef {Period & { subject: string, isGap: boolean }} Span
 */

export default function BackupsPage() {
  const state = useLoaded((signal) => get("/v1/backups", {}, signal), [], { every: 5000 });
  return html`
    <${PageHeader} title="Backups" about="Check your backups and preview a restore.">
      <${CopyAsCurl} path="/v1/backups" />
      ${state.data && html`<${Button} icon="download" href=${buildSharedUrl("/v1/snapshot")} download>Download a backup<//>`}
    <//>
    <${Loaded} state=${state}>${(/** @type {Backups} */ backups) => html`<${backups.enabled ? Continuous : NotSetUp} backups=${backups} />`}<//>
  `;
}

const NotSetUp = () => html`<${Card}><${Empty} icon="archive" title="Continuous backup is off">
  <p>Start all members with the same directory or bucket. You can then restore to any point in the last seven days.</p>
  <${Command} text="tenure serve --backup-to s3://BUCKET/PATH" />
<//><//>`;

/** @param {{ backups: Backups }} props */
function Continuous({ backups: { location, encrypted, warning, restorable, timeline = 1, periods = [], groups = [], images } }) {
  const [newest] = images;
  // With a warning, the location may have backups that cannot be listed.
  const [noTime, noImage] = warning ? ["Unknown", "Unknown"] : ["Not yet", "None yet"];
  const covered = periods.reduce((sum, { from, to }) => sum + Date.parse(to) - Date.parse(from), 0);
  const differing = groups.filter((group) => JSON.stringify(group.periods) !== JSON.stringify(periods));
  const spans = [
    ...listSpans("All", periods),
    ...differing.flatMap((group) => listSpans(`Group ${group.id}: ${group.namespaces.join(", ") || "all others"}`, group.periods)),
  ];
  return html`
    ${warning && html`<${Notice} tone="bad" title="The backup needs attention"><p>${warning}</p><//>`}
    ${timeline > 1 && html`<${Notice} title=${`This is timeline ${timeline}`}>
      <p>The location also holds an earlier or another history of this cluster. <code>tenure backup status</code> lists them all.</p>
    <//>`}
    <div class="stats">
      <${Stat} icon="clock" label="Backed up until" value=${restorable ? time(restorable.to) : noTime}>
        ${restorable && html`<${Ago} at=${restorable.to} />`}
      <//>
      <${Stat} icon="calendar" label="Restore window" value=${restorable ? duration(covered) : noTime}>
        ${restorable && `since ${time(restorable.from)}${periods.length > 1 ? `, not counting ${plural(periods.length - 1, "gap")}` : ""}`}
      <//>
      <${Stat} icon="archive" label="Last full image" value=${newest ? html`<${Ago} at=${newest.at} />` : noImage}>${newest && size(newest.bytes)}<//>
      <${Stat} icon=${encrypted ? "lock" : "lock-open"} label="Location" value=${encrypted ? "Encrypted" : "Not encrypted"}><code>${location}</code><//>
    </div>
    ${(periods.length > 1 || differing.length > 0) && html`<${Card} title="Restorable periods" icon="calendar" about="You cannot restore to a time inside a gap." flush>
      <${Table} label="Restorable periods" rows=${spans} rowKey=${(/** @type {Span} */ span) => `${span.subject} ${span.from} ${span.isGap}`} columns=${SPAN_COLUMNS} />
    <//>`}
    ${restorable && html`<${DryRun} newest=${restorable.to} />`}
    <${Card} title="Full images" icon="archive" about="A restore starts from an image and replays the log after it." flush>
      ${newest
        ? html`<${Table} label="Full images" rows=${images} rowKey=${(/** @type {Image} */ { at }) => at} columns=${COLUMNS} />`
        : html`<${Empty} icon="archive" title=${warning ? "No image was found" : "No image yet"}>
          <p>${warning ? "The location may have images that this member cannot read." : "The leader writes the first one soon after it starts."}</p>
        <//>`}
    <//>
  `;
}

/** @type {{ title: string, cell: (image: Image) => import("../../core/html.js").Children, isNumber?: boolean }[]} */
const COLUMNS = [
  { title: "Taken", cell: ({ at }) => dateTime(at) },
  { title: "Status", cell: ({ verified }) => html`<${Badge} dot tone=${verified ? "good" : "warn"}>${verified ? "Verified" : "Not verified yet"}<//>` },
  { title: "Size", isNumber: true, cell: ({ bytes }) => size(bytes) },
];

/**
 * Returns the periods and the gaps between them, newest first.
 * @param {string} subject
 * @param {Period[]} periods
 * @returns {Span[]}
 */
function listSpans(subject, periods) {
  const spans = periods.flatMap((period, index) => {
    const next = periods[index + 1];
    return [{ ...period, subject, isGap: false }, ...(next ? [{ from: period.to, to: next.from, subject, isGap: true }] : [])];
  });
  return spans.reverse();
}

/** @type {{ title: string, cell: (span: Span) => import("../../core/html.js").Children }[]} */
const SPAN_COLUMNS = [
  { title: "Namespaces", cell: ({ subject }) => subject },
  { title: "State", cell: ({ isGap }) => html`<${Badge} dot tone=${isGap ? "warn" : "good"}>${isGap ? "Gap" : "Restorable"}<//>` },
  { title: "From", cell: ({ from }) => dateTime(from) },
  { title: "Until", cell: ({ to }) => dateTime(to) },
  { title: "Length", cell: ({ from, to }) => duration(Date.parse(to) - Date.parse(from)) },
];
