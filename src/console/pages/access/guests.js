// The cluster's users who have roles in this namespace, and the dialogs that add, edit and remove one.
import { useState } from "../../vendor/hooks.js";
import { tenureCommand } from "../../core/commands.js";
import { html } from "../../core/html.js";
import { identity } from "../../core/session.js";
import { Button, Field, FormDialog } from "../../parts/controls.js";
import { Command } from "../../parts/copy.js";
import { Empty, Notice } from "../../parts/feedback.js";
import { Badge } from "../../parts/figures.js";
import { send } from "./accounts.js";
import { List, Name, RoleBadges, RoleChooser, keepExisting, listNames } from "./shared.js";

/** @typedef {import("./accounts.js").Guest} Guest @typedef {import("./shared.js").DialogProps} DialogProps */

/** @param {string} name */
const isMe = (name) => identity.value?.is_guest && identity.value.user === name;

/** @param {import("./shared.js").ListProps} props */
export function Guests({ accounts: { guests }, open }) {
  /** @param {(props: DialogProps & { guest: Guest }) => unknown} Dialog @param {Guest} [guest] */
  const opener = (Dialog, guest) => () => open((props) => html`<${Dialog} guest=${guest} ...${props} />`);
  /** @type {{ title: string, cell: (guest: Guest) => import("./shared.js").Children }[]} */
  const columns = [
    { title: "Name", cell: ({ name }) => html`<${Name} icon="user" name=${name}>${isMe(name) && html`<${Badge}>you<//>`}<//>` },
    { title: "Roles", cell: ({ roles }) => html`<${RoleBadges} roles=${roles} />` },
    { title: "", cell: (guest) => html`
      <${Button} kind="quiet" icon="pencil" label=${`Edit the roles of ${guest.name}`} onClick=${opener(EditGuest, guest)} />
      <${Button} kind="quiet" icon="trash" label=${`Remove ${guest.name}`} onClick=${opener(RemoveGuest, guest)} />
    ` },
  ];
  return html`<${List} list="guests" rows=${guests} columns=${columns} rowKey=${(/** @type {Guest} */ { name }) => name}
    textOf=${(/** @type {Guest} */ { name, roles }) => [name, ...roles]} add="New guest" onAdd=${opener(EditGuest)}>
    <${Empty} icon="users" title="No guests yet">
      <p>A guest is a user of the cluster who has roles here, so that one account works in several namespaces.</p>
      <${Command} text=${tenureCommand("guest set ann reader")} />
    <//>
  <//>`;
}

/** Without `guest`, it adds one. @param {DialogProps & { guest?: Guest }} props */
function EditGuest({ guest, accounts, onClose, onDone }) {
  const [name, setName] = useState(guest?.name ?? "");
  const [chosen, setChosen] = useState(guest?.roles ?? []);
  const roles = keepExisting(chosen, accounts);
  const now = accounts.guests.find((other) => other.name === name)?.roles ?? [];
  const save = async () => {
    await send("PUT", "guests", { name, body: { roles }, messages: { "user-not-found": `The cluster has no user ${name}.` } });
    onDone(`Saved the roles of ${name}.`);
  };
  return html`<${FormDialog} title=${guest ? `Roles of ${name}` : "New guest"} submit="Save" disabled=${roles.length === 0}
    onSubmit=${save} onClose=${onClose}>
    ${!guest && html`<${Field} label="Name" required value=${name} onChange=${setName} hint="The name of a user of the cluster." />`}
    ${String(now) !== String(guest?.roles ?? []) && html`<${Notice} tone="warn" title="Saving replaces other roles">
      <p>The roles of ${name} here are now: ${listNames(now) || "none"}.</p>
    <//>`}
    <${RoleChooser} roles=${accounts.roles} chosen=${chosen} onChange=${setChosen} />
    ${isMe(name) && !roles.includes("root") && html`<${Notice} tone="warn" title="Without the role root, you cannot undo this" />`}
  <//>`;
}

/** @param {DialogProps & { guest: Guest }} props */
function RemoveGuest({ guest: { name }, onClose, onDone }) {
  const remove = async () => {
    await send("DELETE", "guests", { name, messages: { "user-not-found": "This guest has already been removed." } });
    onDone(`Removed the guest ${name}.`);
  };
  return html`<${FormDialog} title=${`Remove ${name}?`} kind="danger" submit="Remove guest" onSubmit=${remove} onClose=${onClose}>
    <p><strong>${name}</strong> loses access to this namespace immediately. The account is not deleted.${isMe(name) && " This is your own account."}</p>
  <//>`;
}
