// Metrics: the last hour of every member, as charts or as tables.
import { useState } from "../../vendor/hooks.js";
import { duration } from "../../core/format.js";
import { html } from "../../core/html.js";
import { goTo } from "../../core/route.js";
import { Chart } from "../../parts/chart.js";
import { Checkbox, SegmentedControl } from "../../parts/controls.js";
import { CopyAsCurl } from "../../parts/copy.js";
import { Empty, Loaded, Notice } from "../../parts/feedback.js";
import { PageHeader } from "../../parts/layout.js";
import { GROUPS } from "./charts.js";
import { useHistory } from "./history.js";
import { newestTime, toLines } from "./samples.js";

/** @typedef {import("./samples.js").History} History */

const HOUR_MS = 3_600_000;
const SPANS = [{ value: "5m", title: "5 min", ms: 300_000 }, { value: "15m", title: "15 min", ms: 900_000 }, { value: "1h", title: "1 h", ms: HOUR_MS }];
/** Members whose clocks agree can still be a sample or two apart. */
const CLOCK_OFFSET_MAX_MS = 15_000;

/** @param {{ rest: string }} props `rest` is the time span. */
export default function Metrics({ rest }) {
  const state = useHistory(HOUR_MS);
  const [showsTables, setShowsTables] = useState(false);
  const span = SPANS.find(({ value }) => value === rest) ?? SPANS[1];
  return html`
    <${PageHeader} title="Metrics" about="Metrics of each member for the last hour, sampled every 5 seconds.">
      <${Checkbox} checked=${showsTables} onChange=${setShowsTables}>Show as tables<//>
      <${SegmentedControl} label="Time span" options=${SPANS} value=${span.value} onChange=${(/** @type {string} */ value) => goTo("metrics", value)} />
      <${CopyAsCurl} path="/v1/cluster/metrics" />
    <//>
    <${Loaded} state=${state}>${(/** @type {History} */ history) => html`
      <${Gaps} history=${history} />
      <${Groups} history=${history} spanMs=${span.ms} View=${showsTables ? Summary : Chart} />
    `}<//>
  `;
}

/** Says why a member's line is missing or shifted. @param {{ history: History }} props */
function Gaps({ history: { members, endMs } }) {
  return members.map((member) => {
    const { name, problem, samples } = member;
    if (problem) return html`<${Notice} key=${name} tone="warn" title=${`No current metrics from ${name}`}><p>${problem}</p><//>`;
    const offset = newestTime(member) - endMs;
    return samples.length > 0 && Math.abs(offset) > CLOCK_OFFSET_MAX_MS && html`<${Notice} key=${name} tone="warn" title=${`The clock of ${name} may be wrong`}>
      <p>Its newest sample is ${duration(Math.abs(offset))} ${offset > 0 ? "ahead of" : "behind"} the others. If this continues, check its clock.</p>
    <//>`;
  });
}

/** @param {{ history: History, spanMs: number, View: typeof Chart }} props */
function Groups({ history, spanMs, View }) {
  if (history.endMs === 0) {
    return html`<div class="card"><${Empty} icon="chart-line" title="No samples yet">The first ones come within a few seconds.<//></div>`;
  }
  return Object.entries(GROUPS).map(([group, kinds]) => html`<section key=${group} class="group">
    <h2>${group}</h2>
    <div class="charts">${kinds.map(({ measure, ...kind }) => html`<${View} key=${kind.title} ...${kind} ...${toLines(history, measure, spanMs)} />`)}</div>
  </section>`);
}

/** A chart in numbers. @param {import("../../parts/chart.js").ChartProps} props */
function Summary({ title, about, unit, lines }) {
  const rows = lines.map(({ name, values }) => {
    const known = values.filter((value) => value !== null);
    const spread = known.length > 0 ? [known.reduce((sum, value) => sum + value) / known.length, Math.max(...known)] : [null, null];
    const cells = [values.at(-1) ?? null, ...spread].map((value) => html`<td class="number">${value === null ? "–" : unit.format(value)}</td>`);
    return html`<tr key=${name}><th scope="row">${name}</th>${cells}</tr>`;
  });
  return html`<figure class="card chart">
    <figcaption><strong>${title}</strong><span class="dim small">${about}</span></figcaption>
    <table class="summary" aria-label=${title}>
      <thead><tr>${["Member", "Now", "Average", "Peak"].map((column) => html`<th scope="col">${column}</th>`)}</tr></thead>
      <tbody>${rows}</tbody>
    </table>
  </figure>`;
}
