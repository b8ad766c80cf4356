// The cards of the Overview. Each leads to the page that has the details.
import { get } from "../../core/api.js";
import { tenureCommand } from "../../core/commands.js";
import { nameOf } from "../../core/entries.js";
import { plural } from "../../core/format.js";
import { useLoaded } from "../../core/hooks.js";
import { html } from "../../core/html.js";
import { keyLink } from "../../core/key-links.js";
import { hasAction, isRoot, readableParts } from "../../core/rights.js";
import { linkTo } from "../../core/route.js";
import { Command } from "../../parts/copy.js";
import { Empty, Loaded } from "../../parts/feedback.js";
import { Ago, Badge } from "../../parts/figures.js";
import { Card } from "../../parts/layout.js";
import { StateBadge, describeLag } from "../members/cluster.js";
import { Findings, useDoctor } from "../members/doctor.js";

/** @typedef {import("../../core/entries.js").Named & { type: string, revision: number, version?: number, at?: string, by?: string }} Change */

const CHANGES_MAX = 8;
const FINDINGS_MAX = 2;
const PARTS_MAX = 4;

/** @param {string} page @param {string} text */
const more = (page, text) => html`<a href=${linkTo(page)}>${text}</a>`;

export function FirstStep() {
  return isRoot() && html`<div class="card"><${Empty} icon="key-round" title="Store your first key">
    <p>Create one under ${more("keys", "Keys")}, or run this and watch it appear below:</p>
    <${Command} text=${tenureCommand("put app/greeting hello")} />
  <//></div>`;
}

/** @param {{ members: import("../members/health.js").Member[] }} props */
export const Members = ({ members }) => html`<${Card} flush title="Members" icon="server" actions=${more("members", members.length > 1 || !hasAction("operate") ? "Details" : "Details and adding members")}>
  <ul class="plain rows">
    ${members.map((member) => html`<li key=${member.id}>
      <strong>${member.name}</strong>
      <code class="dim grow truncate">${member.client_url.replace(/^\w+:\/\//, "")}</code>
      <span class="dim small wide-only">${describeLag(member)}</span>
      <span class="last"><${StateBadge} member=${member} /></span>
    </li>`)}
  </ul>
<//>`;

/** @param {{ members: import("../members/health.js").Member[] }} props */
export function Advice({ members }) {
  const state = useDoctor(members);
  const { at, findings = [] } = state.data ?? {};
  const actions = html`${at && html`<span class="dim small"><${Ago} at=${at} /></span>`}
    ${findings.length > FINDINGS_MAX && more("members", `All ${plural(findings.length, "finding")}`)}`;
  return html`<${Card} flush title="Diagnostics" icon="stethoscope" actions=${actions}>
    <${Loaded} state=${state}>${() => findings.length > 0
      ? html`<${Findings} findings=${findings.slice(0, FINDINGS_MAX)} />`
      : html`<p class="card-body dim">No problems found.</p>`}<//>
  <//>`;
}

export function RecentChanges() {
  const { prefixes, keys } = readableParts("");
  const readable = [...prefixes.map((prefix) => ({ prefix })), ...keys.map((key) => ({ key }))];
  const parts = readable.slice(0, PARTS_MAX);
  // A watch would send every change of a busy cluster, only for a few to be shown.
  const state = useLoaded(async (signal) => {
    const pages = await Promise.all(parts.map((part) => get("/v1/log", { ...part, limit: CHANGES_MAX, keys_only: true }, signal)));
    return pages.flatMap(({ items }) => items).sort((a, b) => b.revision - a.revision).slice(0, CHANGES_MAX);
  }, [JSON.stringify(parts)], { every: 2000 });
  const about = readable.length > PARTS_MAX && `Only in ${parts.flatMap(Object.values).join(", ")}`;
  const nothing = parts.length > 0 ? "The history holds no changes yet." : "To see changes, you need permission to read a key or a prefix.";
  return html`<${Card} flush title="Recent changes" icon="activity" about=${about} actions=${more("live", "Follow live")}>
    <${Loaded} state=${state}>${(/** @type {Change[]} */ changes) => changes.length > 0
      ? html`<ul class="plain rows">${changes.map((change) => html`<${ChangeRow} key=${`${change.revision} ${nameOf(change)}`} change=${change} />`)}</ul>`
      : html`<p class="card-body dim">${nothing}</p>`}<//>
  <//>`;
}

/** @param {{ change: Change }} props */
function ChangeRow({ change }) {
  const [tone, verb] = change.type === "delete" ? ["bad", "Deleted"] : change.version === 1 ? ["good", "Created"] : [undefined, "Changed"];
  return html`<li>
    <span class="verb"><${Badge} tone=${tone}>${verb}<//></span>
    <a class="mono grow truncate" title=${nameOf(change)} href=${keyLink(nameOf(change))}>${nameOf(change)}</a>
    <span class="dim small wide-only">${change.by}</span>
    <span class="dim small">${change.at && html`<${Ago} at=${change.at} />`}</span>
  </li>`;
}
