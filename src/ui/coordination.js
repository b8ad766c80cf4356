// Who holds what, who waits for it, and for how long.
import { useState } from "./vendor/hooks.js";
import { ask, deleteNamed, get } from "./api.js";
import { duration } from "./format.js";
import { html } from "./html.js";
import { Action, Countdown, Curl, Empty, Problem, useLoaded } from "./parts.js";

/** @typedef {{ name: string, state: string, token: number, lease: string, permits?: number, remaining_ms?: number, value?: string }} Claim */
/** @typedef {{ name: string, holder?: Claim, leader?: Claim, holders?: Claim[], waiters?: Claim[], candidates?: Claim[],
 *   limit?: number, used?: number }} Held */

const KINDS = [
  { path: "locks", title: "Locks", gives: "Break" },
  { path: "semaphores", title: "Semaphores", gives: "Break" },
  { path: "elections", title: "Elections", gives: "" },
];

export const Coordination = () => html`
  ${KINDS.map((kind) => html`<${Claims} key=${kind.path} kind=${kind} />`)}
  <${Leases} />
`;

/** @param {{ kind: typeof KINDS[number] }} props */
function Claims({ kind }) {
  const path = `/v1/${kind.path}`;
  const { data, error, again } = useLoaded((signal) => get(path, {}, signal), [], 2000);
  return html`<section>
    <header class="row"><h2>${kind.title}</h2><${Curl} path=${path} /></header>
    <${Problem} error=${error} />
    ${data && data.items.length === 0 && html`<${Empty}>Nobody holds any<//>`}
    <div class="cards">
      ${data?.items.map((/** @type {Held} */ held) => html`<${One} key=${held.name} kind=${kind} held=${held} again=${again} />`)}
    </div>
  </section>`;
}

/** @param {{ kind: typeof KINDS[number], held: Held, again: () => void }} props */
function One({ kind, held, again }) {
  const one = held.holder ?? held.leader;
  const holders = held.holders ?? (one ? [one] : []);
  const waiters = held.waiters ?? held.candidates ?? [];
  const root = `/v1/${kind.path}`;
  const end = async () => {
    if (kind.gives) await deleteNamed(root, held.name);
    else await Promise.all(holders.map(({ lease }) => deleteNamed(root, held.name, `/claims/${lease}`)));
    again();
  };
  return html`<article class="card">
    <header><h3>${held.name}</h3>${held.limit && html`<span class="badge">${held.used} of ${held.limit}</span>`}</header>
    ${holders.length === 0 && html`<p class="dim">Free</p>`}
    ${holders.map((claim) => html`<${Holder} key=${claim.lease} claim=${claim} />`)}
    ${waiters.length > 0 && html`<h4>Waiting, in order</h4><ol>${waiters.map((claim) => html`<li key=${claim.lease}>${claim.value ?? `lease ${claim.lease}`}</li>`)}</ol>`}
    ${holders.length > 0 && html`<${Action} act=${end} sure="Yes, take it away">${kind.gives || "End its term"}<//>`}
  </article>`;
}

/** @param {{ claim: Claim }} props */
const Holder = ({ claim }) => html`<p>
  ${claim.value && html`<strong>${claim.value}</strong> `}token ${claim.token}
  ${claim.remaining_ms !== undefined && html` <${Countdown} ms=${claim.remaining_ms} />`}<br />
  <span class="dim">lease ${claim.lease}</span>
</p>`;

/** @typedef {{ id: string, name?: string, ttl_ms: number, remaining_ms?: number, keys?: number }} Lease */

function Leases() {
  const [implicit, setImplicit] = useState(false);
  const query = { implicit };
  const { data, error, again } = useLoaded((signal) => get("/v1/leases", query, signal), [implicit], 3000);
  return html`<section>
    <header class="row">
      <h2>Leases</h2>
      <label><input type="checkbox" checked=${implicit} onChange=${() => setImplicit(!implicit)} /> also those of keys with a TTL and of claims</label>
      <${Curl} path="/v1/leases" options=${{ query }} />
    </header>
    <${Problem} error=${error} />
    ${data && data.items.length === 0 && html`<${Empty}>There are none<//>`}
    ${data && data.items.length > 0 && html`<table>
      <thead><tr><th>Lease</th><th>Name</th><th>TTL</th><th>Left</th><th></th></tr></thead>
      <tbody>${data.items.map((/** @type {Lease} */ lease) => html`<tr key=${lease.id}>
        <td>${lease.id}</td><td>${lease.name ?? ""}</td><td>${duration(lease.ttl_ms)}</td>
        <td>${lease.remaining_ms !== undefined && html`<${Countdown} ms=${lease.remaining_ms} />`}</td>
        <td><${Action} act=${async () => (await ask("DELETE", `/v1/leases/${lease.id}`), again())} sure="Yes, with its keys">End<//></td>
      </tr>`)}</tbody>
    </table>`}
    ${data?.more && html`<p class="dim">There are more than these.</p>`}
  </section>`;
}
