// The list of users, and the dialogs that create, edit and delete one.
import { useState } from "../../vendor/hooks.js";
import { tenureCommand } from "../../core/commands.js";
import { plural } from "../../core/format.js";
import { useLoaded } from "../../core/hooks.js";
import { html } from "../../core/html.js";
import { identity } from "../../core/session.js";
import { Button, Checkbox, Field, FormDialog } from "../../parts/controls.js";
import { Command } from "../../parts/copy.js";
import { Empty, Loaded, Notice } from "../../parts/feedback.js";
import { Ago, Badge } from "../../parts/figures.js";
import { isMe, listNamespaceRoles, logInAgain, send } from "./accounts.js";
import { List, Name, RoleBadges, RoleChooser, keepExisting, listNames, useNewPassword } from "./shared.js";

/**
 * @typedef {import("./accounts.js").User} User
 * @typedef {import("./shared.js").DialogProps} DialogProps
 * @typedef {{ tokens: { name: string }[], leases: string[], claims: { kind: string, name: string }[], more: number }} Holdings
 */

/** @param {import("./shared.js").ListProps} props */
export function Users({ accounts: { users, tokens }, open }) {
  const tokensOf = Map.groupBy(tokens, ({ user }) => user);
  const describeLogin = (/** @type {User} */ { name, has_password }) => {
    const owned = tokensOf.get(name);
    const ways = [has_password && "password", owned && plural(owned.length, "token")].filter(Boolean);
    return ways.join(", ") || html`<span class="dim">certificate only</span>`;
  };
  /** @param {(props: DialogProps & { user: User }) => unknown} Dialog @param {User} user */
  const opener = (Dialog, user) => () => open((props) => html`<${Dialog} user=${user} ...${props} />`);
  /** @type {{ title: string, cell: (user: User) => import("./shared.js").Children }[]} */
  const columns = [
    { title: "Name", cell: ({ name }) => html`<${Name} icon="user" name=${name}>${isMe(name) && html`<${Badge}>you<//>`}<//>` },
    { title: "Roles", cell: (user) => html`<${RoleBadges} roles=${[...user.roles, ...listNamespaceRoles(user)]} />` },
    { title: "Logs in with", cell: describeLogin },
    { title: "Last login", cell: ({ last_login_at: at }) => (at ? html`<${Ago} at=${at} />` : html`<span class="dim">not recorded</span>`) },
    { title: "", cell: (user) => html`
      <${Button} kind="quiet" icon="pencil" label=${`Edit the roles of ${user.name}`} onClick=${opener(EditRoles, user)} />
      <${Button} kind="quiet" icon="key-round" label=${`Set the password of ${user.name}`} onClick=${opener(SetPassword, user)} />
      <${Button} kind="quiet" icon="trash" label=${`Delete ${user.name}`} onClick=${opener(DeleteUser, user)} />
    ` },
  ];
  return html`<${List} list="users" rows=${users} columns=${columns} rowKey=${(/** @type {User} */ { name }) => name}
    textOf=${(/** @type {User} */ user) => [user.name, ...user.roles, ...listNamespaceRoles(user)]}
    add="New user" onAdd=${() => open((props) => html`<${NewUser} ...${props} />`)}>
    <${Empty} icon="users" title="No users yet">
      <p>A user is a person or a program. Its roles determine its permissions.</p>
      <${Command} text=${tenureCommand("user add ann --role reader")} />
    <//>
  <//>`;
}

/** @param {DialogProps} props */
function NewUser({ accounts, onClose, onDone }) {
  const [name, setName] = useState("");
  const [password, setPassword] = useState("");
  const [roles, setRoles] = useState(/** @type {string[]} */ ([]));
  const create = async () => {
    await send("POST", "users", { body: { name, password: password || undefined, roles: keepExisting(roles, accounts) } });
    onDone(`Created the user ${name}.`);
  };
  return html`<${FormDialog} title="New user" submit="Create" onSubmit=${create} onClose=${onClose}>
    <${Field} label="Name" required value=${name} onChange=${setName} />
    <${Field} label="Password" type="password" autocomplete="new-password" value=${password} onChange=${setPassword}
      hint="Without one, the user needs a token or a certificate." />
    <${RoleChooser} roles=${accounts.roles} chosen=${roles} onChange=${setRoles} />
  <//>`;
}

/** @param {DialogProps & { user: User }} props */
export function EditRoles({ user: { name, roles: before }, accounts, onClose, onDone }) {
  const [chosen, setChosen] = useState(before);
  const now = accounts.users.find((user) => user.name === name);
  const save = async () => {
    // The request replaces all roles, so only this dialog's changes are applied to the newest ones.
    /** @type {User} */
    const { roles } = await send("GET", "users", { name });
    const kept = roles.filter((role) => chosen.includes(role) || !before.includes(role));
    const added = keepExisting(chosen, accounts).filter((role) => !before.includes(role));
    await send("PATCH", "users", { name, body: { roles: [...new Set([...kept, ...added])] } });
    onDone(`Saved the roles of ${name}.`);
  };
  return html`<${FormDialog} title=${`Roles of ${name}`} submit="Save" disabled=${!now} onSubmit=${save} onClose=${onClose}>
    ${!now && html`<${Notice} tone="warn" title="This user was deleted by someone else" />`}
    ${now && String(now.roles) !== String(before) && html`<${Notice} title="This user's roles were changed by someone else">
      <p>They are now: ${listNames(now.roles) || "none"}. Saving applies only what you change here.</p>
    <//>`}
    <${RoleChooser} roles=${accounts.roles} chosen=${chosen} onChange=${setChosen} />
    ${isMe(name) && before.includes("root") && !chosen.includes("root") &&
      html`<${Notice} tone="warn" title="Without the role root, you cannot undo this" />`}
  <//>`;
}

/** @param {DialogProps & { user: User }} props */
function SetPassword({ user: { name }, accounts, onClose, onDone }) {
  const newPassword = useNewPassword();
  const tokens = accounts.tokens.filter(({ user }) => user === name).map((token) => token.name);
  const save = async () => {
    const [password, isOwn, home] = [newPassword.read(), isMe(name), identity.value?.user_namespace];
    await send("PATCH", "users", { name, body: { password } });
    if (isOwn) await logInAgain(name, password, home);
    onDone(`Set the password of ${name}.`);
  };
  return html`<${FormDialog} title=${`Password of ${name}`} submit="Set password" kind=${tokens.length > 0 ? "danger" : "primary"}
    onSubmit=${save} onClose=${onClose}>
    ${newPassword.fields}
    ${tokens.length > 0
      ? html`<${Notice} tone="warn" title=${`This revokes ${plural(tokens.length, "token")}`}>
          <p>A new password ends the user's sessions and revokes these tokens: ${listNames(tokens)}.</p>
        <//>`
      : html`<p class="dim">A new password ends the user's sessions.</p>`}
  <//>`;
}

/** @param {DialogProps & { user: User }} props */
function DeleteUser({ user: { name }, onClose, onDone }) {
  const [endsLeases, setEndsLeases] = useState(false);
  const state = useLoaded((signal) => send("GET", "users", { name, query: { details: true }, signal }), [], { every: 3000 });
  const remove = async () => {
    await send("DELETE", "users", { name, query: { all: endsLeases } });
    onDone(`Deleted the user ${name}.`);
  };
  return html`<${FormDialog} title=${`Delete ${name}?`} kind="danger" submit="Delete user" disabled=${!state.data} onSubmit=${remove} onClose=${onClose}>
    <p><strong>${name}</strong> loses access immediately.${isMe(name) && " This is your own account, so you will be logged out."}</p>
    <${Loaded} state=${state}>${(/** @type {{ holdings: Holdings }} */ { holdings: { tokens, leases, claims, more } }) => html`
      ${tokens.length > 0 && html`<p>This revokes ${plural(tokens.length, "token")}: ${listNames(tokens.map((token) => token.name))}.</p>`}
      ${leases.length > 0 && html`
        <p>
          The user holds ${more > 0 && "at least "}${plural(leases.length, "lease")}${claims.length > 0 &&
          `, with ${listNames(claims.map((claim) => `the ${claim.kind} ${claim.name}`))}`}. Leases stay until they expire.
        </p>
        <${Checkbox} checked=${endsLeases} onChange=${setEndsLeases}>Revoke the leases now, and delete their keys and claims<//>
      `}
    `}<//>
  <//>`;
}
