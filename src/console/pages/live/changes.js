// The card with the feed: its state, its filter, the pause, and the rows.
import { useMemo, useState } from "../../vendor/hooks.js";
import { shellQuote, tenureCommand } from "../../core/commands.js";
import { nameOf } from "../../core/entries.js";
import { count, plural, time } from "../../core/format.js";
import { useRemembered } from "../../core/hooks.js";
import { html } from "../../core/html.js";
import { Button, SearchField } from "../../parts/controls.js";
import { Command } from "../../parts/copy.js";
import { Empty, Loading, Notice, Problem } from "../../parts/feedback.js";
import { Badge } from "../../parts/figures.js";
import { Card } from "../../parts/layout.js";
import { Bounded } from "../../parts/lists.js";
import { ChangeRow } from "./change.js";
import { matches } from "./feed.js";
import { useFeed } from "./use-feed.js";

/** @typedef {import("./feed.js").Change} Change */
/** @typedef {ReturnType<import("./feed.js").Feed["takeSnapshot"]>} Snapshot */

const ROWS_SHOWN = 100;

/** It follows the `targets` that it was first rendered with. @param {{ targets: import("./follow.js").Targets }} props */
export function Changes({ targets }) {
  const [search, setSearch] = useRemembered(`filter of ${JSON.stringify(targets)}`, "");
  const filter = search.toLowerCase();
  const { state, error, gapAt, snapshot, rate } = useFeed(targets, filter);
  // An open row pauses the list too, or it would scroll away.
  const [pause, setPause] = useState(/** @type {{ snapshot: Snapshot, isByButton?: boolean, open?: Change } | null} */ (null));
  const shown = pause?.snapshot ?? snapshot;
  const list = useMemo(() => {
    const toggle = (/** @type {Change} */ change) => {
      const open = change === pause?.open ? undefined : change;
      setPause(open || pause?.isByButton ? { ...pause, snapshot: shown, open } : null);
    };
    const changes = pause ? shown.changes.filter((change) => matches(change, filter)) : shown.changes;
    return changes.length > 0 && html`<${Rows} changes=${changes} open=${pause?.open} onToggle=${toggle} />`;
  }, [shown, pause, filter]);
  if (error) return html`<${Problem} error=${error} />`;
  const waiting = snapshot.total - shown.total;
  const [status, tone] = state !== "live" ? ["Connecting", "warn"] : pause ? ["Paused"] : ["Following", "good"];
  return html`
    ${gapAt && html`<${Notice} tone="warn" title="Some changes are missing">
      <p>Changes before ${time(gapAt)} were removed from the history before this page could read them. It has all changes since then.</p>
    <//>`}
    <${Card} flush class="feed">
      <div class="row toolbar">
        <span role="status"><${Badge} dot tone=${tone}>${status}<//></span>
        <span class="dim numeric">${rate} per second${waiting > 0 && `, ${plural(waiting, "new change")}`}</span>
        <span class="grow"></span>
        <${SearchField} label="Filter by key, value or user" value=${search} onChange=${setSearch} />
        <${Button} icon=${pause ? "play" : "pause"} onClick=${() => setPause(pause ? null : { snapshot, isByButton: true })}>${pause ? "Resume" : "Pause"}<//>
      </div>
      ${state === "loading" ? html`<${Loading} />` : list || html`<${NoChanges} search=${search} targets=${targets} />`}
      ${shown.hasDropped && html`<p class="card-note">
        This page keeps only the newest changes, of ${count(shown.total)} that it has received. For older ones, open a key's history.
      </p>`}
    <//>
  `;
}

/** @param {{ changes: Change[], open?: Change, onToggle: (change: Change) => void }} props */
const Rows = ({ changes, open, onToggle }) => html`
  <div class="change heading dim small" aria-hidden="true">
    <span></span><span>Time</span><span>Change</span><span>Key</span><span>Value</span><span>By</span><span class="revision">Revision</span>
  </div>
  <${Bounded} rows=${changes} step=${ROWS_SHOWN} noun="changes">${(/** @type {Change[]} */ rows) => html`<ul class="plain changes" aria-label="Changes, newest first">
    ${rows.map((change) => html`<${ChangeRow} key=${`${change.revision} ${nameOf(change)}`} change=${change} isOpen=${change === open} onToggle=${onToggle} />`)}
  </ul>`}<//>
`;

/** @param {{ search: string, targets: import("./follow.js").Targets }} props */
function NoChanges({ search, targets: { prefix, key } }) {
  if (search) return html`<${Empty} icon="search" title=${`No recent change contains “${search}”`}><p>New ones that do will appear here.</p><//>`;
  return html`<${Empty} icon="radio" title="No changes yet">
    <p>The history has no changes to these keys. Write a key to see it appear here.</p>
    <${Command} text=${tenureCommand(`put ${shellQuote(prefix.length > 0 ? `${prefix[0]}greeting` : key[0])} hello`)} />
  <//>`;
}
