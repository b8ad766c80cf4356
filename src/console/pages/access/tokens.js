// The list of named tokens, and the dialogs that create, replace and revoke one.
import { useState } from "../../vendor/hooks.js";
import { tenureCommand } from "../../core/commands.js";
import { dateTime, duration } from "../../core/format.js";
import { useNow } from "../../core/hooks.js";
import { html } from "../../core/html.js";
import { Button, Checkbox, Dialog, Field, Form, FormDialog } from "../../parts/controls.js";
import { Command } from "../../parts/copy.js";
import { Empty, Notice } from "../../parts/feedback.js";
import { Ago, Badge } from "../../parts/figures.js";
import { revokeToken, send } from "./accounts.js";
import { List, Name, RoleBadges, RoleChooser, keepExisting } from "./shared.js";
import { EditRoles } from "./users.js";

/** @typedef {import("./accounts.js").Token} Token @typedef {import("./shared.js").DialogProps} DialogProps */

const EXPIRES_SOON_MS = 7 * 86_400_000;

/** @param {import("./shared.js").ListProps} props */
export function Tokens({ accounts: { tokens, users }, open }) {
  const owners = new Map(users.map((user) => [user.name, user]));
  /** @param {(props: DialogProps & { token: Token }) => unknown} Content @param {Token} [token] */
  const opener = (Content, token) => () => open((props) => html`<${Content} token=${token} ...${props} />`);
  /** @type {{ title: string, cell: (token: Token) => import("./shared.js").Children }[]} */
  const columns = [
    { title: "Name", cell: ({ name, id }) => html`<${Name} icon="ticket" name=${name}><div class="dim mono">${id}</div><//>` },
    { title: "Acts as", cell: ({ user }) => user },
    { title: "Roles", cell: ({ user }) => html`<${RoleBadges} roles=${owners.get(user)?.roles ?? []} />` },
    { title: "Created", cell: ({ created_at }) => html`<${Ago} at=${created_at} />` },
    { title: "Last used", cell: ({ last_used_at }) => (last_used_at ? html`<${Ago} at=${last_used_at} />` : html`<span class="dim">never</span>`) },
    { title: "Expires", cell: ({ expires_at }) => (expires_at ? html`<${Expiry} at=${expires_at} />` : html`<span class="dim">never</span>`) },
    { title: "", cell: (token) => html`
      <${Button} kind="quiet" icon="pencil" label=${`Edit the roles of ${token.user}`} disabled=${!owners.has(token.user)}
        onClick=${() => open((props) => html`<${EditRoles} user=${owners.get(token.user)} ...${props} />`)} />
      <${Button} kind="quiet" icon="refresh-cw" label=${`Replace ${token.name}`} onClick=${opener(NewToken, token)} />
      <${Button} kind="quiet" icon="trash" label=${`Revoke ${token.name}`} onClick=${opener(RevokeToken, token)} />
    ` },
  ];
  const rows = tokens.toSorted((one, other) => one.name.localeCompare(other.name));
  return html`<${List} list="tokens" rows=${rows} columns=${columns} rowKey=${(/** @type {Token} */ { id }) => id}
    textOf=${(/** @type {Token} */ { name, user, id }) => [name, user, id]} add="New token" onAdd=${opener(NewToken)}>
    <${Empty} icon="ticket" title="No tokens yet">
      <p>A token lets a program authenticate without a password. You can revoke it at any time.</p>
      <${Command} text=${tenureCommand("token add ci --role reader --lasts 90d")} />
    <//>
  <//>`;
}

/** @param {{ at: string }} props */
function Expiry({ at }) {
  const left = Date.parse(at) - useNow();
  const text = html`<time datetime=${at} title=${dateTime(at)}>${left > 0 ? `in ${duration(left)}` : "expired"}</time>`;
  return left > EXPIRES_SOON_MS ? text : html`<${Badge} tone=${left > 0 ? "warn" : "bad"}>${text}<//>`;
}

/** Returns the lifetime that a token was created with, in the largest unit that fits. @param {Token} token */
function lifetimeOf({ created_at, expires_at }) {
  if (!expires_at) return "";
  const seconds = Math.max(1, Math.round((Date.parse(expires_at) - Date.parse(created_at)) / 1000));
  const [unit, size] = Object.entries({ d: 86_400, h: 3600, m: 60 }).find(([, size]) => seconds % size === 0) ?? ["s", 1];
  return `${seconds / size}${unit}`;
}

/** With a `token`, the new one replaces it. @param {DialogProps & { token?: Token }} props */
function NewToken({ token: old, accounts, onClose, onDone }) {
  const [name, setName] = useState(old?.name ?? "");
  const [ttl, setTtl] = useState(old ? lifetimeOf(old) : "90d");
  const [hasOwnUser, setHasOwnUser] = useState(!old);
  const [user, setUser] = useState(old?.user ?? "");
  const [roles, setRoles] = useState(/** @type {string[]} */ ([]));
  const [secret, setSecret] = useState("");
  const create = async () => {
    if (hasOwnUser && accounts.users.some((one) => one.name === name)) {
      throw new Error(`A user named ${name} already exists. Choose another name, or let the token act as that user.`);
    }
    const holder = hasOwnUser ? { roles: keepExisting(roles, accounts) } : { user };
    setSecret((await send("POST", "tokens", { body: { name, ttl: ttl || undefined, ...holder } })).token);
    onDone(`Created the token ${name}.`);
  };
  if (secret) return html`<${Secret} name=${name} secret=${secret} old=${old} onClose=${onClose} onDone=${onDone} />`;
  const suggestions = accounts.users.filter((one) => one.name.includes(user)).slice(0, 50);
  return html`<${Dialog} title=${old ? `Replace ${old.name}` : "New token"} onClose=${onClose}>
    <${Form} submit="Create" onSubmit=${create} actions=${html`<${Button} onClick=${onClose}>Cancel<//>`}>
      ${old && html`<p>A token cannot be changed. This creates a new one with a new secret. You can revoke the old token after you have copied the secret.</p>`}
      <${Field} label="Name" required placeholder="such as ci" value=${name} onChange=${setName} />
      <${Field} label="Lifetime" pattern="([0-9]+[smhd])+" placeholder="never expires"
        hint="Such as 12h or 90d. Leave it empty for a token that never expires." value=${ttl} onChange=${setTtl} />
      <fieldset>
        <legend>Acts as</legend>
        <${Checkbox} type="radio" name="holder" checked=${hasOwnUser} onChange=${() => setHasOwnUser(true)}>A new user with the token's name<//>
        <${Checkbox} type="radio" name="holder" checked=${!hasOwnUser} onChange=${() => setHasOwnUser(false)}>An existing user<//>
      </fieldset>
      ${hasOwnUser
        ? html`<${RoleChooser} roles=${accounts.roles} chosen=${roles} onChange=${setRoles} />`
        : html`
            <${Field} label="User" required list="token-users" value=${user} onChange=${setUser} />
            <datalist id="token-users">${suggestions.map((one) => html`<option value=${one.name} />`)}</datalist>
          `}
    <//>
  <//>`;
}

/**
 * The old token is revoked only after the secret was shown, because this tab's own session may depend on it.
 * @param {Omit<DialogProps, "accounts"> & { name: string, secret: string, old?: Token }} props
 */
function Secret({ name, secret, old, onClose, onDone }) {
  const finish = async () => {
    if (old) {
      await revokeToken(old);
      onDone(`Replaced the token ${old.name}.`);
    }
    onClose();
  };
  return html`<${Dialog} title=${`Secret of the token ${name}`} onClose=${onClose}>
    <${Form} submit=${old ? "Revoke the old token" : "Done"} kind=${old ? "danger" : "primary"} onSubmit=${finish}
      actions=${old && html`<${Button} onClick=${onClose}>Keep both for now<//>`}>
      <${Notice} tone="warn" title="Copy it now"><p>It will not be shown again.</p><//>
      <${Command} text=${secret} label="Copy the token" />
      <p class="dim">Programs send it as a bearer token. The command line reads it from <code>TENURE_TOKEN</code>.</p>
      ${old && html`<p>The old token <code>${old.id}</code> works until you revoke it.</p>`}
    <//>
  <//>`;
}

/** @param {DialogProps & { token: Token }} props */
function RevokeToken({ token, onClose, onDone }) {
  const revoke = async () => {
    await revokeToken(token);
    onDone(`Revoked the token ${token.name}.`);
  };
  return html`<${FormDialog} title=${`Revoke ${token.name}?`} kind="danger" submit="Revoke token" onSubmit=${revoke} onClose=${onClose}>
    <p>Programs that use the token <code>${token.id}</code> lose access immediately. The user <strong>${token.user}</strong> is not deleted.</p>
  <//>`;
}
