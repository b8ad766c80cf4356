// All services: the totals, and a row for each with its health.
import { useState } from "../../vendor/hooks.js";
import { tenureCommand } from "../../core/commands.js";
import { count, plural, shorten } from "../../core/format.js";
import { html } from "../../core/html.js";
import { linkTo } from "../../core/route.js";
import { SearchField } from "../../parts/controls.js";
import { Command } from "../../parts/copy.js";
import { Empty } from "../../parts/feedback.js";
import { Ago, Stat } from "../../parts/figures.js";
import { Card, Table } from "../../parts/layout.js";
import { Pairs, formatPairs } from "../../parts/leases.js";
import { Bounded } from "../../parts/lists.js";
import { Mask } from "../../parts/secret.js";
import { Departures } from "./departures.js";
import { HEALTH, HealthBar, ServiceHealth } from "./health.js";
import { matchesService } from "./search.js";

/** @typedef {import("./model.js").Service} Service */

const SERVICES_SHOWN = 50;

/** @type {{ title: string, cell: (service: Service) => import("../../core/html.js").Children }[]} */
const COLUMNS = [
  { title: "Service", cell: ({ name }) => html`<a class="name" href=${linkTo("services", name)}>${name}</a>` },
  { title: "Health", cell: (service) => html`<${ServiceHealth} service=${service} />` },
  {
    title: "Instances",
    cell: (service) => html`<span class="instances"><span class="numeric">${count(service.instances.length)}</span><${HealthBar} service=${service} /></span>`,
  },
  { title: "Address", cell: (service) => html`<${Addresses} service=${service} />` },
  { title: "Metadata", cell: ({ instances }) => html`<${Pairs} pairs=${summarizeMetadata(instances)} limit=${2} />` },
  { title: "Last change", cell: (service) => html`<${LastChange} service=${service} />` },
];

/** @param {{ catalog: import("./use-services.js").Catalog }} props */
export function ServiceList({ catalog: { services, completeSince } }) {
  const [search, setSearch] = useState("");
  if (services.length === 0) {
    return html`<${Card}><${Empty} icon="boxes" title="No service is registered">
      <p>Start a server like this. It is listed here for as long as it runs and passes its check.</p>
      <${Command} text=${tenureCommand("register web/1 http://10.0.0.7:8080 --check http://10.0.0.7:8080/health -- ./server")} />
    <//><//>`;
  }
  const found = services.filter((service) => matchesService(service, search));
  return html`
    <${Totals} services=${services} />
    <${Card} flush class="services" icon="boxes" title="All services"
      actions=${html`<${SearchField} label="Search services" value=${search} onChange=${setSearch} />`}>
      ${found.length === 0 ? html`<p class="none dim">No name, address, node or metadata contains “${search}”.</p>` : html`
        <${Bounded} rows=${found} step=${SERVICES_SHOWN} noun="services">${(/** @type {Service[]} */ shown) =>
          html`<${Table} label="Services" columns=${COLUMNS} rows=${shown} rowKey=${(/** @type {Service} */ { name }) => name} />`}<//>
      `}
    <//>
    <${Departures} services=${found} completeSince=${completeSince} />
  `;
}

/** @param {{ services: Service[] }} props */
function Totals({ services }) {
  const total = (/** @type {import("./model.js").Health} */ health) => count(services.reduce((sum, { counts }) => sum + counts[health], 0));
  const down = services.filter(({ instances }) => instances.length === 0).length;
  const instances = services.reduce((sum, service) => sum + service.instances.length, 0);
  return html`<div class="stats">
    <${Stat} icon="boxes" label="Services" value=${count(services.length)}>
      ${plural(instances, "instance")}${down > 0 && html`, <span class="down">${plural(down, "service")} with none</span>`}
    <//>
    <${Stat} icon="heart-pulse" label="Healthy" value=${total("healthy")}>${HEALTH.healthy.meaning}<//>
    <${Stat} icon="hourglass" label="Overdue" value=${total("overdue")}>${HEALTH.overdue.meaning}<//>
    <${Stat} icon="info" label="Unchecked" value=${total("unchecked")}>${HEALTH.unchecked.meaning}<//>
  </div>`;
}

/** Returns `name=value` where the instances agree, and else the number of values. @param {import("./model.js").Instance[]} instances */
function summarizeMetadata(instances) {
  const pairs = new Set(instances.flatMap(({ meta }) => formatPairs(meta)));
  return [...Map.groupBy(pairs, (pair) => pair.split("=")[0])].map(([name, all]) => (all.length > 1 ? `${name}: ${all.length} values` : all[0]));
}

/** @param {{ service: Service }} props */
function Addresses({ service }) {
  const [first, ...others] = service.instances.flatMap(({ address }) => address ?? []);
  if (!first && service.instances.some(({ secret }) => secret)) return html`<${Mask} />`;
  return first && html`<code>${shorten(first, 40)}</code>${others.length > 0 && html` <span class="dim small numeric">+${count(others.length)}</span>`}`;
}

/** The latest arrival or departure. @param {{ service: Service }} props */
function LastChange({ service: { instances, departures } }) {
  const joined = instances.flatMap(({ since }) => (since?.isExact ? since.at : [])).sort().at(-1) ?? "";
  const left = departures[0]?.at ?? "";
  if (!joined && !left) return null;
  return html`<span class="dim numeric">${left > joined ? "Left" : "Joined"} <${Ago} at=${left > joined ? left : joined} /></span>`;
}
