// Choosing a moment of the past, and saying which revision it turned out to be.
import { parseLocalTime, time } from "../../../core/format.js";
import { html } from "../../../core/html.js";
import { Field, TimeField } from "../../../parts/controls.js";

/**
 * @typedef {{ kind: string, text: string }} Moment `kind` is an age such as `1h`, or `now`, `time` or `revision`.
 * @typedef {{ revision: number, at?: string }} PastRevision
 */

const KINDS = [
  { value: "5m", title: "5 minutes ago" },
  { value: "1h", title: "1 hour ago" },
  { value: "24h", title: "24 hours ago" },
  { value: "168h", title: "7 days ago" },
  { value: "time", title: "A date and time" },
  { value: "revision", title: "A revision" },
];

/** @type {Moment} */
export const AN_HOUR_AGO = { kind: "1h", text: "" };

/** Returns a moment as the API takes it, or `undefined` while it is incomplete. @param {Moment} moment */
export function toPoint({ kind, text }) {
  if (kind === "revision") return /^[1-9]\d{0,14}$/.test(text.trim()) ? Number(text) : undefined;
  if (kind === "time") return parseLocalTime(text);
  return kind;
}

/** @param {{ label: string, value: Moment, onChange: (moment: Moment) => void, hasNow?: boolean }} props */
export function MomentFields({ label, value, onChange, hasNow }) {
  const { kind, text } = value;
  const options = hasNow ? [{ value: "now", title: "Now" }, ...KINDS] : KINDS;
  const typed = { value: text, onChange: (/** @type {string} */ text) => onChange({ kind, text }) };
  const hint = toPoint(value) === undefined && "Enter a whole number of 1 or more.";
  return html`
    <${Field} label=${label} options=${options} value=${kind} onChange=${(/** @type {string} */ kind) => onChange({ kind, text: "" })} />
    ${kind === "time" && html`<${TimeField} label="Date and time" ...${typed} />`}
    ${kind === "revision" && html`<${Field} label="Revision" inputmode="numeric" hint=${hint} ...${typed} />`}
  `;
}

/** @param {PastRevision} past */
export const describeRevision = ({ revision, at }) => `revision ${revision}${at ? ` (${time(at)})` : ""}`;
