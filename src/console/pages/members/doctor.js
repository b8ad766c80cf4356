// The advice of `tenure doctor`. An examination keeps all members busy for a second, so pages share one for 30 s.
import { get, hasCode } from "../../core/api.js";
import { completeCommand } from "../../core/commands.js";
import { useLoaded } from "../../core/hooks.js";
import { html } from "../../core/html.js";
import { hasAction, isClusterUser } from "../../core/rights.js";
import { identity } from "../../core/session.js";
import { Command } from "../../parts/copy.js";
import { Badge } from "../../parts/figures.js";
import { isUp } from "./health.js";

/**
 * @typedef {import("./health.js").Member} Member
 * @typedef {{ level: "now" | "soon" | "note", members: string[], problem: string, advice: string, command: string | null }} Finding
 * @typedef {{ at: number, findings: Finding[], members: { name: string, examined: boolean }[] }} Examination
 */

const KEEP_MS = 30_000;
const LEVELS = /** @type {const} */ ({ now: ["bad", "Critical"], soon: ["warn", "Warning"], note: [undefined, "Info"] });

/** @type {{ askedAt: number, unreachable: string, answer: Promise<Examination> } | undefined} */
let last;
identity.subscribe(() => (last = undefined));

/** Whether the user may ask the doctor and move leadership. */
export const isOnCall = () => isClusterUser() && (hasAction("operate") || Boolean(identity.value?.roles.includes("on-call")));

/** @param {Member[]} members */
const listUnreachable = (members) => members.flatMap((member) => (isUp(member) ? [] : member.name)).join();

/** Reuses a recent examination, unless a member has failed or returned since. @param {Member[]} members */
export function examine(members, maxAgeMs = KEEP_MS) {
  const unreachable = listUnreachable(members);
  if (last?.unreachable === unreachable && performance.now() - last.askedAt < maxAgeMs) return last.answer;
  const answer = get("/v1/doctor").then((found) => /** @type {Examination} */ ({ ...found, at: Date.now() }));
  answer.catch((error) => hasCode(error, "no-answer") && (last = undefined));
  last = { askedAt: performance.now(), unreachable, answer };
  return answer;
}

/** @param {Member[]} members */
export const useDoctor = (members) => useLoaded(() => examine(members), [listUnreachable(members)], { every: 5000 });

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
