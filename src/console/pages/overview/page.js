// Overview: whether the cluster is well, how busy it is, and what needs attention. It is the first view, so it stays small.
import { get } from "../../core/api.js";
import { count, size } from "../../core/format.js";
import { useLoaded } from "../../core/hooks.js";
import { html } from "../../core/html.js";
import { isClusterUser } from "../../core/rights.js";
import { identity } from "../../core/session.js";
import { Chart } from "../../parts/chart.js";
import { CopyAsCurl } from "../../parts/copy.js";
import { Loaded } from "../../parts/feedback.js";
import { Meter, Stat } from "../../parts/figures.js";
import { Icon } from "../../parts/icon.js";
import { PageHeader } from "../../parts/layout.js";
import { useCluster, useGroups, useReports } from "../members/cluster.js";
import { isOnCall } from "../members/doctor.js";
import { explainAlarm, judgeCluster, listAlarms } from "../members/health.js";
import { UNITS, useHistory } from "../metrics/history.js";
import { rateOf, toLines } from "../metrics/samples.js";
import { Advice, FirstStep, Members, RecentChanges } from "./cards.js";

/** @typedef {import("../members/health.js").Status} Status */

const SPAN_MS = 300_000;
const HEADLINES = { good: "Healthy", warn: "Degraded", bad: "Unavailable" };

export default function Overview() {
  const status = useLoaded((signal) => get("/v1/status", {}, signal), [], { every: 2000 });
  const cluster = useCluster();
  const reports = useReports();
  const groups = useGroups();
  const me = identity.value;
  const statuses = (!reports.error && reports.data?.map((report) => report.status)) || [];
  const isCurrent = cluster.isCurrent && !cluster.error && !status.error && !(groups.error && groups.data?.length);
  return html`
    <${PageHeader} title="Overview" about=${`Cluster health, and usage of ${me?.namespace ? `the namespace ${me.namespace}` : "your namespace"}.`}>
      <${CopyAsCurl} path="/v1/cluster" />
    <//>
    <${Loaded} state=${{ ...status, error: status.error ?? cluster.error }}>${(/** @type {Status} */ own) => html`
      <${Banner} cluster=${(groups.data || groups.error) && cluster.data} groups=${groups.data} alarms=${listAlarms([own, ...statuses])} isCurrent=${isCurrent} />
      ${own.keys === 0 && !me?.isUnconfirmed && html`<${FirstStep} />`}
      <${Figures} status=${own} />
      ${isClusterUser() && html`<${Charts} nowMs=${Date.parse(own.time)} />`}
      <div class="pair">
        <div class="stack">
          ${cluster.data && html`<${Members} members=${cluster.data.members} />`}
          ${isOnCall() && (cluster.data || cluster.error) && html`<${Advice} members=${cluster.data?.members ?? []} />`}
        </div>
        ${!me?.isUnconfirmed && html`<${RecentChanges} />`}
      </div>
    `}<//>
  `;
}

/**
 * @param {{ cluster?: import("../members/health.js").Cluster, groups?: import("../members/health.js").Group[],
 *   alarms: ReturnType<typeof listAlarms>, isCurrent: boolean }} props
 */
function Banner({ cluster, groups, alarms, isCurrent }) {
  const [worst, ...others] = cluster ? judgeCluster(cluster, groups) : [];
  const tone = !worst || !isCurrent ? "unknown" : alarms.length > 0 ? "bad" : worst.tone;
  const headline = !isCurrent ? "Last known" : alarms.length > 0 && worst?.tone !== "bad" ? "Needs attention" : worst && HEADLINES[worst.tone];
  return html`<section class=${`card banner ${tone}`} aria-label="State of the cluster" aria-live="polite">
    <span class="banner-icon"><${Icon} name=${tone === "good" ? "circle-check" : tone === "unknown" ? "hourglass" : "triangle-exclamation-point"} /></span>
    <div class="grow">
      <h2>${worst ? `${headline}: ${worst.sentence}` : "Checking the cluster…"}</h2>
      ${worst?.detail && html`<p>${worst.detail}</p>`}
      ${others.map(({ sentence, detail }) => html`<p>${sentence}. ${detail}</p>`)}
      ${cluster && html`<p class="dim">
        Cluster ${cluster.name} · ${groups?.length ? "group 0: " : ""}${cluster.leader ? `${cluster.leader} is the leader` : "no leader"} in term ${cluster.term}${alarms.length === 0 && " · no alarms reported"}
      </p>`}
      ${alarms.map(({ alarm, names }) => html`<p key=${alarm}><strong>Alarm ${alarm} on ${names.join(", ")}.</strong> ${explainAlarm(alarm)}</p>`)}
    </div>
  </section>`;
}

/** @param {{ status: Status }} props */
const Figures = ({ status: { name, keys, revision, leases, watchers, db_bytes_in_use: used, quota_bytes: quota } }) => html`<div class="stats">
  <${Stat} icon="key-round" label="Keys" value=${count(keys)}>at revision ${count(revision)}<//>
  <${Stat} icon="timer" label="Leases" value=${count(leases)}>for locks, services and keys<//>
  <${Stat} icon="eye" label="Watchers" value=${count(watchers)}>connected to ${name}<//>
  <${Stat} icon="database" label="Data" value=${html`${size(used)} <small class="dim">of ${size(quota)}</small>`}>
    <${Meter} isLimit value=${used} max=${quota} label="Quota used" />
  <//>
</div>`;

/** @type {import("../metrics/samples.js").Measure} */
const slowerLatency = ({ read_p99_us: read, write_p99_us: write }) => (read === null ? write : Math.max(read, write ?? 0));

/** The Metrics page explains errors and gaps. @param {{ nowMs: number }} props */
function Charts({ nowMs }) {
  const { data, error } = useHistory(SPAN_MS, nowMs);
  if (!data) return !error && html`<div class="pair charts"><div class="card"></div><div class="card"></div></div>`;
  return html`<div class="pair charts">
    <${Chart} title="Requests" about="reads and writes" unit=${UNITS.rate} ...${toLines(data, rateOf("reads", "writes"), SPAN_MS)} />
    <${Chart} title="Latency" about="p99, reads or writes" unit=${UNITS.microseconds} ...${toLines(data, slowerLatency, SPAN_MS)} />
  </div>`;
}
