// How the health of an instance and of a service is shown.
import { count } from "../../core/format.js";
import { html } from "../../core/html.js";
import { Badge } from "../../parts/figures.js";

/** @typedef {import("./model.js").Health} Health */

/** @type {Record<Health, { title: string, tone?: import("../../parts/figures.js").Tone, meaning: string }>} */
export const HEALTH = {
  healthy: { title: "Healthy", tone: "good", meaning: "Passes its check, or its rollout" },
  overdue: { title: "Overdue", tone: "warn", meaning: "Under a third of the lease is left" },
  failing: { title: "Failing", tone: "bad", meaning: "Its program exits, or fails its check" },
  changing: { title: "Changing", meaning: "Its program is starting, and has not settled yet" },
  behind: { title: "Behind", tone: "warn", meaning: "It keeps an older configuration, because the newest does not work" },
  unchecked: { title: "Unchecked", meaning: "Reports no check, so a failure may go unnoticed" },
};

const HEALTHS = /** @type {Health[]} */ (Object.keys(HEALTH));

/** @param {{ health: Health }} props */
export const InstanceHealth = ({ health }) =>
  html`<span title=${HEALTH[health].meaning}><${Badge} dot tone=${HEALTH[health].tone}>${HEALTH[health].title}<//></span>`;

/** @param {{ service: import("./model.js").Service }} props */
export function ServiceHealth({ service: { instances, counts } }) {
  if (instances.length === 0) return html`<${Badge} dot tone="bad">No instances<//>`;
  return html`<span class="row pairs">
    ${HEALTHS.filter((health) => counts[health] > 0).map((health) => html`<${Badge} dot tone=${HEALTH[health].tone}>${count(counts[health])} ${health}<//>`)}
  </span>`;
}

/**
 * The shares of a service's instances by health. The badges beside it say the same in words.
 * @param {{ service: import("./model.js").Service }} props
 */
export const HealthBar = ({ service: { counts } }) => html`<span class="health-bar" aria-hidden="true">
  ${HEALTHS.filter((health) => counts[health] > 0).map((health) => html`<i class=${HEALTH[health].tone} style=${{ flexGrow: counts[health] }}></i>`)}
</span>`;
