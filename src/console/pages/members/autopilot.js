// Shows what autopilot is doing, and who holds what. It is shown only while autopilot is on or paused.
import { useEffect } from "../../vendor/hooks.js";
import { get } from "../../core/api.js";
import { useLoaded } from "../../core/hooks.js";
import { html } from "../../core/html.js";
import { Ago, Badge } from "../../parts/figures.js";
import { Card, Table } from "../../parts/layout.js";

/**
 * @typedef {{ text: string, reason: string }} Step
 * @typedef {{ id: string, name: string, zone: string | null, role: string, health: string, drain: string | null, groups: number[], leads: number[] }} Holder
 * @typedef {{ state: string, next?: Step, waiting: { text: string, needs_operator: boolean }[], members: Holder[], steps: (Step & { time: string })[] }} Status
 */

const STEPS_SHOWN = 10;
/** @type {Record<string, "good" | "warn" | "bad">} */
const HEALTH_TONES = { stable: "good", starting: "warn", unready: "warn", down: "bad", dead: "bad" };

/** @type {{ title: string, cell: (member: Holder) => import("../../core/html.js").Children }[]} */
const COLUMNS = [
  { title: "Member", cell: ({ name }) => html`<strong>${name}</strong>` },
  { title: "Zone", cell: ({ zone }) => zone ?? "None" },
  { title: "Role", cell: ({ role, drain }) => (drain ? `${role}, ${drain}` : role) },
  { title: "Health", cell: ({ health }) => html`<${Badge} tone=${HEALTH_TONES[health]} dot>${health}<//>` },
  { title: "Holds groups", cell: ({ groups }) => groups.join(", ") || "None" },
  { title: "Leads groups", cell: ({ leads }) => leads.join(", ") || "None" },
];

/** @param {Step} step */
const describeStep = ({ text, reason }) => `${text}, because ${reason}`;

export function Autopilot() {
  /** @type {import("../../core/hooks.js").Loaded<Status | null>} */
  const state = useLoaded(async (signal) => {
    // The member's own status is cheap, and does not need a leader.
    const { autopilot } = await get("/v1/status", {}, signal);
    return autopilot ? get("/v1/autopilot", {}, signal) : null;
  }, [], { every: 15_000 });
  const status = state.data;
  useEffect(() => {
    const timer = status ? setTimeout(state.reload, 2000) : undefined;
    return () => clearTimeout(timer);
  }, [status]);
  if (!status || state.error) return null;
  const { next, waiting, members, steps } = status;
  const isPaused = status.state === "paused";
  const about = next ? `${isPaused ? "It would" : "Next, it will"} ${describeStep(next)}.` : "No steps are planned right now.";
  return html`<${Card} flush title="Autopilot" icon="boxes" about=${about}
    actions=${html`<${Badge} tone=${isPaused ? "warn" : "good"} dot>${isPaused ? "Paused" : "On"}<//>`}>
    <${Table} label="Replica placement" rows=${members} rowKey=${(/** @type {Holder} */ { id }) => id} columns=${COLUMNS} />
    <ol class="plain autopilot-steps" aria-label="Autopilot's steps">
      ${waiting.map(({ text, needs_operator }) => html`<li>
        <span class="grow">${text}</span> <${Badge} tone=${needs_operator ? "bad" : "warn"}>${needs_operator ? "Action needed" : "Waiting"}<//>
      </li>`)}
      ${steps.slice(0, STEPS_SHOWN).map((step) => html`<li>
        <span class="grow">${describeStep(step)}</span> <span class="dim small"><${Ago} at=${Date.parse(step.time)} /></span>
      </li>`)}
    </ol>
  <//>`;
}
