// Lists the Raft groups on the Members page. It is shown only if there is a group besides group 0.
import { count } from "../../core/format.js";
import { html } from "../../core/html.js";
import { Badge } from "../../parts/figures.js";
import { Card, Table } from "../../parts/layout.js";
import { describeMove, describeReplica } from "./groups.js";
import { isUp } from "./health.js";

/** @typedef {import("./health.js").Group} Group */

/** @type {{ title: string, cell: (group: Group) => import("../../core/html.js").Children }[]} */
const COLUMNS = [
  { title: "Group", cell: ({ id }) => html`<strong>Group ${id}</strong>` },
  // A ready group can still lack a leader, so the badge is never green.
  { title: "State", cell: ({ state, members }) => html`
    <${Badge} tone=${state === "ready" ? undefined : "warn"}>${state}<//>
    ${state !== "ready" && html` <span class="dim small">should run on ${members.join(", ")}</span>`}
  ` },
  { title: "Leader", cell: ({ leader }) => leader ?? html`<${Badge} tone="bad" dot>No leader<//>` },
  { title: "Namespaces", cell: ({ namespaces }) => count(namespaces) },
  { title: "Replicas", cell: ({ replicas }) => html`<div class="row">
    ${replicas.toSorted((a, b) => a.member.localeCompare(b.member, "en", { numeric: true }))
      .map((replica) => html`<${Badge} key=${replica.id} tone=${isUp(replica) ? undefined : "bad"}>${describeReplica(replica)}<//>`)}
  </div>` },
];

/** @param {{ groups: Group[] }} props */
export function Groups({ groups }) {
  const move = groups.find((group) => group.move)?.move;
  return html`<${Card} flush title="Groups" icon="boxes" about="Each group is a Raft log with its own leader. The cards above show roles and lag in group 0."
    actions=${move && html`<${Badge} tone="accent" dot>${describeMove(move)}<//>`}>
    <${Table} label="Groups" rows=${groups} rowKey=${(/** @type {Group} */ { id }) => id} columns=${COLUMNS} />
  <//>`;
}
