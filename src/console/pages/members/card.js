// One member: its addresses, its figures and its alarms.
import { clusterCommand, shellQuote } from "../../core/commands.js";
import { duration, size } from "../../core/format.js";
import { html } from "../../core/html.js";
import { Button } from "../../parts/controls.js";
import { Command, CopyButton } from "../../parts/copy.js";
import { Notice } from "../../parts/feedback.js";
import { Meter } from "../../parts/figures.js";
import { Card, Facts } from "../../parts/layout.js";
import { StateBadge, describeLag } from "./cluster.js";
import { explainAlarm, isUp } from "./health.js";

/** @typedef {import("./health.js").Member} Member */

/** @param {{ member: Member, report?: import("./health.js").Report, groupIds: number[], onMakeLeader?: () => void }} props */
export function MemberCard({ member, report, groupIds, onMakeLeader }) {
  const { name, role, state, db_bytes } = member;
  // The report is loaded separately, and may be from before the member went away.
  const { status, memory_bytes } = (isUp(member) && report) || {};
  const canLead = onMakeLeader && role === "voter" && state === "follower";
  const actions = canLead && html`<${Button} kind="quiet" icon="crown" label=${`Make leader: ${name}`} onClick=${onMakeLeader}>Make leader<//>`;
  return html`<${Card} class="member" icon="server" title=${html`<span>${name}</span> <${StateBadge} member=${member} />`} actions=${actions}>
    <${Absence} member=${member} problem=${report?.problem} />
    ${status?.alarms.map((alarm) => html`<${Notice} key=${alarm} tone="bad" title=${`Alarm: ${alarm}`}><p>${explainAlarm(alarm)}</p><//>`)}
    <dl class="addresses">
      <${Address} label="Clients" url=${member.client_url} name=${name} />
      <${Address} label="Peers" url=${member.peer_url} name=${name} />
    </dl>
    <${Facts} items=${{
      Role: role === "voter" ? "Voter" : "Learner",
      Groups: groupIds.length > 0 && groupIds.join(", "),
      Version: member.version ?? "Unknown",
      Uptime: status && duration(status.uptime_ms),
      Lag: describeLag(member),
      "Last contact": describeContact(member),
      Memory: memory_bytes !== undefined && size(memory_bytes),
      Files: db_bytes !== null && size(db_bytes),
      Alarms: status && (status.alarms.length || "None"),
    }} />
    ${status && html`<${Room} status=${status} />`}
  <//>`;
}

/** @param {Member} member */
function describeContact({ state, last_contact_ms }) {
  if (state === "leader") return undefined;
  return last_contact_ms === null ? "Unknown" : `${duration(last_contact_ms)} ago`;
}

/** Says why figures are missing. @param {{ member: Member, problem?: string }} props */
function Absence({ member, problem }) {
  if (isUp(member)) return problem && html`<${Notice} title="Some metrics are missing"><p>${problem}</p><//>`;
  if (member.role === "voter" || member.client_url) return html`<${Notice} tone="bad" title=${`${member.name} is not responding`}>${problem && html`<p>${problem}</p>`}<//>`;
  return html`<${Notice} tone="warn" title=${`${member.name} has not joined yet`}>
    <p>Run its join command on its host. If you no longer want it, remove it:</p>
    <${Command} text=${clusterCommand(`member remove ${shellQuote(member.name)}`)} />
  <//>`;
}

/** @param {{ label: string, url: string, name: string }} props */
const Address = ({ label, url, name }) => html`<div>
  <dt class="dim small">${label}</dt>
  <dd>${url ? html`<code>${url}</code><${CopyButton} text=${url} label=${`Copy the address of ${name} for ${label.toLowerCase()}`} />` : "Unknown"}</dd>
</div>`;

/** @param {{ status: import("./health.js").Status }} props */
function Room({ status: { name, db_bytes_in_use: used, quota_bytes: quota, disk_free_bytes: free, disk_total_bytes: total } }) {
  return html`<div class="room small">
    <div>
      <p><span class="dim">Data</span> <span>${size(used)} of ${size(quota)} quota</span></p>
      <${Meter} isLimit value=${used} max=${quota} label=${`Quota used on ${name}`} />
    </div>
    <div>
      <p><span class="dim">Disk</span> <span>${free === undefined || !total ? "Unknown" : `${size(free)} free of ${size(total)}`}</span></p>
      ${free !== undefined && !!total && html`<${Meter} isLimit value=${total - free} max=${total} label=${`Disk used on ${name}`} />`}
    </div>
  </div>`;
}
