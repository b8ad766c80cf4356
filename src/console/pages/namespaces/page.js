// Namespaces: what each holds and may hold. Only the cluster's root sees all of them; others see their own.
import { useState } from "../../vendor/hooks.js";
import { toast } from "../../core/announce.js";
import { get } from "../../core/api.js";
import { clusterCommand } from "../../core/commands.js";
import { count, plural, size } from "../../core/format.js";
import { useLoaded } from "../../core/hooks.js";
import { html } from "../../core/html.js";
import { isClusterUser, isRoot } from "../../core/rights.js";
import { chooseNamespace, identity } from "../../core/session.js";
import { useStore } from "../../core/store.js";
import { Button, SearchField } from "../../parts/controls.js";
import { Command, CopyAsCurl } from "../../parts/copy.js";
import { Empty, Loaded, Notice } from "../../parts/feedback.js";
import { Badge, ColorBadge, Meter, Stat } from "../../parts/figures.js";
import { Card, PageHeader, Table } from "../../parts/layout.js";
import { Bounded } from "../../parts/lists.js";
import { useGroups } from "../members/cluster.js";
import { DeleteNamespace, EditNamespace, MoveNamespace } from "./dialogs.js";

/** @typedef {import("./limits.js").Namespace} Namespace @typedef {import("../../core/html.js").Children} Children */
/** @typedef {(namespace: Namespace) => Children} Cell */

const ABOUT = "Each namespace is a separate store with its own keys, users and limits.";
const EVERY_MS = 2000;
const ROWS_STEP = 100;

export default function Namespaces() {
  const current = useStore(identity)?.namespace ?? "default";
  return isRoot() && isClusterUser() ? html`<${AllNamespaces} current=${current} />` : html`<${OwnNamespace} current=${current} />`;
}

/** @param {{ current: string }} props */
function AllNamespaces({ current }) {
  /** @type {import("../../core/hooks.js").Loaded<Namespace[]>} */
  const state = useLoaded(async (signal) => (await get("/v1/namespaces", {}, signal)).namespaces, [], { every: EVERY_MS });
  const groups = useGroups().data ?? [];
  const [dialog, setDialog] = useState(/** @type {{ Content: Function, shown?: Namespace } | undefined} */ (undefined));
  const onDone = (/** @type {string} */ message) => {
    toast(message);
    state.reload();
  };
  const actions = (/** @type {Namespace} */ shown) => html`
    ${shown.name !== current && html`<${Button} label=${`Switch to ${shown.name}`}
      onClick=${() => chooseNamespace(shown.name === "default" ? "" : shown.name)}>Switch<//>`}
    ${shown.name === "default" ? html`<span class="no-actions"></span>` : html`
      <${Button} kind="quiet" icon="pencil" label=${`Edit ${shown.name}`} onClick=${() => setDialog({ Content: EditNamespace, shown })} />
      <${Button} kind="quiet" icon="trash" label=${`Delete ${shown.name}`} onClick=${() => setDialog({ Content: DeleteNamespace, shown })} />
    `}
  `;
  const move = groups.find((group) => group.move)?.move;
  const groupCell = (/** @type {Namespace} */ shown) => html`<div class="row placement">
    <span class="numeric">${shown.group}</span>
    ${move?.namespace === shown.name
      ? html`<${Badge} tone="accent" dot>moving to ${move.to}<//>`
      : shown.name !== "default" && html`<${Button} kind="quiet" label=${`Move ${shown.name}`} onClick=${() => setDialog({ Content: MoveNamespace, shown })}>Move…<//>`}
  </div>`;
  return html`
    <${PageHeader} title="Namespaces" about=${ABOUT}>
      <${CopyAsCurl} path="/v1/namespaces" />
      <${Button} kind="primary" icon="plus" onClick=${() => setDialog({ Content: EditNamespace })}>New namespace<//>
    <//>
    <${Loaded} state=${state}>${(/** @type {Namespace[]} */ all) => html`
      <${List} all=${all} current=${current} actions=${actions} groupCell=${groups.length > 0 ? groupCell : undefined} />
    `}<//>
    ${dialog && html`<${dialog.Content} shown=${dialog.shown} now=${state.data?.find(({ name }) => name === dialog.shown?.name)}
      groups=${groups} onDone=${onDone} onClose=${() => setDialog(undefined)} />`}
  `;
}

/** @param {{ all: Namespace[], current: string, actions: Cell, groupCell?: Cell }} props */
function List({ all, current, actions, groupCell }) {
  const [search, setSearch] = useState("");
  const found = all.filter(({ name, hosts }) => [name, ...hosts].some((text) => text.includes(search.toLowerCase())));
  const total = (/** @type {"keys" | "bytes" | "leases"} */ figure) => all.reduce((sum, one) => sum + one[figure], 0);
  const missing = all.filter(({ unavailable }) => unavailable).length;
  const note = missing > 0 && `excluding ${plural(missing, "unavailable namespace")}`;
  return html`
    <div class="stats">
      <${Stat} icon="layers" label="Namespaces" value=${count(all.length)} />
      <${Stat} icon="key-round" label="Keys" value=${count(total("keys"))}>${note}<//>
      <${Stat} icon="database" label="Size" value=${size(total("bytes"))}>${note}<//>
      <${Stat} icon="timer" label="Leases" value=${count(total("leases"))}>${note}<//>
    </div>
    ${(all.length > 1 || search) && html`<${SearchField} label="Search namespaces" value=${search} onChange=${setSearch} />`}
    <${Card} flush>
      ${found.length > 0
        ? html`<${Bounded} rows=${found} step=${ROWS_STEP} noun="namespaces">${(/** @type {Namespace[]} */ shown) =>
            html`<${NamespaceTable} rows=${shown} current=${current} actions=${actions} groupCell=${groupCell} />`}<//>`
        : html`<${Empty} icon="search" title=${`No namespaces match “${search}”`} />`}
    <//>
    ${all.length === 1 && html`<${Empty} icon="layers" title="Give a team its own namespace">
      <p>Namespaces run on the same members, but their keys are separate.</p>
      <${Command} text=${clusterCommand("ns add team-a --max-bytes 64MiB")} />
    <//>`}
  `;
}

/** @param {{ current: string }} props */
function OwnNamespace({ current }) {
  const path = `/v1/namespaces/${current}`;
  // Every namespace but `default` shows its figures to all its users.
  const hasFigures = current !== "default";
  const state = useLoaded(async (signal) => hasFigures && get(path, {}, signal), [path], { every: EVERY_MS });
  const table = (/** @type {Namespace} */ own) => html`<${Card} flush>
    <${NamespaceTable} rows=${[own]} current=${current} groupCell=${own.group > 0 ? () => own.group : undefined} />
  <//>`;
  return html`
    <${PageHeader} title="Namespaces" about=${ABOUT}>${hasFigures && html`<${CopyAsCurl} path=${path} />`}<//>
    <${Notice} title=${`You are in the namespace ${current}`}>
      <p>To see ${hasFigures ? "the others" : "its usage and the other namespaces"}, or to change any, you need the cluster's role root.</p>
    <//>
    ${hasFigures && html`<${Loaded} state=${state}>${table}<//>`}
  `;
}

/** @param {{ rows: Namespace[], current: string, actions?: Cell, groupCell?: Cell }} props */
function NamespaceTable({ rows, current, actions, groupCell }) {
  /** @type {{ title: string, cell: Cell }[]} */
  const columns = [
    { title: "Name", cell: ({ name, color, revision, stopped, unavailable }) => html`
      <div class="row">
        ${color ? html`<${ColorBadge} name=${name} color=${color} />` : html`<strong>${name}</strong>`}
        ${name === current && html`<${Badge} tone="accent">current<//>`}
        ${stopped && html`<${Badge} tone="bad" dot>read-only until a backup is restored<//>`}
        ${unavailable && html`<${Badge} tone="bad" dot>unavailable<//>`}
      </div>
      <span class="dim small">${unavailable ? "its group is not responding" : `revision ${count(revision)}`}</span>
    ` },
    ...(groupCell ? [{ title: "Group", cell: groupCell }] : []),
    { title: "Keys", cell: (one) => html`<${Usage} isUnknown=${one.unavailable} label=${`Keys of ${one.name}`} value=${one.keys} max=${one.max_keys} format=${count} />` },
    { title: "Size", cell: (one) => html`<${Usage} isUnknown=${one.unavailable} label=${`Size of ${one.name}`} value=${one.bytes} max=${one.max_bytes} format=${size} />` },
    { title: "Leases", cell: (one) => html`<${Usage} isUnknown=${one.unavailable} label=${`Leases of ${one.name}`} value=${one.leases} max=${one.max_leases} format=${count} />` },
    { title: "Other limits", cell: ({ max_history, max_requests, max_watches }) => html`<${Lines} lines=${[
      max_history && `${max_history} of history`,
      max_requests && `${count(max_requests)} requests/s`,
      max_watches && `${count(max_watches)} watches`,
    ]} />` },
    { title: "Hosts", cell: ({ hosts }) => html`<${Lines} lines=${hosts.map((host) => html`<code>${host}</code>`)} />` },
  ];
  return html`<${Table} label="Namespaces" rows=${rows} rowKey=${(/** @type {Namespace} */ { name }) => name}
    columns=${actions ? [...columns, { title: "", cell: actions }] : columns} />`;
}

/** @param {{ label: string, value: number, max: number | null, format: (value: number) => string, isUnknown?: boolean }} props */
const Usage = ({ label, value, max, format, isUnknown }) => isUnknown ? html`<span class="dim">unknown</span>` : html`<div class="usage">
  <span class="numeric">${format(value)}${max ? html` <span class="dim">of ${format(max)}</span>` : ""}</span>
  ${max ? html`<${Meter} isLimit label=${label} value=${value} max=${max} />` : html`<div class="dim small">no limit</div>`}
</div>`;

/** @param {{ lines: Children[] }} props */
function Lines({ lines }) {
  const shown = lines.filter(Boolean);
  return shown.length > 0 ? html`<ul class="plain small">${shown.map((line) => html`<li>${line}</li>`)}</ul>` : html`<span class="dim">none</span>`;
}
