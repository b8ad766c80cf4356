// The card of the leases, and the dialogs that show a lease's keys and revoke it.
import { useEffect, useRef, useState } from "../../vendor/hooks.js";
import { toast } from "../../core/announce.js";
import { ask, get, rephrase } from "../../core/api.js";
import { tenureCommand } from "../../core/commands.js";
import { nameOf } from "../../core/entries.js";
import { count, plural } from "../../core/format.js";
import { useLoaded } from "../../core/hooks.js";
import { html } from "../../core/html.js";
import { keyLink } from "../../core/key-links.js";
import { readLease } from "../../core/lease-times.js";
import { isRoot } from "../../core/rights.js";
import { Button, Dialog, FormDialog } from "../../parts/controls.js";
import { Command, CopyAsCurl } from "../../parts/copy.js";
import { Loaded } from "../../parts/feedback.js";
import { Card, Table } from "../../parts/layout.js";
import { LeaseLeft, Pairs, formatPairs } from "../../parts/leases.js";
import { Bounded } from "../../parts/lists.js";

/** @typedef {import("../../core/lease-times.js").Lease} Lease */

const EVERY_MS = 2000;
const LEASES_MAX = 1000;
const LEASES_SHOWN = 20;
const KEYS_SHOWN = 50;
/** The member lists no more keys of one lease. */
const KEYS_MAX = 10_000;
const ENDED = "This lease has already ended, and its keys were deleted.";

/** @param {Lease} lease */
const nameLease = ({ id, name }) => name ?? id;

/** @param {string} search Finds names beyond the first `LEASES_MAX`. @param {AbortSignal} signal */
async function loadLeases(search, signal) {
  const list = async (/** @type {string | undefined} */ prefix = undefined) => {
    /** @type {{ items: Lease[], more: boolean, read_only?: string[] }} */
    const { items, more, read_only } = await get("/v1/leases", { prefix, limit: LEASES_MAX }, signal);
    return { items: items.map((lease) => ({ ...lease, isReadOnly: read_only?.includes(lease.id) })), more };
  };
  const { items, more } = await list();
  const found = more && search ? (await list(search)).items : [];
  const leases = [...new Map([...items, ...found].map((lease) => [lease.id, lease])).values()];
  return { leases: leases.sort((a, b) => Number(!a.name) - Number(!b.name) || nameLease(a).localeCompare(nameLease(b))), more };
}

/** @param {{ search: string }} props */
export function Leases({ search }) {
  const latestSearch = useRef(search);
  latestSearch.current = search;
  const state = useLoaded((signal) => loadLeases(latestSearch.current, signal), [], { every: EVERY_MS });
  useEffect(() => void (state.data?.more && state.reload()), [search]);
  const [dialog, setDialog] = useState(/** @type {{ lease: Lease, isRevoking?: boolean } | null} */ (null));
  const about = `${isRoot() ? "" : "You see your own leases and those whose keys you may read. "}Leases created for one claim or one key with a TTL are not listed.`;
  return html`<${Card} flush class="leases" icon="timer" about=${about} actions=${html`<${CopyAsCurl} path="/v1/leases" />`}
    title=${html`Leases${state.data && html` <span class="count">${count(state.data.leases.length)}${state.data.more && "+"}</span>`}`}>
    <${Loaded} state=${state}>${(/** @type {NonNullable<typeof state.data>} */ { leases, more }) => html`
      <${LeaseTable} leases=${leases} search=${search} onOpen=${setDialog} />
      ${more && html`<p class="card-note">There are more leases than these. To find another one, search for the beginning of its name.</p>`}
    `}<//>
    ${dialog && html`<${dialog.isRevoking ? RevokeDialog : KeysDialog} lease=${dialog.lease} onDone=${state.reload} onClose=${() => setDialog(null)} />`}
  <//>`;
}

/** @param {{ leases: Lease[], search: string, onOpen: (dialog: { lease: Lease, isRevoking?: boolean }) => void }} props */
function LeaseTable({ leases, search, onOpen }) {
  if (leases.length === 0) {
    return html`<div class="row none">
      <p class="dim">There are no leases. Keys attached to a lease are deleted when it expires.</p>
      <${Command} text=${tenureCommand("lease grant 60s --name worker-1")} />
    </div>`;
  }
  const found = leases.filter(({ id, name, metadata }) => [id, name, ...formatPairs(metadata)].join("\n").toLowerCase().includes(search.toLowerCase()));
  if (found.length === 0) return html`<p class="none dim">No lease matches “${search}”.</p>`;
  /** @type {{ title: string, cell: (lease: Lease) => import("../../core/html.js").Children }[]} */
  const columns = [
    { title: "Name", cell: ({ name }) => (name ? html`<strong>${name}</strong>` : html`<span class="dim">No name</span>`) },
    { title: "ID", cell: ({ id }) => html`<span class="mono dim">${id}</span>` },
    { title: "Metadata", cell: ({ metadata }) => html`<${Pairs} pairs=${formatPairs(metadata)} limit=${2} />` },
    { title: "Time left", cell: (lease) => html`<${LeaseLeft} remainingMs=${lease.remaining_ms} ttlMs=${lease.ttl_ms} />` },
    {
      title: "",
      cell: (lease) => html`
        <${Button} kind="quiet" label=${`Keys of ${nameLease(lease)}`} onClick=${() => onOpen({ lease })}>Keys<//>
        ${!lease.isReadOnly && html`<${Button} kind="quiet" label=${`Revoke ${nameLease(lease)}`} onClick=${() => onOpen({ lease, isRevoking: true })}>Revoke<//>`}
      `,
    },
  ];
  return html`<${Bounded} rows=${found} step=${LEASES_SHOWN} noun="leases">${(/** @type {Lease[]} */ shown) =>
    html`<${Table} label="Leases" columns=${columns} rows=${shown} rowKey=${(/** @type {Lease} */ { id }) => id} />`}<//>`;
}

/** @param {{ lease: Lease, onClose: () => void }} props */
function KeysDialog({ lease, onClose }) {
  const state = useLoaded((signal) => readLease(lease.id, { keys: true }, signal), [lease.id], { every: EVERY_MS });
  return html`<${Dialog} title=${`Lease ${nameLease(lease)}`} onClose=${onClose}>
    <${Pairs} pairs=${formatPairs(lease.metadata)} limit=${Infinity} />
    <${Loaded} state=${state}>${(/** @type {Lease | null} */ current) => html`<${AttachedKeys} lease=${current} />`}<//>
  <//>`;
}

/** @param {{ lease: Lease, onDone: () => void, onClose: () => void }} props */
function RevokeDialog({ lease, onDone, onClose }) {
  const state = useLoaded((signal) => readLease(lease.id, { keys: true }, signal), [lease.id]);
  const revoke = async () => {
    // A revoke takes no condition, so this check leaves a gap of one request.
    const shown = new Set(state.data?.keys?.map(nameOf));
    const current = await readLease(lease.id, { keys: true });
    if (current?.keys?.some((key) => !shown.has(nameOf(key)))) {
      state.reload();
      throw new Error("More keys were attached to this lease, so nothing was revoked. Check the list and try again.");
    }
    const { deleted } = await rephrase(ask("DELETE", `/v1/leases/${lease.id}`), { "lease-not-found": ENDED }).finally(onDone);
    toast(`Revoked the lease ${nameLease(lease)}, which deleted ${plural(deleted, "key")}.`);
  };
  const title = `Revoke the lease ${nameLease(lease)}?`;
  return html`<${FormDialog} kind="danger" title=${title} submit="Revoke" disabled=${!state.data} onSubmit=${revoke} onClose=${onClose}>
    <p>The lease <code>${lease.id}</code> ends immediately. Its keys are deleted, and its claims end.</p>
    <${Loaded} state=${state}>${(/** @type {Lease | null} */ current) => html`<${AttachedKeys} lease=${current} />`}<//>
  <//>`;
}

/** @param {{ lease: Lease | null }} props */
function AttachedKeys({ lease }) {
  if (!lease) return html`<p>${ENDED}</p>`;
  const names = (lease.keys ?? []).map(nameOf);
  return html`
    <p class="dim">It has ${names.length === KEYS_MAX && "at least "}${plural(names.length, "key")}${!isRoot() && " that you may read"}.</p>
    ${names.length > 0 && html`<${Bounded} rows=${names} step=${KEYS_SHOWN} noun="keys">${(/** @type {string[]} */ shown) => html`<ul class="plain keys">
      ${shown.map((name) => html`<li key=${name}><a class="mono" href=${keyLink(name)}>${name}</a></li>`)}
    </ul>`}<//>`}
  `;
}
