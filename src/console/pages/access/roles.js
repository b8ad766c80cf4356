// The list of roles, and the dialogs that create, edit and delete one.
import { useState } from "../../vendor/hooks.js";
import { get } from "../../core/api.js";
import { plural } from "../../core/format.js";
import { useLoaded } from "../../core/hooks.js";
import { html } from "../../core/html.js";
import { isClusterUser } from "../../core/rights.js";
import { shownNamespace } from "../../core/session.js";
import { Button, Field, FormDialog } from "../../parts/controls.js";
import { Notice } from "../../parts/feedback.js";
import { Badge } from "../../parts/figures.js";
import { rephraseField, send } from "./accounts.js";
import { RuleEditor, RuleList } from "./rule-editor.js";
import { NEW_DRAFT, findChanges, listProviderRules, toDraft } from "./rules.js";
import { List, Name, listNames } from "./shared.js";

/** @typedef {import("./accounts.js").Role} Role @typedef {import("./shared.js").DialogProps} DialogProps */

/** Returns the users and guests who have a role. @param {string} role @param {import("./accounts.js").Accounts} accounts */
const usersOf = (role, { users, guests }) =>
  [...users, ...guests.map((guest) => ({ ...guest, name: `${guest.name} (guest)` }))].filter(({ roles }) => roles.includes(role)).map(({ name }) => name);

/** @param {import("./shared.js").ListProps} props */
export function Roles({ accounts, open }) {
  /** @param {(props: DialogProps & { role: Role }) => unknown} Dialog @param {Role} [role] */
  const opener = (Dialog, role) => () => open((props) => html`<${Dialog} role=${role} ...${props} />`);
  /** @type {{ title: string, cell: (role: Role) => import("./shared.js").Children }[]} */
  const columns = [
    { title: "Name", cell: ({ name, builtin }) => html`<${Name} icon="shield" name=${name}>${builtin && html`<${Badge}>built in<//>`}<//>` },
    { title: "Permissions", cell: ({ rules }) => html`<${RuleList} rules=${rules} />` },
    { title: "Users", cell: ({ name }) => listNames(usersOf(name, accounts), 4) || html`<span class="dim">none</span>` },
    { title: "", cell: (role) => !role.builtin && html`
      <${Button} kind="quiet" icon="pencil" label=${`Edit ${role.name}`} onClick=${opener(EditRole, role)} />
      <${Button} kind="quiet" icon="trash" label=${`Delete ${role.name}`} onClick=${opener(DeleteRole, role)} />
    ` },
  ];
  const rows = [...accounts.roles].sort((one, other) => Number(one.builtin) - Number(other.builtin));
  return html`<${List} list="roles" rows=${rows} columns=${columns} rowKey=${(/** @type {Role} */ { name }) => name}
    textOf=${(/** @type {Role} */ { name, rules }) => [name, ...rules.map((rule) => toDraft(rule).name)]} add="New role" onAdd=${opener(EditRole)} />`;
}

/** Without a `role` it creates one. @param {DialogProps & { role?: Role }} props */
function EditRole({ role, accounts, onClose, onDone }) {
  const [name, setName] = useState(role?.name ?? "");
  const [drafts, setDrafts] = useState(() => role?.rules.map(toDraft) ?? [{ ...NEW_DRAFT }]);
  const now = accounts.roles.find((one) => one.name === role?.name);
  const isRenamed = role !== undefined && name !== role.name;
  const save = async () => {
    const { grant, revoke } = findChanges(role?.rules ?? [], drafts);
    if (!role) {
      await send("POST", "roles", { body: { name, rules: grant } });
    } else if (isRenamed || grant.length + revoke.length > 0) {
      const conflict = "Someone else changed the same rule. Nothing was saved. Cancel, and edit the role again.";
      await send("PATCH", "roles", { name: role.name, body: { grant, revoke, name: isRenamed ? name : undefined } })
        .catch(rephraseField("revoke", conflict));
    }
    onDone(`${role ? "Saved" : "Created"} the role ${name}.`);
  };
  return html`<${FormDialog} wide title=${role ? `Edit ${role.name}` : "New role"} submit=${role ? "Save" : "Create"} onSubmit=${save} onClose=${onClose}>
    ${role && !now && html`<${Notice} tone="warn" title="This role was deleted or renamed by someone else" />`}
    ${now && JSON.stringify(now.rules) !== JSON.stringify(role?.rules) && html`<${Notice} title="This role was changed by someone else">
      <p>Saving applies only what you change here. Its permissions are now:</p>
      <${RuleList} rules=${now.rules} />
    <//>`}
    <${Field} label="Name" required value=${name} onChange=${setName}
      hint=${isRenamed && "Users keep the role. If your identity provider assigns it, also rename it in the members' oidc-roles setting."} />
    <${RuleEditor} drafts=${drafts} onChange=${setDrafts} />
  <//>`;
}

/** @param {DialogProps & { role: Role }} props */
function DeleteRole({ role: { name }, accounts, onClose, onDone }) {
  const users = usersOf(name, accounts);
  const now = accounts.roles.find((role) => role.name === name);
  const remove = async () => {
    await send("DELETE", "roles", { name });
    onDone(`Deleted the role ${name}.`);
  };
  return html`<${FormDialog} title=${`Delete ${name}?`} kind="danger" submit="Delete role" disabled=${!now} onSubmit=${remove} onClose=${onClose}>
    ${now
      ? html`
          <p>${users.length > 0 ? `This removes the role from ${plural(users.length, "user")} immediately: ${listNames(users)}.` : "No account has this role."}</p>
          <${ProviderRules} role=${name} />
          <h3>Permissions</h3>
          <${RuleList} rules=${now.rules} />
        `
      : html`<p>This role no longer exists.</p>`}
  <//>`;
}

/** Returns the identity provider's rules that can give a role, or `null` if the user may not see them. @param {string} role @param {AbortSignal} signal */
async function loadProviderRules(role, signal) {
  if (!(await get("/v1/auth/login", {}, signal)).oidc) return [];
  if (!isClusterUser()) return null;
  /** @type {{ settings: { name: string, value: string }[] }} */
  const { settings } = await get("/v1/config", {}, signal);
  return listProviderRules(settings.find(({ name }) => name === "oidc-roles")?.value ?? "", role, shownNamespace());
}

/** People who sign in with an identity provider have no account, so no list names them. @param {{ role: string }} props */
function ProviderRules({ role }) {
  const { data: rules, error } = useLoaded((signal) => loadProviderRules(role, signal), [role]);
  if (rules?.length) {
    return html`<${Notice} tone="warn" title="People who sign in with your identity provider can have this role">
      <p>They lose it too. These rules in <code>oidc-roles</code> can give it:</p>
      ${rules.map((rule) => html`<p><code>${rule}</code></p>`)}
    <//>`;
  }
  return (rules === null || error) && html`<p>An identity provider may give it to others, who then lose it too.</p>`;
}
