// Asks the member whether a user may do something, and who else may.
import { useState } from "../../vendor/hooks.js";
import { ask, jsonBody, rephrase } from "../../core/api.js";
import { withoutFlags } from "../../core/format.js";
import { useLoaded } from "../../core/hooks.js";
import { html } from "../../core/html.js";
import { identity } from "../../core/session.js";
import { Field, Form } from "../../parts/controls.js";
import { CopyAsCurl } from "../../parts/copy.js";
import { Loaded, Notice } from "../../parts/feedback.js";
import { Badge } from "../../parts/figures.js";
import { Card, Table } from "../../parts/layout.js";
import { ACTION_TITLES, TargetFields } from "./rule-editor.js";
import { isClaimKind, targetFields } from "./rules.js";
import { Name, listNames } from "./shared.js";

/**
 * @typedef {{ user?: string, action: string }} Question
 * @typedef {{ role: string, namespace: string, covers: keyof typeof COVERAGE, users?: string[], guests?: string[],
 *   oidc_claims?: string[] }} Grant
 * @typedef {{ allowed: boolean, because: string, grants?: Grant[] }} Answer
 */

const GLOBAL_ACTIONS = { admin: "administer", operate: "change members", "on-call": "run diagnostics", backup: "take backups" };
const COVERAGE = { all: "full", part: "partial", indirect: "indirect (through a backup or a new member)" };
const GRANTS_MAX = 200;

/** Only an administrator has `accounts`, and may ask about others. @param {{ accounts?: import("./accounts.js").Accounts }} props */
export function Check({ accounts }) {
  const [user, setUser] = useState("");
  const [chosenAction, setAction] = useState("read");
  const [target, setTarget] = useState(/** @type {import("./rules.js").Target} */ ({ kind: "prefix", name: "", end: "" }));
  const [asked, setAsked] = useState("");
  const actions = isClaimKind(target.kind) ? ["read", "write", "take", "lock"] : ["read", "read-masked", "write", "take"];
  const keyActions = actions.map((value) => [value, ACTION_TITLES[value]]);
  const options = [...keyActions, ...Object.entries(GLOBAL_ACTIONS)].map(([value, title]) => ({ value, title }));
  const nearestAction = chosenAction === "lock" ? "take" : "read";
  const action = options.some(({ value }) => value === chosenAction) ? chosenAction : nearestAction;
  const hasTarget = !(action in GLOBAL_ACTIONS);
  const question = { user: user || undefined, action, ...(hasTarget && targetFields(target)) };
  return html`
    <${Card} title="Check a permission" icon="shield-check"
      about=${!accounts && "You can check your own permissions. To check another user's, you need the role root."}>
      <${Form} submit="Check" onSubmit=${() => setAsked(JSON.stringify(question))}
        actions=${html`<${CopyAsCurl} method="POST" path="/v1/auth/check" options=${jsonBody(question)} />`}>
        <div class="question">
          ${accounts && html`<${Field} label="User" placeholder="you" value=${user} onChange=${setUser} />`}
          <${Field} label="Action" options=${options} value=${action} onChange=${setAction} />
          ${hasTarget && html`<${TargetFields} target=${target} onChange=${(/** @type {object} */ change) => setTarget({ ...target, ...change })} />`}
        </div>
      <//>
    <//>
    ${asked === JSON.stringify(question) && html`<${Verdict} question=${question} accounts=${accounts} />`}
  `;
}

/** @param {{ question: Question, accounts?: import("./accounts.js").Accounts }} props */
function Verdict({ question, accounts }) {
  /** @param {AbortSignal} signal @returns {Promise<Answer>} */
  const load = async (signal) => {
    const post = (/** @type {string} */ path, /** @type {Question} */ body) => ask("POST", `/v1/auth/${path}`, { ...jsonBody(body), signal });
    const verdict = await rephrase(post("check", question), { "user-not-found": `There is no user ${question.user}.` });
    return { ...verdict, ...(accounts && (await post("who", { ...question, user: undefined }))) };
  };
  // The answer changes only with users and roles, which the page keeps current.
  const rights = JSON.stringify([accounts?.roles, accounts?.guests, accounts?.users.map(({ name, roles }) => [name, roles])]);
  const state = useLoaded(load, [rights]);
  /** @type {{ title: string, cell: (grant: Grant) => import("./shared.js").Children }[]} */
  const columns = [
    { title: "Role", cell: ({ role, namespace }) => html`<${Name} icon="shield" name=${role}>
      ${namespace !== identity.value?.namespace && html`<${Badge} icon="layers">${namespace}<//>`}
    <//>` },
    { title: "Access", cell: ({ covers }) => COVERAGE[covers] },
    { title: "Users", cell: ({ users, guests = [], oidc_claims = [] }) =>
      listNames([...(users ?? []), ...guests.map((name) => `${name} (guest)`), ...oidc_claims]) ||
      html`<span class="dim">${users ? "none" : "shown only to the cluster's root"}</span>` },
  ];
  return html`<${Loaded} state=${state}>${(/** @type {Answer} */ { allowed, because, grants }) => html`
    <${Notice} tone=${allowed ? "good" : "warn"} title=${`${allowed ? "Allowed" : "Denied"} for ${question.user ?? "you"}`}>
      <p>${because[0].toUpperCase() + withoutFlags(because).slice(1)}</p>
    <//>
    ${grants && html`<${Card} flush title="Roles with this permission" icon="users" about=${grants.length > GRANTS_MAX && `The first ${GRANTS_MAX} of ${grants.length} roles.`}>
      <${Table} label="Roles with this permission" rows=${grants.slice(0, GRANTS_MAX)} columns=${columns}
        rowKey=${(/** @type {Grant} */ grant) => `${grant.namespace} ${grant.role}`} />
    <//>`}
  `}<//>`;
}
