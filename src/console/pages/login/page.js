// The log-in page: with a password, a token or the identity provider.
import { useEffect, useLayoutEffect, useRef, useState } from "../../vendor/hooks.js";
import { get } from "../../core/api.js";
import { useLoaded } from "../../core/hooks.js";
import { html } from "../../core/html.js";
import { chooseNamespace, connection, namespace } from "../../core/session.js";
import { Button, Field, Form, useAction } from "../../parts/controls.js";
import { Notice, Problem } from "../../parts/feedback.js";
import { checkSession } from "../../shell/monitor.js";
import { toWebLink } from "./device-flow.js";
import { Confirmation, startSignIn } from "./provider.js";
import { examineSession, inNamespace, logInWithPassword, logInWithToken } from "./session.js";

/** @typedef {{ password: boolean, oidc: { issuer: string } | null }} LoginWays */

export default function Login() {
  /** @type {import("../../core/hooks.js").Loaded<LoginWays>} */
  const { data: ways } = useLoaded((signal) => get("/v1/auth/login", inNamespace(""), signal), [], { every: 5000 });
  const [name, setName] = useState(namespace.value);
  const [usesToken, setUsesToken] = useState(false);
  const [challenge, setChallenge] = useState(/** @type {import("./provider.js").Challenge | undefined} */ (undefined));
  const signIn = useAction();
  // The monitor rests while nobody is logged in, but the connection may return, or authentication be turned off.
  useEffect(() => void (ways && (!ways.password || connection.value.state !== "live") && checkSession()), [ways]);
  const endSignIn = (/** @type {Error | undefined} */ error) => {
    setChallenge(undefined);
    if (error) signIn.run(() => Promise.reject(error));
  };
  const provider = ways?.oidc && (toWebLink(ways.oidc.issuer)?.hostname ?? ways.oidc.issuer);
  return html`
    <section class="card stack">
      <header>
        <img src="icon.svg" alt="" width="48" height="48" />
        <h1>Log in to Tenure</h1>
        <p class="dim">${location.host}</p>
      </header>
      ${!isSecureContext && html`<${Notice} tone="warn" title="This connection is not encrypted">
        <p>You can log in only over HTTPS or on localhost. Give the member a certificate, or use an SSH tunnel.</p>
      <//>`}
      ${challenge
        ? html`<${Confirmation} challenge=${challenge} onEnd=${endSignIn} />`
        : isSecureContext && html`
            <${SessionNotice} />
            <${Credentials} key=${usesToken} usesToken=${usesToken} name=${name} onName=${setName} />
            <p class="divider dim small">or</p>
            <div class="other-ways">
              ${provider && html`<${Button} icon="shield-check" aria-busy=${signIn.isBusy}
                onClick=${() => signIn.run(async () => setChallenge(await startSignIn(name.trim())))}>Sign in with ${provider}<//>`}
              <${Button} icon=${usesToken ? "user" : "ticket"} onClick=${() => setUsesToken(!usesToken)}>Use a ${usesToken ? "password" : "token"}<//>
            </div>
            <${Problem} error=${signIn.error} />
          `}
    </section>
    <p class="dim small">Forgot your password? An administrator can set a new one.</p>
  `;
}

/** @param {{ usesToken: boolean, name: string, onName: (name: string) => void }} props */
function Credentials({ usesToken, name, onName }) {
  const [user, setUser] = useState("");
  const [secret, setSecret] = useState("");
  const box = useRef(/** @type {HTMLElement | null} */ (null));
  useLayoutEffect(() => box.current?.querySelector("input")?.focus(), []);
  const logIn = () => (usesToken ? logInWithToken(secret.trim(), name.trim()) : logInWithPassword(user, secret, name.trim()));
  return html`<div ref=${box}><${Form} submit="Log in" onSubmit=${logIn}>
    ${!usesToken && html`<${Field} label="User" required autocomplete="username" value=${user} onChange=${setUser} />`}
    <${Field} label=${usesToken ? "Token" : "Password"} type="password" required autocomplete=${usesToken ? "off" : "current-password"}
      value=${secret} onChange=${setSecret} />
    <${Field} label="Namespace" placeholder="default" hint="Leave it empty unless you work in a namespace." value=${name} onChange=${onName} />
  <//></div>`;
}

/** Says why the user is here. */
function SessionNotice() {
  const { data: session } = useLoaded(examineSession, []);
  if (session === "ended") return html`<${Notice} title="Your session has ended"><p>Log in again to continue.</p><//>`;
  return session === "elsewhere" && namespace.value && html`<${Notice} tone="warn" title=${`You have no permissions in the namespace ${namespace.value}`}>
    <p>Log in as one of its users, or go back.</p>
    <p><${Button} onClick=${() => chooseNamespace("")}>Back to your namespace<//></p>
  <//>`;
}
