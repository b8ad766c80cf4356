// How the cluster is, at a glance: what somebody looks at first at night.
import { useEffect, useState } from "./vendor/hooks.js";
import { ask, get } from "./api.js";
import { count, duration, size, time } from "./format.js";
import { html } from "./html.js";
import { Action, Bar, Curl, Empty, Problem, useLoaded } from "./parts.js";

/** @typedef {{ id: string, name: string, role: string, state: string, client_url: string, version?: string,
 *   applied_index?: number, lag_entries?: number, last_contact_ms?: number, db_bytes?: number }} Member */

const ALARMS = /** @type {Record<string, string>} */ ({
  "storage-full": "There is no room: what makes the store grow is refused. Delete, compact, or raise the quota.",
  corrupt: "This member's state differs from the majority's. It takes a peer's state by itself.",
  "slow-disk": "The log's disk does not answer. Another member leads meanwhile.",
  "snapshot-failed": "A snapshot could not be written; the log grows until one can. /readyz?verbose says why.",
  certificate: "A certificate ends soon, or a newer one could not be read.",
  "split-restore": "One restore has made two clusters, and both take writes. Run tenure doctor.",
  "namespace-stopped": "Something in a namespace was found broken. It is only read until a backup is restored there.",
  "backup-behind": "The backup is behind, or its key needs attention. /readyz?verbose says why.",
});

/** @param {{ members: Member[], quorum: number, leader: string | null }} cluster */
export function quorumSentence({ members, quorum, leader }) {
  const voters = members.filter(({ role }) => role === "voter");
  const up = voters.filter(({ state }) => state !== "unreachable").length;
  const shown = `${up} of ${voters.length} voter${voters.length === 1 ? "" : "s"} up`;
  if (up < quorum) return `${shown}: no quorum, writes are refused`;
  if (!leader) return `${shown}: a leader is being elected`;
  if (up === quorum) return `${shown}: serving, the next loss stops it`;
  return `${shown}: serving, tolerates ${up - quorum} more loss${up - quorum === 1 ? "" : "es"}`;
}

export function Overview() {
  const load = async (/** @type {AbortSignal} */ signal) => {
    const [cluster, status] = await Promise.all([get("/v1/cluster", {}, signal), get("/v1/status", {}, signal)]);
    return { cluster, status };
  };
  const { data, error, again } = useLoaded(load, [], 2000);
  const [terms, setTerms] = useState(/** @type {{ at: string, term: number, leader: string | null }[]} */ ([]));
  const { term, leader } = data?.cluster ?? {};
  useEffect(() => {
    if (term === undefined) return;
    setTerms((known) => [{ at: new Date().toISOString(), term, leader }, ...known].slice(0, 20));
  }, [term, leader]);
  if (!data) return html`<${Problem} error=${error} /><${Empty}>${error ? "" : "Loading…"}<//>`;
  const { cluster, status } = data;
  cluster.members.sort((/** @type {Member} */ a, /** @type {Member} */ b) => a.name.localeCompare(b.name, "en", { numeric: true }));
  const furthest = Math.max(...cluster.members.map((/** @type {Member} */ member) => member.applied_index ?? 0));
  const isWell = cluster.members.every((/** @type {Member} */ { state }) => state !== "unreachable") && cluster.leader && status.alarms.length === 0 && !error;
  return html`
    <${Problem} error=${error} />
    <section class=${`banner ${isWell ? "good" : "bad"}`} aria-live="polite">
      <h2>${quorumSentence(cluster)}</h2>
      <p>Leader ${cluster.leader ?? "none"}, term ${cluster.term}, revision ${count(cluster.revision)}</p>
      ${status.alarms.map((/** @type {string} */ alarm) => html`<p class="alarm"><strong>${alarm}</strong> ${ALARMS[alarm] ?? ""}</p>`)}
    </section>
    <dl class="figures">
      <div><dt>Keys</dt><dd>${count(status.keys)}</dd></div>
      <div><dt>Leases</dt><dd>${count(status.leases)}</dd></div>
      <div><dt>Watchers</dt><dd>${count(status.watchers)}</dd></div>
      <div>
        <dt>Data</dt>
        <dd>${size(status.db_bytes_in_use)} <small>of ${size(status.quota_bytes)}</small></dd>
        <${Bar} value=${status.db_bytes_in_use} most=${status.quota_bytes} isRoom label="share of the quota" />
      </div>
      <div><dt>Up</dt><dd>${duration(status.uptime_ms)} <small>${status.name}</small></dd></div>
    </dl>
    <h2>Members</h2>
    <div class="cards">
      ${cluster.members.map((/** @type {Member} */ member) => html`<${Card} key=${member.id} member=${member} furthest=${furthest} again=${again} />`)}
    </div>
    <div class="row">
      <${Curl} path="/v1/cluster" />
      <a href="#/members">Add a member</a>
    </div>
    <h2>Leaders since this page was opened</h2>
    <ol class="plain">
      ${terms.map(({ at, term, leader }) => html`<li><time>${time(at)}</time> term ${term}: ${leader ?? "nobody"}</li>`)}
    </ol>
  `;
}

/** @param {{ member: Member, furthest: number, again: () => void }} props */
function Card({ member, furthest, again }) {
  const lead = async () => {
    await ask("POST", "/v1/cluster/leader", { query: { to: member.name } });
    again();
  };
  const isUp = member.state !== "unreachable";
  const lag = furthest - (member.applied_index ?? 0);
  return html`<article class=${isUp ? "card" : "card down"}>
    <header>
      <h3>${member.name}</h3>
      <span class=${`badge ${member.state === "leader" ? "accent" : isUp ? "" : "bad"}`}>${member.state}</span>
    </header>
    <p class="dim">${member.role}, ${member.version ? `version ${member.version}` : "version unknown"}<br />${member.client_url}</p>
    <${Bar} value=${furthest - lag} most=${furthest} label=${`${count(lag)} entries behind`} />
    <p>${lag === 0 ? "Up to date" : `${count(lag)} entries behind`}${member.db_bytes ? `, ${size(member.db_bytes)} on disk` : ""}</p>
    ${member.role === "voter" && member.state !== "leader" && isUp && html`<${Action} act=${lead} sure="Yes, hand over">Make leader<//>`}
  </article>`;
}

/** How a member is added: by a command on its host. */
export function Members() {
  const [join, setJoin] = useState("");
  const [name, setName] = useState("");
  const options = { query: { name } };
  const add = async () => setJoin((await ask("POST", "/v1/cluster/members", options)).join);
  return html`
    <h2>Add a member</h2>
    <p>It joins as a learner by the command that you get here, once and within a day, and votes when it has caught up.</p>
    <form class="row" onSubmit=${(/** @type {Event} */ event) => event.preventDefault()}>
      <label>Its name <input value=${name} onInput=${(/** @type {any} */ event) => setName(event.target.value)} /></label>
      <${Action} submits kind="primary" act=${add} disabled=${name === ""}>Get the command<//>
      <${Curl} method="POST" path="/v1/cluster/members" options=${options} />
    </form>
    ${join && html`<pre>${join}</pre>`}
  `;
}
