// The dialogs that create, edit, move and delete a namespace.
import { useState } from "../../vendor/hooks.js";
import { ask, jsonBody, rephrase } from "../../core/api.js";
import { plural, size } from "../../core/format.js";
import { html } from "../../core/html.js";
import { chooseNamespace, namespace } from "../../core/session.js";
import { Field, FormDialog } from "../../parts/controls.js";
import { Notice } from "../../parts/feedback.js";
import { listMoveTargets } from "../members/groups.js";
import { FIELDS, parseChanges, toTexts } from "./limits.js";

/**
 * @typedef {import("./limits.js").Namespace} Namespace
 * @typedef {import("../members/health.js").Group} Group
 * @typedef {{ onClose: () => void, onDone: (message: string) => void, now?: Namespace }} DialogProps `now` is the newest state.
 */

const MESSAGES = {
  "namespace-exists": "A namespace with this name already exists.",
  "namespace-not-found": "This namespace no longer exists.",
};

const COLORS = ["None", "Red", "Orange", "Yellow", "Green", "Blue", "Purple"].map((title, at) => ({ title, value: at === 0 ? "" : title.toLowerCase() }));

/** The member may take 45 seconds to finish or undo a move. */
const MOVE_TIMEOUT_MS = 60_000;

/** Without a `shown` namespace it creates one. @param {DialogProps & { shown?: Namespace }} props */
export function EditNamespace({ shown, now, onClose, onDone }) {
  const before = toTexts(shown ?? {});
  const [name, setName] = useState(shown?.name ?? "");
  const [texts, setTexts] = useState(before);
  const colorBefore = shown?.color ?? "";
  const [color, setColor] = useState(colorBefore);
  const isOutdated = now && (JSON.stringify(toTexts(now)) !== JSON.stringify(before) || (now.color ?? "") !== colorBefore);
  const save = async () => {
    const changes = { ...parseChanges(before, texts), ...(color !== colorBefore && { color: color || null }) };
    if (!shown) await rephrase(ask("POST", "/v1/namespaces", jsonBody({ name, ...changes })), MESSAGES);
    else if (Object.keys(changes).length > 0) await rephrase(ask("PATCH", `/v1/namespaces/${name}`, jsonBody(changes)), MESSAGES);
    onDone(`${shown ? "Saved" : "Created"} the namespace ${name}.`);
  };
  const field = (/** @type {keyof typeof FIELDS} */ limit) => html`<${Field} label=${FIELDS[limit].label} placeholder=${FIELDS[limit].placeholder}
    hint=${FIELDS[limit].hint} value=${texts[limit]} onChange=${(/** @type {string} */ text) => setTexts((known) => ({ ...known, [limit]: text }))} />`;
  return html`<${FormDialog} title=${shown ? `Edit ${name}` : "New namespace"} submit=${shown ? "Save" : "Create"} onSubmit=${save} onClose=${onClose}>
    ${shown && !now && html`<${Notice} tone="warn" title="This namespace no longer exists" />`}
    ${isOutdated && html`<${Notice} title="This namespace was changed by someone else">
      <p>Saving applies only what you change here.</p>
    <//>`}
    ${!shown && html`<${Field} label="Name" required hint="Lower-case letters, digits and hyphens." value=${name} onChange=${setName} />`}
    <${Field} label="Color" options=${COLORS} value=${color} onChange=${setColor}
      hint="The console shows it on every page, so that production does not look like staging." />
    ${field("hosts")}
    <div>
      <h3>Limits</h3>
      <p class="dim small">
        Writes beyond a limit are refused, and no key is deleted. Only a history limit removes something: older versions.
        ${!shown && " If you leave the size empty, the size limit of the namespace default applies."}
      </p>
    </div>
    <div class="limits">${/** @type {const} */ (["max_keys", "max_bytes", "max_leases", "max_history", "max_requests", "max_watches"]).map(field)}</div>
  <//>`;
}

/** @param {DialogProps & { shown: Namespace, groups: Group[] }} props */
export function MoveNamespace({ shown: { name, group }, groups, onClose, onDone }) {
  const options = listMoveTargets(groups, group);
  const [chosen, setChosen] = useState("");
  const target = chosen || options[0]?.value;
  const move = async () => {
    await rephrase(ask("POST", `/v1/namespaces/${name}/move`, { ...jsonBody({ group: Number(target) }), timeoutMs: MOVE_TIMEOUT_MS }), MESSAGES);
    onDone(`Moved the namespace ${name} to group ${target}.`);
  };
  return html`<${FormDialog} title=${`Move ${name} from group ${group}`} submit="Move" disabled=${!target} onSubmit=${move} onClose=${onClose}>
    <p>
      The namespace keeps its history, leases, locks and users. Its requests wait while its data is copied. A move can take up to
      45 seconds, and continues if you close this dialog.
    </p>
    ${target
      ? html`<${Field} label="To" options=${options} value=${target} onChange=${setChosen} />`
      : html`<${Notice} tone="warn" title="No other group has formed yet" />`}
  <//>`;
}

/** @param {DialogProps & { shown: Namespace }} props */
export function DeleteNamespace({ shown, now, onClose, onDone }) {
  const { name, keys, bytes, leases, unavailable } = now ?? shown;
  const contents = unavailable
    ? html`<strong>all its keys</strong> with their history, its leases`
    : html`<strong>${plural(keys, "key")}</strong> (${size(bytes)}) with their history, ${plural(leases, "lease")}`;
  const [typed, setTyped] = useState("");
  const remove = async () => {
    await rephrase(ask("DELETE", `/v1/namespaces/${name}`, { query: { confirm: typed } }), MESSAGES);
    onDone(`Deleted the namespace ${name}.`);
    if (namespace.value === name) chooseNamespace("");
  };
  return html`<${FormDialog} title=${`Delete ${name}?`} kind="danger" submit="Delete namespace" disabled=${typed !== name || !now}
    onSubmit=${remove} onClose=${onClose}>
    ${now
      ? html`<p>This deletes ${contents}, and all its locks, users, roles and tokens. It cannot be undone.</p>`
      : html`<p>This namespace no longer exists.</p>`}
    <${Field} label=${`Type ${name} to confirm`} value=${typed} onChange=${setTyped} />
  <//>`;
}
