// Shows rules, and the fields that edit them.
import { useRef, useState } from "../../vendor/hooks.js";
import { html } from "../../core/html.js";
import { describeRule } from "../../core/rights.js";
import { Button, Field } from "../../parts/controls.js";
import { Badge } from "../../parts/figures.js";
import { ShowMore } from "../../parts/lists.js";
import { NEW_DRAFT, actionsFor, isEditable, toDraft } from "./rules.js";

/** @typedef {import("./rules.js").Rule} Rule @typedef {import("./rules.js").Draft} Draft @typedef {import("./rules.js").Target} Target */

const DRAFTS_STEP = 50;

const KINDS = {
  prefix: { title: "keys that begin with", label: "Prefix", example: "app/" },
  key: { title: "the key", label: "Key", example: "app/color" },
  range: { title: "keys from", label: "First key", example: "a" },
  all: { title: "every key", label: "", example: "" },
  locks: { title: "locks named", label: "Name", example: "deploy*" },
  semaphores: { title: "semaphores named", label: "Name", example: "workers*" },
  elections: { title: "elections named", label: "Name", example: "scheduler*" },
};

/** @type {Record<string, string>} */
export const ACTION_TITLES = {
  read: "read",
  "read,write": "read and write",
  "read-masked": "read masked",
  write: "write",
  take: "acquire",
  lock: "acquire and break",
};

/** What the actions of the built-in roles allow. @type {Record<string, string>} */
const GLOBAL_ACTIONS = {
  admin: "do everything, including managing users and roles",
  operate: "run the cluster and change its members, which is equivalent to root",
  "on-call": "diagnose the cluster and move leadership, without seeing values",
  backup: "download backups of all data",
};

/** @param {{ rule: Rule }} props */
function RuleText({ rule }) {
  const { actions, kind, name, end } = toDraft(rule);
  if (!isEditable(rule)) return html`<span>${GLOBAL_ACTIONS[actions] ?? html`<code>${JSON.stringify(rule)}</code>`}</span>`;
  return html`<span>
    ${ACTION_TITLES[actions]} <span class="dim">${KINDS[kind].title}</span> ${name && html`<code>${name}</code>`}
    ${kind === "range" && html`<span class="dim">${end ? " up to, but not including, " : " onward"}</span>${end && html`<code>${end}</code>`}`}
  </span>`;
}

/** @param {{ rules: Rule[], label?: string, max?: number }} props */
export function RuleList({ rules, label, max = 6 }) {
  const [showsAll, setShowsAll] = useState(false);
  const shown = showsAll ? rules : rules.slice(0, max);
  if (rules.length === 0) return html`<span class="dim">nothing</span>`;
  return html`<ul class="plain rules" aria-label=${label}>
    ${shown.map((rule) => html`<li><${RuleText} rule=${rule} /></li>`)}
    ${shown.length < rules.length && html`<li><${ShowMore} shown=${max} total=${rules.length} noun="rules" onMore=${() => setShowsAll(true)} /></li>`}
  </ul>`;
}

/** @param {{ target: Target, onChange: (change: Partial<Target>) => void, hideLabel?: boolean }} props */
export function TargetFields({ target: { kind, name, end }, onChange, hideLabel }) {
  const options = Object.entries(KINDS).map(([value, { title }]) => ({ value, title }));
  return html`
    <${Field} label="Applies to" hideLabel=${hideLabel} options=${options} value=${kind}
      onChange=${(/** @type {Target["kind"]} */ kind) => onChange({ kind })} />
    <div class="target-names">
      ${kind !== "all" && html`<${Field} label=${KINDS[kind].label} hideLabel=${hideLabel} class="mono" required
        placeholder=${`such as ${KINDS[kind].example}`} value=${name} onChange=${(/** @type {string} */ name) => onChange({ name })} />`}
      ${kind === "range" && html`<${Field} label="End key (excluded)" hideLabel=${hideLabel} class="mono" placeholder="end key (excluded)"
        value=${end} onChange=${(/** @type {string} */ end) => onChange({ end })} />`}
    </div>
  `;
}

/** @param {{ draft: Draft, onChange: (draft: Draft) => void }} props */
function DraftFields({ draft, onChange }) {
  if (draft.original && !isEditable(draft.original)) {
    return html`<p class="kept">${describeRule(draft.original)} <${Badge}>can only be kept or removed<//></p>`;
  }
  const change = (/** @type {Partial<Draft>} */ part) => {
    const next = { ...draft, ...part };
    onChange(actionsFor(next.kind).includes(next.actions) ? next : { ...next, actions: "read" });
  };
  const options = actionsFor(draft.kind).map((value) => ({ value, title: ACTION_TITLES[value] }));
  return html`
    <${Field} label="Action" hideLabel options=${options} value=${draft.actions} onChange=${(/** @type {string} */ actions) => change({ actions })} />
    <${TargetFields} hideLabel target=${draft} onChange=${change} />
  `;
}

/** @param {{ drafts: Draft[], onChange: (drafts: Draft[]) => void }} props */
export function RuleEditor({ drafts, onChange }) {
  const [max, setMax] = useState(DRAFTS_STEP);
  const box = useRef(/** @type {HTMLElement | null} */ (null));
  const remove = (/** @type {number} */ at) => {
    onChange(drafts.filter((_, other) => other !== at));
    /** @type {HTMLElement | null | undefined} */ (box.current?.querySelector(".add-rule button"))?.focus({ preventScroll: true });
  };
  // New rules are at the end, and are shown however long the list is.
  const isShown = (/** @type {Draft} */ draft, /** @type {number} */ at) => at < max || !draft.original;
  return html`<fieldset ref=${box}>
    <legend>Permissions</legend>
    ${drafts.map((draft, at) => isShown(draft, at) && html`<div class="rule" role="group" aria-label=${`Rule ${at + 1}`}>
      <${DraftFields} draft=${draft} onChange=${(/** @type {Draft} */ next) => onChange(drafts.map((one) => (one === draft ? next : one)))} />
      <${Button} kind="quiet" icon="x" label=${`Remove rule ${at + 1}`} onClick=${() => remove(at)} />
    </div>`)}
    <${ShowMore} shown=${drafts.filter(isShown).length} total=${drafts.length} noun="rules" onMore=${() => setMax(max + DRAFTS_STEP)} />
    <div class="row add-rule">
      <${Button} icon="plus" onClick=${() => onChange([...drafts, { ...NEW_DRAFT }])}>Add a rule<//>
    </div>
    <p class="dim small">
      <strong>Read masked</strong> lets a user read everything but the values of secrets.${" "}
      <strong>Acquire</strong> lets a user hold a lock, a semaphore or an election; <strong>break</strong> lets them end other users' claims. In a name,
      a final <code>*</code> matches any suffix. Write a binary key as <code>base64:…</code>
    </p>
  </fieldset>`;
}
