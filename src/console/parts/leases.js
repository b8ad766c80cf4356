// What rests on a lease: its metadata, the time that it has left, and how long it has lasted.
import { count, duration, shorten } from "../core/format.js";
import { html } from "../core/html.js";
import { isOverdue } from "../core/lease-times.js";
import { Ago, Badge, Countdown } from "./figures.js";

/** @typedef {{ at: string, isExact: boolean }} Since Unless it is exact, the real moment is `at` or earlier. */

const METADATA_SHOWN = 8;

/** Returns metadata as `name=value` pairs. @param {Record<string, unknown>} [metadata] */
export const formatPairs = (metadata = {}) =>
  Object.entries(metadata).map(([name, value]) => `${name}=${typeof value === "string" ? value : JSON.stringify(value)}`);

/** @param {{ pairs: string[], limit?: number }} props */
export const Pairs = ({ pairs, limit = METADATA_SHOWN }) => pairs.length > 0 && html`<span class="row pairs">
  ${pairs.slice(0, limit).map((pair) => html`<span title=${pair}><${Badge}>${shorten(pair)}<//></span>`)}
  ${pairs.length > limit && html`<span class="dim small" title=${pairs.slice(limit).join("\n")}>+${count(pairs.length - limit)}</span>`}
</span>`;

/** @param {{ remainingMs: number | undefined, ttlMs: number }} props */
export function LeaseLeft({ remainingMs, ttlMs }) {
  if (remainingMs === undefined) return html`<span class="dim numeric">up to ${duration(ttlMs)}</span>`;
  return html`<span class=${isOverdue(remainingMs, ttlMs) ? "numeric overdue" : "numeric"}>
    <${Countdown} ms=${remainingMs} /> <span class="dim">of ${duration(ttlMs)}</span>
  </span>`;
}

/** The time that has passed, such as "at least 3 min". @param {{ since: Since | null | undefined }} props */
export function Elapsed({ since }) {
  if (!since) return html`<span class="dim" title="Not recorded in the history">unknown</span>`;
  return html`<span class="numeric">${!since.isExact && html`<span class="dim">at least </span>`}<${Ago} at=${since.at} suffix="" /></span>`;
}
