// Says that authentication is off, and turns it on in the same steps as `tenure auth enable`.
import { useState } from "../../vendor/hooks.js";
import { toast } from "../../core/announce.js";
import { ask, hasCode, jsonBody } from "../../core/api.js";
import { tenureCommand } from "../../core/commands.js";
import { html } from "../../core/html.js";
import { Button, FormDialog } from "../../parts/controls.js";
import { Command } from "../../parts/copy.js";
import { Notice } from "../../parts/feedback.js";
import { logInAgain, send } from "./accounts.js";
import { useNewPassword } from "./shared.js";

/** Authentication is the whole cluster's, whichever namespace is shown. */
const query = { ns: "default" };

export function AuthenticationOff() {
  const [isOpen, setOpen] = useState(false);
  return html`
    <${Notice} tone="warn" title="Authentication is off">
      <p>Anyone who can open this page has full access. Create roles, users and tokens, and give every client its credentials before you turn authentication on.</p>
      <div class="row enable"><${Button} icon="lock" onClick=${() => setOpen(true)}>Turn authentication on<//><${Command} text=${tenureCommand("auth enable", query.ns)} /></div>
    <//>
    ${isOpen && html`<${EnableDialog} onClose=${() => setOpen(false)} />`}
  `;
}

/** @param {{ onClose: () => void }} props */
function EnableDialog({ onClose }) {
  const newPassword = useNewPassword("Password of root");
  const enable = async () => {
    const password = newPassword.read();
    await setUpRoot(password);
    await ask("PUT", "/v1/auth", { ...jsonBody({ enabled: true }), query });
    await logInAgain("root", password, query.ns);
    toast("Turned authentication on.");
  };
  return html`<${FormDialog} title="Turn authentication on" kind="danger" submit="Turn it on" onSubmit=${enable} onClose=${onClose}>
    <p>This creates the cluster's user <strong>root</strong>, or sets its password if it exists, and logs you in as root.</p>
    ${newPassword.fields}
    <${Notice} tone="warn" title="Clients without credentials will be refused immediately">
      <p>This applies to every namespace. To undo it, run <code>${tenureCommand("auth disable", query.ns)}</code>.</p>
      ${!isSecureContext && html`<p>This connection is not encrypted, so your browser cannot stay logged in. You will need HTTPS or localhost.</p>`}
    <//>
  <//>`;
}

/** @param {string} password */
async function setUpRoot(password) {
  /** @type {import("./accounts.js").User | undefined} */
  const root = await send("GET", "users", { name: "root", query }).catch((error) => {
    if (!hasCode(error.cause, "user-not-found")) throw error;
  });
  const body = { password, roles: [...new Set([...(root?.roles ?? []), "root"])] };
  await (root ? send("PATCH", "users", { name: "root", query, body }) : send("POST", "users", { query, body: { name: "root", ...body } }));
}
