// One service: its instances, and those that have left.
import { useState } from "../../vendor/hooks.js";
import { shellQuote, tenureCommand } from "../../core/commands.js";
import { shorten } from "../../core/format.js";
import { html } from "../../core/html.js";
import { keyLink } from "../../core/key-links.js";
import { SearchField } from "../../parts/controls.js";
import { Command } from "../../parts/copy.js";
import { Empty, Notice } from "../../parts/feedback.js";
import { Ago } from "../../parts/figures.js";
import { Card, Table } from "../../parts/layout.js";
import { Elapsed, LeaseLeft, Pairs, formatPairs } from "../../parts/leases.js";
import { Bounded } from "../../parts/lists.js";
import { Mask } from "../../parts/secret.js";
import { Departures, explainDeparture } from "./departures.js";
import { InstanceHealth, ServiceHealth } from "./health.js";
import { matchesInstance } from "./search.js";

/** @typedef {import("./model.js").Instance} Instance */

const INSTANCES_SHOWN = 50;

/** @type {{ title: string, cell: (instance: Instance) => import("../../core/html.js").Children }[]} */
const COLUMNS = [
  { title: "Instance", cell: ({ key, service, name }) => html`<a class="name" href=${keyLink(key)} title="Open its key">${service}/${name}</a>` },
  { title: "Health", cell: ({ health }) => html`<${InstanceHealth} health=${health} />` },
  {
    title: "Address",
    cell: ({ address, flaw, secret }) => html`
      ${secret ? html`<${Mask} />` : address ? html`<code>${shorten(address)}</code>` : html`<span class="dim">None</span>`}
      ${flaw && html`<p class="small flaw"><code>tenure discover</code> skips this instance: ${flaw}.</p>`}
    `,
  },
  { title: "Node", cell: ({ node }) => node && shorten(node) },
  { title: "Metadata", cell: ({ meta }) => html`<${Pairs} pairs=${formatPairs(meta)} />` },
  { title: "Registered for", cell: ({ since }) => html`<${Elapsed} since=${since} />` },
  {
    title: "Lease left",
    cell: ({ ttlMs, remainingMs }) => (ttlMs ? html`<${LeaseLeft} remainingMs=${remainingMs} ttlMs=${ttlMs} />` : html`<span class="dim">No lease</span>`),
  },
];

/** @param {{ name: string, catalog: import("./use-services.js").Catalog }} props */
export function ServiceDetail({ name, catalog: { services, completeSince } }) {
  const service = services.find((service) => service.name === name);
  const last = service?.instances.length === 0 && service.departures[0];
  return html`
    ${last && html`<${Notice} tone="bad" title=${`${name} has no instances`}>
      <p>The last one, ${last.name}, left ${last.at && html`<${Ago} at=${last.at} />`}. ${explainDeparture(last)}.</p>
    <//>`}
    ${service?.instances.length
      ? html`<${Instances} service=${service} />`
      : html`<${Card}><${Empty} icon="boxes" title=${`No instance of ${name} is registered`}>
          <p>Start one like this. It is listed here for as long as it runs.</p>
          <${Command} text=${tenureCommand(`register ${shellQuote(`${name}/1`)} http://10.0.0.7:8080 -- ./server`)} />
        <//><//>`}
    <${Departures} services=${services} completeSince=${completeSince} />
    ${service && html`<${Card} icon="terminal" title="Use this service">
      <div class="grid">
        <div class="usage"><p class="dim">Watch instances join and leave</p><${Command} text=${tenureCommand(`discover ${shellQuote(name)} --watch`)} /></div>
        <div class="usage"><p class="dim">Print one address per line</p><${Command} text=${tenureCommand(`discover ${shellQuote(name)} -o value`)} /></div>
      </div>
    <//>`}
  `;
}

/** @param {{ service: import("./model.js").Service }} props */
function Instances({ service }) {
  const [search, setSearch] = useState("");
  const found = service.instances.filter((instance) => instance.health === search.trim().toLowerCase() || matchesInstance(instance, search));
  return html`<${Card} flush class="instance-list" icon="server" title=${html`Instances <${ServiceHealth} service=${service} />`}
    actions=${html`<${SearchField} label="Search instances" value=${search} onChange=${setSearch} />`}>
    ${found.length === 0 ? html`<p class="none dim">No name, address, node or metadata contains “${search}”.</p>` : html`
      <${Bounded} rows=${found} step=${INSTANCES_SHOWN} noun="instances">${(/** @type {Instance[]} */ shown) =>
        html`<${Table} label="Instances" columns=${COLUMNS} rows=${shown} rowKey=${(/** @type {Instance} */ { key }) => key} />`}<//>
    `}
    <p class="card-note small">
      An instance stays while it renews its lease. With <code>tenure register --check</code>, it also leaves as soon as its check fails.
    </p>
  <//>`;
}
