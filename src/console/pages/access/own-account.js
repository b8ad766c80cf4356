// The account of the user who is logged in: its rights and its password.
import { useState } from "../../vendor/hooks.js";
import { toast } from "../../core/announce.js";
import { isRefusal } from "../../core/api.js";
import { useLoaded } from "../../core/hooks.js";
import { html } from "../../core/html.js";
import { Field, Form } from "../../parts/controls.js";
import { CopyAsCurl } from "../../parts/copy.js";
import { Empty, Loaded } from "../../parts/feedback.js";
import { Card, Facts } from "../../parts/layout.js";
import { listNamespaceRoles, logInAgain, rephraseField, send } from "./accounts.js";
import { RuleList } from "./rule-editor.js";
import { RoleBadges, useNewPassword } from "./shared.js";

/** @param {{ me: import("../../core/session.js").Identity }} props */
export function OwnAccount({ me: { user, user_namespace, roles, namespace_roles, rules = [] } }) {
  if (!user) {
    return html`<${Card} flush><${Empty} icon="lock-open" title="You have no account"><p>No login is needed while authentication is off.</p><//><//>`;
  }
  return html`<div class="own-account">
    <${Card} title="Your permissions" icon="shield-check" actions=${html`<${CopyAsCurl} path="/v1/auth/whoami" />`}>
      <${Facts} items=${{ User: user, "Belongs to": user_namespace === "default" ? "the cluster" : `the namespace ${user_namespace}`,
        Roles: html`<${RoleBadges} roles=${roles} />`,
        ...(namespace_roles && { "In namespaces": html`<${RoleBadges} roles=${listNamespaceRoles({ namespace_roles })} />` }) }} />
      <h3>Allowed actions</h3>
      ${rules.length > 0
        ? html`<${RuleList} label="Your permissions" rules=${rules} max=${50} />`
        : html`<p class="dim">None. Ask an administrator for a role.</p>`}
    <//>
    <${Card} title="Your password" icon="key-round"><${OwnPassword} user=${user} ns=${user_namespace} /><//>
  </div>`;
}

/** @param {{ user: string, ns?: string }} props */
function OwnPassword({ user, ns }) {
  const [changes, setChanges] = useState(0);
  // The identity provider's users have no record here.
  const load = (/** @type {AbortSignal} */ signal) => send("GET", "users", { name: user, query: { ns }, signal }).then(
    (/** @type {import("./accounts.js").User} */ { has_password }) => has_password,
    (error) => (isRefusal(error.cause ?? error) ? false : Promise.reject(error)),
  );
  return html`<${Loaded} state=${useLoaded(load, [])}>${(/** @type {boolean} */ hasPassword) => hasPassword
    ? html`<${PasswordForm} key=${changes} user=${user} ns=${ns} onChanged=${() => setChanges(changes + 1)} />`
    : html`<p class="dim">You have no password here. You log in with a token, a certificate or your identity provider.</p>`}<//>`;
}

/** @param {{ user: string, ns?: string, onChanged: () => void }} props */
function PasswordForm({ user, ns, onChanged }) {
  const [current, setCurrent] = useState("");
  const newPassword = useNewPassword();
  const change = async () => {
    const password = newPassword.read();
    await send("PATCH", "users", { name: user, query: { ns }, body: { current_password: current, password } })
      .catch(rephraseField("current_password", "This is not your current password."));
    await logInAgain(user, password, ns);
    toast("Changed your password. Your other sessions and your tokens were revoked.");
    onChanged();
  };
  return html`<${Form} submit="Change password" onSubmit=${change}>
    <${Field} label="Current password" type="password" required autocomplete="current-password" value=${current} onChange=${setCurrent} />
    ${newPassword.fields}
    <p class="dim small">This ends your other sessions and revokes your tokens.</p>
  <//>`;
}
