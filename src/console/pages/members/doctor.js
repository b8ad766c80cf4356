// The advice of `tenure doctor`. An examination keeps all members busy for a second, so pages share one for 30 s.
import { get, hasCode } from "../../core/api.js";
import { completeCommand } from "../../core/commands.js";
import { useLoaded } from "../../core/hooks.js";
import { html } from "../../core/html.js";
import { hasAction, isClusterUser } from "../../core/rights.js";
import { identity } from "../../core/session.js";
import { Command } from "../../parts/copy.js";
import { Badge } from "../../parts/figures.js";

/**
 * @typedef {{ level: "now" | "soon" | "note", members: string[], problem: string, advice: string, command: string | null }} Finding
 * @typedef {{ at: number, findings: Finding[], members: { name: string, examined: boolean }[] }} Examination
 */

const KEEP_MS = 30_000;
const LEVELS = /** @type {const} */ ({ now: ["bad", "Now"], soon: ["warn", "Soon"], note: [undefined, "Note"] });

/** @type {{ askedAt: number, answer: Promise<Examination> } | undefined} */
let last;
identity.subscribe(() => (last = undefined));

/** Whether the user may ask the doctor and move leadership. */
export const isOnCall = () => isClusterUser() && (hasAction("operate") || Boolean(identity.value?.roles.includes("on-call")));

export function examine(maxAgeMs = KEEP_MS) {
  if (last && performance.now() - last.askedAt < maxAgeMs) return last.answer;
  const answer = get("/v1/doctor").then((found) => /** @type {Examination} */ ({ ...found, at: Date.now() }));
  answer.catch((error) => hasCode(error, "no-answer") && (last = undefined));
  last = { askedAt: performance.now(), answer };
  return answer;
}

export const useDoctor = () => useLoaded(() => examine(), [], { every: 5000 });

/** Capitalises the doctor's phrase, unless it begins with a name, and sets what it quotes as code. @param {string} text @param {string[]} names */
const polish = (text, names) => text
  .replace(/^[a-z]+(?= )/, (word) => (names.includes(word) ? word : word[0].toUpperCase() + word.slice(1)))
  .split("`").map((part, at) => (at % 2 ? html`<code>${part}</code>` : part));

/** @param {{ findings: Finding[] }} props */
export const Findings = ({ findings }) => html`<ul class="plain findings">
  ${findings.map(({ level, members, problem, advice, command }) => html`<li>
    <${Badge} tone=${LEVELS[level][0]}>${LEVELS[level][1]}<//>
    <div>
      <strong>${polish(problem, members)}</strong><p class="dim">${polish(advice, members)}</p>${command && html`<${Command} text=${completeCommand(command)} />`}
    </div>
  </li>`)}
</ul>`;
