// Members: each member in detail, the groups, the doctor's advice, and who has led.
import { useState } from "../../vendor/hooks.js";
import { toast } from "../../core/announce.js";
import { isRefusal } from "../../core/api.js";
import { plural, time } from "../../core/format.js";
import { html } from "../../core/html.js";
import { hasAction, isClusterUser } from "../../core/rights.js";
import { identity } from "../../core/session.js";
import { Button, useAction } from "../../parts/controls.js";
import { CopyAsCurl } from "../../parts/copy.js";
import { Empty, Loaded, Notice, Problem } from "../../parts/feedback.js";
import { Ago } from "../../parts/figures.js";
import { Card, PageHeader } from "../../parts/layout.js";
import { Autopilot } from "./autopilot.js";
import { MemberCard } from "./card.js";
import { LEADERS_MAX, leaders, useCluster, useGroups, useReports } from "./cluster.js";
import { AddMemberDialog, MakeLeaderDialog } from "./dialogs.js";
import { Findings, examine, isOnCall, useDoctor } from "./doctor.js";
import { Groups } from "./group-table.js";
import { listHeldGroups } from "./groups.js";
import { judgeCluster } from "./health.js";

export default function Members() {
  const cluster = useCluster();
  const reports = useReports();
  const { data: groups = [], error: groupsError } = useGroups();
  const [isAdding, setAdding] = useState(false);
  const [nextLeader, setNextLeader] = useState(/** @type {import("./health.js").Member | null} */ (null));
  const canAdd = isClusterUser() && hasAction("operate");
  const reportOf = (/** @type {string} */ name) => (reports.error || !cluster.isCurrent ? undefined : reports.data?.find((report) => report.name === name));
  return html`
    <${PageHeader} title="Members" about="The servers of this cluster and their health.">
      <${CopyAsCurl} path=${isClusterUser() ? "/v1/cluster/status" : "/v1/cluster"} />
      ${canAdd && html`<${Button} kind="primary" icon="plus" onClick=${() => setAdding(true)}>Add a member<//>`}
    <//>
    <${Loaded} state=${cluster}>${(/** @type {import("./health.js").Cluster} */ data) => html`
      ${cluster.isCurrent && html`<${Health} verdicts=${judgeCluster(data, groups)} />`}
      ${!cluster.error && groups.length > 0 && html`<${Problem} error=${groupsError} />`}
      ${(!cluster.error || isRefusal(reports.error)) && html`<${Problem} error=${reports.error} />`}
      <div class="grid">
        ${data.members.map((member) => html`<${MemberCard} key=${member.id} member=${member} report=${reportOf(member.name)}
          groupIds=${listHeldGroups(groups, member.name)} onMakeLeader=${isOnCall() ? () => setNextLeader(member) : undefined} />`)}
      </div>
      <${Autopilot} />
      ${groups.length > 0 && html`<${Groups} groups=${groups} />`}
      <div class="columns">${isOnCall() ? html`<${Advice} members=${data.members} />` : html`<${MissingRights} />`}<${Leaders} /></div>
      ${isOnCall() && !canAdd && html`<p class="dim">To add a member, you need the role operator or root.</p>`}
    `}<//>
    ${isAdding && html`<${AddMemberDialog} onChange=${cluster.reload} onClose=${() => setAdding(false)} />`}
    ${nextLeader && html`<${MakeLeaderDialog} member=${nextLeader} onChange=${cluster.reload} onClose=${() => setNextLeader(null)} />`}
  `;
}

/** @param {{ verdicts: import("./health.js").Verdict[] }} props */
const Health = ({ verdicts: [worst, ...others] }) =>
  html`<${Notice} tone=${worst.tone} title=${worst.sentence}>
    ${worst.detail && html`<p>${worst.detail}</p>`}
    ${others.map(({ sentence, detail }) => html`<p>${sentence}. ${detail}</p>`)}
  <//>`;

const MissingRights = () => !identity.value?.isUnconfirmed && html`<${Notice} title="You do not have permission to see more">
  ${!isClusterUser() && html`<p>Uptime, disk, memory and alarms of all members are shown only to users of the namespace default.</p>`}
  <p>To run diagnostics or transfer leadership, you need the cluster's role on-call, operator or root. To add a member, you need operator or root.</p>
<//>`;

/** @param {{ members: import("./health.js").Member[] }} props */
function Advice({ members }) {
  const state = useDoctor(members);
  const { run, isBusy } = useAction();
  const checkAgain = () => run(async () => {
    const { findings } = await examine(members, 0).finally(state.reload);
    toast(findings.length > 0 ? `Check finished with ${plural(findings.length, "finding")}.` : "No problems found.");
  });
  const { data } = state;
  const skipped = data?.members.filter(({ examined }) => !examined).map(({ name }) => name) ?? [];
  const about = data && html`Checked by <code>tenure doctor</code> <${Ago} at=${data.at} />.${skipped.length > 0 && ` It could not check ${skipped.join(", ")}.`}`;
  const actions = html`<${Button} icon="refresh-cw" aria-busy=${isBusy} aria-disabled=${isBusy} onClick=${checkAgain}>Check again<//>`;
  return html`<${Card} flush title="Diagnostics" icon="stethoscope" about=${about} actions=${actions}>
    <${Loaded} state=${state}>${(/** @type {import("./doctor.js").Examination} */ { findings }) => findings.length > 0
      ? html`<${Findings} findings=${findings} />`
      : html`<${Empty} icon="circle-check" title="No problems found">The checks cover quorum, disks, clocks, certificates, backups and settings.<//>`}<//>
  <//>`;
}

const Leaders = () => html`<${Card} title="Leader changes" icon="vote" about="Recorded while this tab shows Overview or Members.">
  <ol class="plain leaders" aria-label="Leader changes">
    ${leaders.map(({ at, term, leader }) => html`<li>
      <span class="grow">${leader ? html`<strong>${leader}</strong> is the leader` : "No leader"} in term ${term}</span> <time class="dim small">${time(at)}</time>
    </li>`)}
  </ol>
  ${leaders.length === 1 && html`<p class="dim small">No change since then.</p>`}
  ${leaders.length === LEADERS_MAX && html`<p class="dim small">Only the last ${LEADERS_MAX} are kept.</p>`}
<//>`;
