// What a search has found, in place of the tree.
import { useLayoutEffect, useMemo, useState } from "../../../vendor/hooks.js";
import { get, rephrase } from "../../../core/api.js";
import { subscribe } from "../../../core/changes.js";
import { count, plural } from "../../../core/format.js";
import { useLoaded } from "../../../core/hooks.js";
import { html } from "../../../core/html.js";
import { keyLink } from "../../../core/key-links.js";
import { Button } from "../../../parts/controls.js";
import { Empty, Loaded } from "../../../parts/feedback.js";
import { Meter } from "../../../parts/figures.js";
import { Icon } from "../../../parts/icon.js";
import { Search } from "./search.js";

/** @typedef {import("./search.js").Findings} Findings */

/** "Search further" doubles the limits, up to this factor. */
const EFFORT_MAX = 16;
const MESSAGES = { "invalid-parameter": "This is too long to search for. Enter a shorter part of the name." };

/** @param {{ text: string, inValues: boolean, scope: string, parts: import("./search.js").Question["parts"], selected?: string }} props */
export function Results({ text, inValues, scope, parts, selected }) {
  const [effort, setEffort] = useState(1);
  const [progress, setProgress] = useState(/** @type {Findings} */ ({ matches: [], scanned: 0, total: 0, isPartial: true }));
  const search = useMemo(() => new Search({ text, inValues, parts, effort }), [effort]);
  useLayoutEffect(() => subscribe(scope, (change) => search.applyChange(change)), [search]);
  const state = useLoaded((signal) => rephrase(search.run((query) => get("/v1/kv", query, signal), setProgress), MESSAGES), [search], {
    watch: scope,
    only: ({ type, created }) => inValues || type === "delete" || created === true,
  });
  const isSearching = !state.data && !state.error;
  const goOn = effort < EFFORT_MAX && html`<${Button} onClick=${() => setEffort(effort * 2)}>Search further<//>`;
  return html`<${Loaded} state=${{ ...state, data: isSearching ? progress : state.data }}>${(/** @type {Findings} */ findings) => html`
    <div class="results-summary">
      <p class="dim small" role="status" aria-busy=${isSearching}>${summarize(findings, isSearching)}</p>
      ${isSearching && inValues && html`<${Meter} label="Values searched" value=${findings.scanned} max=${findings.total} />`}
    </div>
    <div class="results" onKeyDown=${moveFocus}>
      ${findings.matches.length === 0 && !findings.isPartial && html`<${NoMatch} text=${text} inValues=${inValues} scope=${scope} />`}
      <ul class="plain" aria-label="Matches">
        ${findings.matches.map((match) => html`<${Result} key=${match.row.name} match=${match} text=${inValues ? "" : text} selected=${selected} />`)}
      </ul>
      ${findings.isPartial && !isSearching && html`<div class="results-more dim small">
        There may be more. A longer prefix narrows the search.${goOn}
      </div>`}
    </div>
  `}<//>`;
}

/** @param {Findings} findings @param {boolean} isSearching */
function summarize({ matches, scanned, total, isPartial }, isSearching) {
  const share = scanned < total ? `, after ${count(scanned)} of ${plural(total, "value")}` : "";
  const found = plural(matches.length, "match", "matches");
  return isPartial ? `${isSearching ? "Searching… " : ""}${found} so far${share}` : found;
}

/** @param {{ text: string, inValues: boolean, scope: string }} props */
const NoMatch = ({ text, inValues, scope }) => html`<${Empty} icon="search" title=${`No ${inValues ? "value" : "key"} contains ${text}`}>
  ${scope && html`<p>Only keys that begin with <code>${scope}</code> were searched.</p>`}
  ${inValues && html`<p>Secret values are not searched.</p>`}
  ${!inValues && html`<p>The search is case-sensitive. <code>*</code> matches any text, and <code>?</code> matches one character.</p>`}
<//>`;

/** `text` is marked in the name. @param {{ match: import("./search.js").Match, text: string, selected?: string }} props */
function Result({ match: { row: { name }, excerpt }, text, selected }) {
  const at = text ? name.lastIndexOf(text) : -1;
  return html`<li><a href=${keyLink(name)} aria-current=${name === selected ? "true" : undefined}>
    <${Icon} name="key-round" />
    <span class="grow">
      ${at < 0 ? name : html`${name.slice(0, at)}<mark>${text}</mark>${name.slice(at + text.length)}`}
      ${excerpt && html`<code class="truncate">${excerpt.before}<mark>${excerpt.found}</mark>${excerpt.after}</code>`}
    </span>
  </a></li>`;
}

/** @param {KeyboardEvent & { currentTarget: HTMLElement }} event */
function moveFocus(event) {
  const links = [...event.currentTarget.querySelectorAll("a")];
  const at = links.findIndex((link) => link === event.target);
  const next = { ArrowDown: at + 1, ArrowUp: at - 1, Home: 0, End: links.length - 1 }[event.key];
  if (next === undefined || at < 0) return;
  event.preventDefault();
  links[next]?.focus();
}
