// Small displays of one value: states, numbers, shares and times.
import { useMemo } from "../vendor/hooks.js";
import { dateTime, duration } from "../core/format.js";
import { useNow } from "../core/hooks.js";
import { html } from "../core/html.js";
import { Icon } from "./icon.js";

/** @typedef {import("../core/html.js").Children} Children */
/** @typedef {"good" | "warn" | "bad" | "accent"} Tone Healthy or added; needs attention; broken or removed; chosen or leading. */

/** @param {{ tone?: Tone, icon?: import("./icon.js").IconName, dot?: boolean, children?: Children }} props */
export const Badge = ({ tone, icon, dot, children }) =>
  html`<span class=${`badge ${tone ?? ""}`}>${dot && html`<span class="dot"></span>`}${icon && html`<${Icon} name=${icon} />`}${children}</span>`;

/** A namespace's name in its colour. @param {{ name: string, color: string }} props */
export const ColorBadge = ({ name, color }) => html`<span class="badge color-badge" data-color=${color}><span class="truncate">${name}</span></span>`;

/** A headline figure. Put several into an element with the class `stats`. @param {{ label: string, value: Children, icon?: import("./icon.js").IconName, children?: Children }} props */
export const Stat = ({ label, value, icon, children }) => html`<div class="card stat">
  <span class="stat-label">${icon && html`<${Icon} name=${icon} />`}${label}</span>
  <strong>${value}</strong>
  ${children && html`<div class="dim small">${children}</div>`}
</div>`;

/** A share of something. With `isLimit` it changes colour as it fills. @param {{ value: number, max: number, label: string, isLimit?: boolean }} props */
export function Meter({ value, max, label, isLimit }) {
  const percent = max > 0 ? Math.min(100, (value / max) * 100) : 0;
  const tone = !isLimit || percent < 75 ? "accent" : percent < 90 ? "warn" : "bad";
  return html`<div class=${`meter ${tone}`} role="meter" aria-label=${label} aria-valuenow=${Math.round(percent)}>
    <span style=${{ width: `${percent.toFixed(1)}%` }}></span>
  </div>`;
}

/** The time since a moment, such as "3 min ago". @param {{ at: string | number, suffix?: string }} props */
export function Ago({ at, suffix = " ago" }) {
  const date = new Date(at);
  const elapsed = Math.max(1000, useNow() - date.getTime());
  return html`<time datetime=${date.toISOString()} title=${dateTime(at)}>${duration(elapsed)}${suffix}</time>`;
}

/** Remaining time that keeps running down between two answers. @param {{ ms: number }} props */
export function Countdown({ ms }) {
  const end = useMemo(() => Date.now() + ms, [ms]);
  const left = end - useNow();
  return html`<span class="numeric">${left < 1000 ? "0 s" : duration(left)}</span>`;
}
