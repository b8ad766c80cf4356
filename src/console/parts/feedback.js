// What a page shows instead of data, or beside it: notices, errors, empty states and placeholders.
import { useLayoutEffect, useRef } from "../vendor/hooks.js";
import { isRefusal, problemOf } from "../core/api.js";
import { nameOf } from "../core/entries.js";
import { count, withoutFlags } from "../core/format.js";
import { html } from "../core/html.js";
import { connection } from "../core/session.js";
import { useStore } from "../core/store.js";
import { Icon } from "./icon.js";

/** @typedef {import("../core/html.js").Children} Children */

const NOTICE_ICONS = /** @type {const} */ ({ good: "circle-check", warn: "triangle-exclamation-point", bad: "circle-exclamation-point", accent: "info" });

/** Screen readers read a notice out when it appears. @param {{ tone?: import("./figures.js").Tone, title?: Children, children?: Children }} props */
export const Notice = ({ tone = "accent", title, children }) => html`<div class=${`notice ${tone}`} role=${tone === "bad" ? "alert" : "status"}>
  <${Icon} name=${NOTICE_ICONS[tone]} />
  <div>${title && html`<strong>${title}</strong>`}${children}</div>
</div>`;

/** Titles for the problems whose own title speaks of the protocol. @type {Record<string, string>} */
const TITLES = {
  forbidden: "You do not have permission for this",
  "precondition-failed": "Someone else changed this first",
  "invalid-parameter": "Check what you entered",
  "invalid-body": "Check what you entered",
  "no-such-route": "This member runs an older version, which cannot do this",
  "no-leader": "The cluster has no leader right now",
  compacted: "The history does not go back that far",
  "fence-required": "Only the holder of a lock may change this key",
  "schema-violation": "A schema does not allow this change",
};

/** Turns the API's lowercase phrase into a sentence. @param {string} text */
const toSentence = (text) => text.replace(/^[a-z]+\b(?![-/_=.])/, (word) => word[0].toUpperCase() + word.slice(1)) + (/[.?!/]$/.test(text) ? "" : ".");

/** Lists why a schema has refused a write. @param {{ error: Error }} props */
export function Violations({ error }) {
  const { violations = [], more_violations = 0 } = problemOf(error) ?? {};
  if (violations.length === 0) return html`<p>${toSentence(error.message)}</p>`;
  return html`<ul class="plain violations" aria-label="Violations">
    ${violations.map(({ path, reason, scope, ...named }) => html`<li>
      <code>${nameOf(named)}</code>${path && html` at <code>${path}</code>`} ${reason}
      ${scope && html` <span class="dim small">(schema of ${scope})</span>`}
    </li>`)}
    ${more_violations > 0 && html`<li class="dim">and ${count(more_violations)} more</li>`}
  </ul>`;
}

/** @param {{ error: Error | undefined }} props */
export function Problem({ error }) {
  if (!error) return null;
  const problem = problemOf(error);
  if (!problem) return html`<${Notice} tone="bad" title=${error.message} />`;
  if (problem.code === "schema-violation") return html`<${Notice} tone="bad" title=${TITLES[problem.code]}><${Violations} error=${error} /><//>`;
  const hasDetail = !["precondition-failed", "no-such-route"].includes(problem.code);
  return html`<${Notice} tone=${problem.code === "forbidden" ? "warn" : "bad"} title=${TITLES[problem.code] ?? problem.title}>
    ${hasDetail && problem.detail && html`<p>${toSentence(withoutFlags(problem.detail.replace(/^permission denied: /, "")))}</p>`}
    ${problem.applied === "unknown" && html`<p>Your change may or may not have been made. Check before you try again.</p>`}
    ${hasDetail && problem.hint && html`<p class="dim">${toSentence(problem.hint)}</p>`}
  <//>`;
}

/** Scrolls to its content when it appears, and when `cause` changes. @param {{ cause?: unknown, children?: Children }} props */
export function InView({ cause, children }) {
  const box = useRef(/** @type {HTMLElement | null} */ (null));
  // The notice of an outage may appear after the error that it caused, and push that out of sight.
  const { state } = useStore(connection);
  useLayoutEffect(() => {
    const frame = requestAnimationFrame(() => box.current?.scrollIntoView({ block: "nearest" }));
    return () => cancelAnimationFrame(frame);
  }, [cause, state]);
  return html`<div class="in-view" ref=${box}>${children}</div>`;
}

/** Why an action has failed. A shortcut can start one while this place is out of sight. @param {{ error: Error | undefined }} props */
export const ActionProblem = ({ error }) => error && html`<${InView} cause=${error}><${Problem} error=${error} /><//>`;

/** Says that there is nothing yet. The children teach the next step. @param {{ icon: import("./icon.js").IconName, title: string, children?: Children }} props */
export const Empty = ({ icon, title, children }) => html`<div class="empty">
  <span class="empty-icon"><${Icon} name=${icon} /></span>
  <strong>${title}</strong>
  ${children}
</div>`;

export const Loading = () => html`<div class="loading" role="status"><span class="visually-hidden">Loading…</span><i></i><i></i><i></i></div>`;

/**
 * Renders the result of `useLoaded`. Data that could not be loaded again stays beside the error, unless the member
 * has refused it. While the frame reports a lost connection, the error is not repeated.
 * @template T
 * @param {{ state: import("../core/hooks.js").Loaded<T>, children: (data: T) => Children }} props
 */
export function Loaded({ state: { data, error }, children }) {
  const isLive = useStore(connection).state === "live";
  if (data === undefined || isRefusal(error)) return error ? html`<${Problem} error=${error} />` : html`<${Loading} />`;
  return html`${isLive && html`<${Problem} error=${error} />`}${children(data)}`;
}
