// The audit log: the newest lines of all members, as far as they still have them in memory.
import { useState } from "../../vendor/hooks.js";
import { get } from "../../core/api.js";
import { count, plural, shorten, time } from "../../core/format.js";
import { useLoaded } from "../../core/hooks.js";
import { html } from "../../core/html.js";
import { Button, Dialog, Field, SearchField } from "../../parts/controls.js";
import { Command, CopyAsCurl, CopyButton } from "../../parts/copy.js";
import { Empty, Loaded, Notice } from "../../parts/feedback.js";
import { Badge } from "../../parts/figures.js";
import { Card, PageHeader, Table } from "../../parts/layout.js";
import { Bounded } from "../../parts/lists.js";
import { useReports } from "../members/cluster.js";
import { describeOperation } from "./sentences.js";

/**
 * @typedef {{ time: string, member: string, user?: string, by: string, address?: string, operation: string, namespace?: string, message?: string,
 *   on?: Record<string, unknown>[], result: "done" | "refused" | "failed" | "unknown", request_id?: string,
 *   claim?: Record<string, unknown>, compared?: Record<string, unknown>[], dry_run?: boolean, replayed?: boolean, changed?: boolean, follow_up?: boolean,
 *   secrets?: Record<string, unknown>[], refusal?: { reason: string }, token_name?: string,
 *   changes?: { token_name?: string, user?: string }[] }} Line
 * @typedef {{ members: { name: string, enabled?: boolean, problem?: string }[], items: Line[] }} Audit
 */

const QUERY = { limit: 1000 };
const ROWS_STEP = 50;
/** The details of a line have the whole message. */
const MESSAGE_CHARS_MAX = 200;
const TONES = /** @type {const} */ ({ done: "good", refused: "bad", failed: "warn", unknown: "warn" });
const RESULTS = [{ value: "", title: "All results" }, ...Object.keys(TONES).map((value) => ({ value, title: `Only ${value}` }))];

/** Names the source of a line that has no user. @param {string} by */
const describeCaller = (by) => (by === "lease" ? "lease expiry" : by === "nobody" ? "anonymous" : by);

export default function AuditPage() {
  const state = useLoaded((signal) => get("/v1/audit", QUERY, signal), [], { every: 3000 });
  return html`
    <${PageHeader} title="Audit log" about="Changes, reads of secrets, refused requests and logins on all members.">
      <${CopyAsCurl} path="/v1/audit" options=${{ query: QUERY }} />
    <//>
    <${Loaded} state=${state}>${(/** @type {Audit} */ audit) => html`<${Log} audit=${audit} />`}<//>
  `;
}

/** @param {{ audit: Audit }} props */
function Log({ audit: { members, items } }) {
  const [search, setSearch] = useState("");
  const [result, setResult] = useState("");
  const [opened, setOpened] = useState(/** @type {Line | null} */ (null));
  if (members.every(({ enabled }) => enabled === false)) {
    return html`<${Card}><${Empty} icon="scroll-text" title="The audit log is off">
      <p>Start every member with an audit log file to see the newest entries here.</p>
      <${Command} text="tenure serve --audit-log audit.log" />
    <//><//>`;
  }
  const gaps = members.filter(({ enabled }) => !enabled);
  const wanted = search.trim().toLowerCase();
  const isWanted = (/** @type {Line} */ line) => `${describeOperation(line)} ${describeCaller(line.by)} ${JSON.stringify(line)}`.toLowerCase().includes(wanted);
  const matches = items.filter((line) => (!result || line.result === result) && isWanted(line));
  const columns = [
    ...COLUMNS,
    { title: "", cell: (/** @type {Line} */ line) => html`<${Button} kind="quiet" onClick=${() => setOpened(line)}>Details<//>` },
  ];
  return html`
    ${gaps.length > 0 && html`<${Notice} tone="warn" title="Entries from some members are missing">
      ${gaps.map(({ name, problem }) => html`<p>${problem ?? `The audit log is off on ${name}.`}</p>`)}
    <//>`}
    <${Restarts} items=${items} />
    <div class="row">
      <${SearchField} label="Search users, operations and keys" value=${search} onChange=${setSearch} />
      <${Field} label="Result" hideLabel options=${RESULTS} value=${result} onChange=${setResult} />
    </div>
    <${Card} flush>
      ${items.length === 0 && html`<${Empty} icon="scroll-text" title="No recent entries"><p>The next change or login appears here.</p><//>`}
      ${items.length > 0 && matches.length === 0 && html`<${Empty} icon="search" title="No entries match"><p>Older entries are in the members' files.</p><//>`}
      ${matches.length > 0 && html`<${Bounded} rows=${matches} step=${ROWS_STEP} noun="entries">${(/** @type {Line[]} */ shown) =>
        html`<${Table} label="Audit log" rows=${shown} rowKey=${keyOf} columns=${columns} />`}<//>`}
    <//>
    <p class="dim small">
      ${matches.length < items.length ? `${count(matches.length)} of the` : "The"} newest ${plural(items.length, "entry", "entries")}. The members' files have the whole log.
    </p>
    ${opened && html`<${Dialog} title=${`${describeOperation(opened)} at ${time(opened.time)}`} wide onClose=${() => setOpened(null)}>
      <div class="row"><${CopyButton} text=${JSON.stringify(opened)}>Copy as JSON<//></div>
      <pre>${JSON.stringify(opened, null, 2)}</pre>
    <//>`}
  `;
}

/** A member forgets its lines when it stops. This names those that have started within the time that the page covers. @param {{ items: Line[] }} props */
function Restarts({ items }) {
  const { data: reports = [] } = useReports();
  const coveredSince = items.length < QUERY.limit ? 0 : Date.parse(items[items.length - 1].time);
  const starts = reports.flatMap(({ name, status }) => (status ? { name, at: Date.parse(status.time) - status.uptime_ms } : []));
  const shown = starts.filter(({ at }) => at > coveredSince).sort((a, b) => b.at - a.at);
  if (starts.length > 0 && shown.length === 0) return null;
  return html`<p class="dim" role="note">
    Entries from before a member last started are only in its file.
    ${shown.length > 0 && ` ${shown.map(({ name, at }) => `${name} started at ${time(at)}`).join(", ")}.`}
  </p>`;
}

/** Expired leases have no request id. @param {Line} line */
const keyOf = (line) => `${line.member} ${line.time} ${line.request_id || JSON.stringify(line.on)}`;

/** @param {Line} line */
function describeTargets({ on: touched = [], claim, compared = [], secrets = [], namespace, message, refusal, operation, changes = [] }) {
  const tokens = changes.flatMap(({ token_name, user }) => (token_name && operation.startsWith("token") ? { token: `${token_name} of ${user}` } : []));
  // A claim's key and lease say less than its name.
  const on = claim ? [claim] : tokens.length > 0 ? tokens : [...touched, ...compared];
  const listsSecrets = secrets.length > 0 && JSON.stringify(secrets) !== JSON.stringify(on);
  const [[kind, name] = []] = Object.entries(on[0] ?? {});
  return html`
    ${namespace && html`<${Badge} icon="layers">${namespace}<//> `}
    ${kind && html`${kind !== "key" && html`<span class="dim">${kind} </span>`}<code>${String(name)}</code>`}
    ${on.length > 1 && html` <span class="dim numeric">and ${count(on.length - 1)} more</span>`}
    ${listsSecrets && html`<p class="small">
      Secret: <code>${String(Object.values(secrets[0])[0])}</code>${secrets.length > 1 && ` and ${count(secrets.length - 1)} more`}
    </p>`}
    ${message && html`<p class="small">“${shorten(message, MESSAGE_CHARS_MAX)}”</p>`}
    ${refusal && html`<p class="dim small">${refusal.reason}</p>`}
  `;
}

/** @type {{ title: string, cell: (line: Line) => import("../../core/html.js").Children }[]} */
const COLUMNS = [
  { title: "Time", cell: (line) => html`<time datetime=${line.time}>${time(line.time)}</time>` },
  {
    title: "User",
    cell: ({ user, by, token_name }) => html`
      ${user ?? html`<span class="dim">${describeCaller(by)}</span>`}${token_name && html`<p class="dim small">with the token ${token_name}</p>`}
    `,
  },
  { title: "Operation", cell: describeOperation },
  { title: "Target", cell: describeTargets },
  { title: "Result", cell: ({ result }) => html`<span class="numeric"><${Badge} tone=${TONES[result]} dot>${result}<//></span>` },
  { title: "From", cell: ({ address, member }) => html`<span class="dim numeric">${address ? `${address} → ${member}` : member}</span>` },
];
