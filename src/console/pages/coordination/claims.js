// The card of one kind of claims: a row for each holder and each waiter.
import { useEffect, useMemo, useRef, useState } from "../../vendor/hooks.js";
import { announce, toast } from "../../core/announce.js";
import { tenureCommand } from "../../core/commands.js";
import { nameAddress } from "../../core/entries.js";
import { count, shorten } from "../../core/format.js";
import { useLoaded } from "../../core/hooks.js";
import { html } from "../../core/html.js";
import { LeaseTimes } from "../../core/lease-times.js";
import { canTakeClaims, canWriteFolder, isRoot } from "../../core/rights.js";
import { identity } from "../../core/session.js";
import { useStore } from "../../core/store.js";
import { Button, FormDialog } from "../../parts/controls.js";
import { Command, CopyAsCurl } from "../../parts/copy.js";
import { Loaded } from "../../parts/feedback.js";
import { Badge } from "../../parts/figures.js";
import { Card, Table } from "../../parts/layout.js";
import { Elapsed, LeaseLeft, Pairs, formatPairs } from "../../parts/leases.js";
import { Bounded, ShowMore } from "../../parts/lists.js";
import { baseKey, visibleScopes } from "./kinds.js";
import { NAMES_MAX, claimsOf, endClaim, loadQueues, mayBeOwnClaim, releaseClaim, removeSemaphore } from "./queues.js";

/**
 * @typedef {import("./kinds.js").Kind} Kind
 * @typedef {import("./kinds.js").Claim} Claim
 * @typedef {import("./kinds.js").Queue} Queue
 * @typedef {{ queue: Queue, claim?: Claim, isFirst?: boolean, place?: number, isShowMore?: boolean, isRelease?: boolean }} Row
 *   `place` is a waiter's place in line. With `isRelease`, the user ends the claim as its owner.
 */

const EVERY_MS = 2000;
const NAMES_SHOWN = 20;
const CLAIMS_SHOWN = 6;
const CLAIMS_STEP = 100;
const BREAK_ACTIONS = ["lock", "write"];

/** @param {Claim} claim */
const nameHolder = ({ owner, lease }) => owner ?? `lease ${lease}`;

/** Whether a rule for claims gives the user one of these actions on a name. @param {string[]} actions @param {Kind} kind @param {string} name */
function hasClaimRule(actions, kind, name) {
  const patterns = (identity.value?.rules ?? []).flatMap((rule) => (rule.actions.some((action) => actions.includes(action)) && rule[kind.path]) || []);
  return patterns.some((pattern) => (pattern.endsWith("*") ? name.startsWith(pattern.slice(0, -1)) : name === pattern));
}

/** Whether the user may end the claims of others. @param {Kind} kind @param {string} name */
const canBreak = (kind, name) => hasClaimRule(BREAK_ACTIONS, kind, name) || canWriteFolder(`${baseKey(kind, name)}/`);

/** Whether the user may end their own claims. @param {Kind} kind @param {string} name */
const canRelease = (kind, name) => hasClaimRule(["take"], kind, name) || canTakeClaims(`${baseKey(kind, name)}/`);

/** @param {{ kind: Kind, search: string }} props */
export function Claims({ kind, search }) {
  const rules = useStore(identity)?.rules ?? [];
  const scopes = visibleScopes(kind, isRoot() ? [] : rules);
  const state = useQueues(kind, scopes, search);
  useLeaderAnnouncements(kind.path === "elections" ? state.data?.queues : undefined);
  const [ending, setEnding] = useState(/** @type {Row | null} */ (null));
  const root = `/v1/${kind.path}`;
  const curl = scopes[0].isPrefix ? { path: root, query: { prefix: scopes[0].name || undefined } } : nameAddress(root, scopes[0].name);
  const patterns = scopes.map(({ name, isPrefix }) => name + (isPrefix ? "*" : "")).join(", ");
  return html`<${Card} flush class="claims" icon=${kind.icon} about=${patterns !== "*" && `Your permissions cover ${patterns}`}
    title=${html`${kind.title}${state.data && html` <span class="count">${count(state.data.queues.length)}${state.data.more && "+"}</span>`}`}
    actions=${html`<${CopyAsCurl} path=${curl.path} options=${{ query: curl.query }} />`}>
    <${Loaded} state=${state}>${(/** @type {NonNullable<typeof state.data>} */ { queues, more }) => html`
      <${Queues} kind=${kind} queues=${queues} search=${search} onEnd=${setEnding} />
      ${more && html`<p class="card-note">There are more than ${count(NAMES_MAX)}. To find another one, search for the beginning of its name.</p>`}
    `}<//>
    ${ending && html`<${EndDialog} kind=${kind} row=${ending} onDone=${state.reload} onClose=${() => setEnding(null)} />`}
  <//>`;
}

/** @param {Kind} kind @param {import("./kinds.js").Scope[]} scopes @param {string} search */
function useQueues(kind, scopes, search) {
  const memory = useMemo(() => ({ cache: new Map(), leaseTimes: new LeaseTimes() }), []);
  const latestSearch = useRef(search);
  latestSearch.current = search;
  // A rule for all keys does not reach below `_tenure/`, so only root is sure to be allowed this watch.
  const options = { every: EVERY_MS, watch: isRoot() ? baseKey(kind, "") : undefined };
  const load = (/** @type {AbortSignal} */ signal) => loadQueues(kind, { scopes, search: latestSearch.current, ...memory }, signal);
  const state = useLoaded(load, [JSON.stringify(scopes)], options);
  useEffect(() => void (state.data?.more && state.reload()), [search]);
  return state;
}

/** Tells screen readers of a new leader. Locks change hands too often for that. @param {Queue[] | undefined} elections */
function useLeaderAnnouncements(elections) {
  const known = useRef(/** @type {Map<string, number | undefined>} */ (new Map()));
  useEffect(() => {
    const changed = elections?.find(({ name, holders: [leader] }) => leader && known.current.has(name) && known.current.get(name) !== leader.token);
    if (changed) announce(`${nameHolder(changed.holders[0])} is now the leader of ${changed.name}.`);
    known.current = new Map(elections?.map(({ name, holders }) => [name, holders[0]?.token]));
  }, [elections]);
}

/** @param {Queue} queue @param {string} search */
function matches(queue, search) {
  const texts = [queue.name, ...claimsOf(queue).flatMap((claim) => [claim.owner, claim.value, claim.lease, ...formatPairs(claim.metadata)])];
  return texts.some((text) => text?.toLowerCase().includes(search.toLowerCase()));
}

/** @param {Queue} queue @param {number} limit @returns {Row[]} */
function listRows(queue, limit) {
  const claims = claimsOf(queue);
  if (claims.length === 0) return [{ queue, isFirst: true }];
  const rows = claims.slice(0, limit).map((claim, at) => ({ queue, claim, isFirst: at === 0, place: at + 1 - queue.holders.length }));
  return claims.length > limit ? [...rows, { queue, isShowMore: true }] : rows;
}

/** @param {{ kind: Kind, queues: Queue[], search: string, onEnd: (row: Row) => void }} props */
function Queues({ kind, queues, search, onEnd }) {
  const [limits, setLimits] = useState(/** @type {Map<string, number>} */ (new Map()));
  const limitOf = (/** @type {Queue} */ { name }) => limits.get(name) ?? CLAIMS_SHOWN;
  const found = search ? queues.filter((queue) => matches(queue, search)) : queues;
  if (queues.length === 0) {
    return html`<div class="row none"><p class="dim">No ${kind.noun} is in use. ${kind.about}</p><${Command} text=${tenureCommand(kind.example)} /></div>`;
  }
  if (found.length === 0) return html`<p class="none dim">No ${kind.noun} matches “${search}”.</p>`;
  const showMore = (/** @type {Queue} */ queue) => setLimits(new Map(limits).set(queue.name, limitOf(queue) + CLAIMS_STEP));
  /** @type {{ title: string, cell: (row: Row) => import("../../core/html.js").Children }[]} */
  const columns = [
    { title: "Name", cell: (row) => html`<${Name} ...${row} />` },
    { title: "State", cell: (row) => !row.isShowMore && html`<${State} kind=${kind} ...${row} />` },
    {
      title: "Owner",
      cell: ({ queue, claim, isShowMore }) => isShowMore
        ? html`<${ShowMore} shown=${limitOf(queue)} total=${claimsOf(queue).length} noun="claims" onMore=${() => showMore(queue)} />`
        : claim && html`<${Who} claim=${claim} />`,
    },
    { title: "Token", cell: ({ claim }) => claim && html`<span class="mono dim">${claim.token}</span>` },
    { title: "Duration", cell: ({ claim }) => claim && html`<${Elapsed} since=${claim.since} />` },
    { title: "Lease left", cell: ({ claim }) => claim && claim.ttl_ms > 0 && html`<${LeaseLeft} remainingMs=${claim.remaining_ms} ttlMs=${claim.ttl_ms} />` },
    { title: "", cell: (row) => !row.isShowMore && row.claim?.state !== "waiting" && html`<${EndButton} kind=${kind} row=${row} onEnd=${onEnd} />` },
  ];
  const rowKey = (/** @type {Row} */ { queue, claim }) => `${claim?.token} ${claim?.lease} ${queue.name}`;
  return html`<${Bounded} rows=${found} step=${NAMES_SHOWN} noun=${kind.path}>${(/** @type {Queue[]} */ shown) =>
    html`<${Table} label=${kind.title} columns=${columns} rowKey=${rowKey} rows=${shown.flatMap((queue) => listRows(queue, limitOf(queue)))} />`}<//>`;
}

/** @param {Row} props */
function Name({ queue: { name, used, limit }, isFirst }) {
  if (!isFirst) return html`<span class="visually-hidden continued">${name}</span>`;
  return html`<strong>${name}</strong>${limit !== undefined && html` <span class="dim small numeric">${used} of ${limit} in use</span>`}`;
}

/** @param {Row & { kind: Kind }} props */
function State({ kind, claim, place }) {
  if (!claim) return html`<${Badge}>Free<//>`;
  if (claim.state === "waiting") return html`<${Badge} icon="hourglass">Waiting (#${place})<//>`;
  return html`<${Badge} tone="accent" icon=${kind.path === "elections" ? "crown" : "lock"}>${kind.holds}<//>`;
}

/** @param {{ claim: Claim }} props */
function Who({ claim }) {
  const { owner, lease, permits = 1, value, value_base64, metadata } = claim;
  const text = value ?? (value_base64 && `base64:${value_base64}`);
  return html`<div class="row">
    <span class=${owner ? "owner" : "mono"} title=${`Lease ${lease}`}>${nameHolder(claim)}</span>
    ${permits > 1 && html`<span class="dim">${permits} permits</span>`}
    ${text && text !== owner && html`<code class="dim" title=${text}>${shorten(text)}</code>`}
    <${Pairs} pairs=${formatPairs(metadata)} />
  </div>`;
}

/** @param {{ kind: Kind, row: Row, onEnd: (row: Row) => void }} props */
function EndButton({ kind, row, onEnd }) {
  if (!canBreak(kind, row.queue.name)) {
    return row.claim && canRelease(kind, row.queue.name) && html`<${ReleaseButton} kind=${kind} claim=${row.claim} onClick=${() => onEnd({ ...row, isRelease: true })} />`;
  }
  const label = row.claim ? `${kind.end}: ${row.queue.name}, held by ${nameHolder(row.claim)}` : `Remove ${row.queue.name}`;
  return html`<${Button} kind="quiet" label=${label} onClick=${() => onEnd(row)}>${row.claim ? kind.end : "Remove"}<//>`;
}

/** @param {{ kind: Kind, claim: Claim, onClick: () => void }} props */
function ReleaseButton({ kind, claim, onClick }) {
  const { data: isOffered } = useLoaded((signal) => mayBeOwnClaim(kind, claim, signal), [claim.name, claim.token]);
  const label = `${kind.release}: ${claim.name}, held by ${nameHolder(claim)}`;
  return isOffered && html`<${Button} kind="quiet" label=${label} onClick=${onClick}>${kind.release}<//>`;
}

/**
 * `row` is what the user saw when they pressed the button.
 * @param {{ kind: Kind, row: Row, onDone: () => void, onClose: () => void }} props
 */
function EndDialog({ kind, row: { queue, claim, isRelease }, onDone, onClose }) {
  const end = async () => {
    await (claim ? (isRelease ? releaseClaim : endClaim)(kind, claim) : removeSemaphore(kind, queue)).finally(onDone);
    toast(claim ? `Ended the claim of ${nameHolder(claim)} on the ${kind.noun} ${queue.name}.` : `Removed the semaphore ${queue.name}.`);
  };
  if (!claim) {
    return html`<${FormDialog} kind="danger" title=${`Remove the semaphore ${queue.name}?`} submit="Remove" onSubmit=${end} onClose=${onClose}>
      <p>It has no holders. Its limit of ${queue.limit} is deleted, and the next program that uses it sets a new one.</p>
    <//>`;
  }
  const [next] = queue.waiters;
  const verb = isRelease ? kind.release : kind.end;
  const action = kind.path === "elections" ? (isRelease ? "Resign from" : "Remove the leader of") : verb;
  return html`<${FormDialog} kind="danger" title=${`${action} the ${kind.noun} ${queue.name}?`} submit=${verb} onSubmit=${end} onClose=${onClose}>
    <p>
      <strong>${nameHolder(claim)}</strong> loses its claim with the token ${claim.token}.${" "}
      ${next ? html`Next in line is <strong>${nameHolder(next)}</strong>.` : "No one is waiting."}
    </p>
    <p class="dim">The program keeps running until it notices. Until then, only its fenced writes are refused.</p>
  <//>`;
}
