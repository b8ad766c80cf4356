// The instances that are absent or have left recently, with when and why.
import { shorten, time } from "../../core/format.js";
import { html } from "../../core/html.js";
import { linkTo } from "../../core/route.js";
import { Ago, Badge } from "../../parts/figures.js";
import { Card, Table } from "../../parts/layout.js";
import { Bounded } from "../../parts/lists.js";
import { Mask } from "../../parts/secret.js";
import { RECENT_HOURS } from "./registry.js";

/** @typedef {import("./model.js").Departure} Departure */

const DEPARTURES_SHOWN = 10;
const MESSAGE_SHOWN = 240;

/** @param {Departure} departure */
export function explainDeparture({ reason, by, message = "" }) {
  if (!reason) return "It may have left earlier: the history does not record when or why";
  const [, tag, rest] = /^(lost-contact|check-failed): (.*)$/s.exec(message) ?? [];
  const withDetail = (/** @type {string} */ text, detail = message) => (detail ? `${text}: ${shorten(detail, MESSAGE_SHOWN)}` : text);
  if (reason === "maintenance") return withDetail(by ? `In maintenance, started by ${by}` : "In maintenance");
  if (reason === "maintenance-ended") return by ? `Its maintenance was ended by ${by}` : "Its maintenance has ended";
  if (reason === "check-failed") return withDetail("It failed its check");
  if (tag === "check-failed") return withDetail("It failed its check", rest);
  if (reason === "expired") return "It lost contact: its lease expired";
  if (reason === "lease_revoked") return tag ? withDetail("It lost contact", rest) : withDetail("It deregistered");
  return withDetail(by ? `It was deregistered by ${by}` : "It was deregistered");
}

/** @param {{ services: import("./model.js").Service[], completeSince?: string }} props */
export function Departures({ services, completeSince }) {
  const departures = services.flatMap((service) => service.departures).sort((a, b) => b.revision - a.revision);
  const isCut = completeSince !== undefined && Date.now() - Date.parse(completeSince) < RECENT_HOURS * 3_600_000;
  if (departures.length === 0 && !isCut) return null;
  const present = new Set(services.flatMap(({ instances }) => instances.map(({ key }) => key)));
  /** @type {{ title: string, cell: (departure: Departure) => import("../../core/html.js").Children }[]} */
  const columns = [
    {
      title: "Instance",
      cell: ({ key, service, name }) => html`<span class="row">
        <a href=${linkTo("services", service)}>${service}/${name}</a>${present.has(key) && html`<${Badge} tone="good">Rejoined<//>`}
      </span>`,
    },
    { title: "Address", cell: ({ address, secret }) => (secret ? html`<${Mask} />` : address && html`<code>${shorten(address)}</code>`) },
    { title: "Since", cell: ({ at }) => at && html`<${Ago} at=${at} />` },
    { title: "Reason", cell: explainDeparture },
  ];
  const about = isCut
    ? `Since ${time(completeSince)}. There were too many changes to look further back.`
    : `In the last ${RECENT_HOURS} hours, as far as the history goes back.`;
  return html`<${Card} flush class="departures" icon="log-out" title="Absent or left recently" about=${about}>
    ${departures.length === 0 ? html`<p class="none dim">No instance has left since then.</p>` : html`
      <${Bounded} rows=${departures} step=${DEPARTURES_SHOWN} noun="departures">${(/** @type {Departure[]} */ shown) =>
        html`<${Table} label="Absent or left recently" columns=${columns} rows=${shown} rowKey=${(/** @type {Departure} */ { key }) => key} />`}<//>
    `}
  <//>`;
}
