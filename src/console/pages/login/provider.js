// Signing in with the identity provider: the user confirms a code there, while this page waits.
import { useEffect, useRef, useState } from "../../vendor/hooks.js";
import { ask, hasCode, jsonBody, problemOf, rephrase } from "../../core/api.js";
import { html } from "../../core/html.js";
import { Button } from "../../parts/controls.js";
import { CopyButton } from "../../parts/copy.js";
import { Notice } from "../../parts/feedback.js";
import { toWebLink, waitForConfirmation } from "./device-flow.js";
import { enterConsole, inNamespace, namespaceMessages } from "./session.js";

/** @typedef {{ device_code: string, user_code: string, verification_uri: string, interval_ms: number, namespace: string }} Challenge */

/** @param {object} body @param {string} namespace @param {AbortSignal} [signal] */
const send = (body, namespace, signal) => ask("POST", "/v1/auth/oidc", { ...jsonBody(body), query: inNamespace(namespace), signal });

/** @param {string} namespace @returns {Promise<Challenge>} */
export async function startSignIn(namespace) {
  const challenge = await rephrase(send({}, namespace), namespaceMessages(namespace)).catch((error) => {
    if (!hasCode(error, "not-ready")) throw error;
    throw new Error(`Signing in could not start, because ${error.message}. Try again, or log in with a password.`);
  });
  if (!toWebLink(challenge.verification_uri)) {
    throw new Error("The identity provider sent a link that is not a web address. Tell its administrator.");
  }
  return { ...challenge, namespace };
}

/** `onEnd` gets the error, or nothing if the user cancels. @param {{ challenge: Challenge, onEnd: (error?: Error) => void }} props */
export function Confirmation({ challenge, onEnd }) {
  const { device_code, user_code, verification_uri, interval_ms, namespace } = challenge;
  const [trouble, setTrouble] = useState(/** @type {Error | undefined} */ (undefined));
  const box = useRef(/** @type {HTMLElement | null} */ (null));
  useEffect(() => {
    const stop = new AbortController();
    const poll = () => send({ device_code, cookie: true }, namespace, stop.signal);
    const confirmed = waitForConfirmation({ poll, intervalMs: interval_ms, signal: stop.signal, onTrouble: setTrouble });
    rephrase(confirmed, namespaceMessages(namespace))
      .then(() => enterConsole(namespace))
      .catch((error) => {
        if (stop.signal.aborted) return;
        onEnd(problemOf(error)?.status === 401 ? new Error(`You were not signed in: ${error.message}`) : error);
      });
    box.current?.querySelector("a")?.focus();
    return () => stop.abort();
  }, [challenge]);
  const link = toWebLink(verification_uri);
  return html`<div class="stack" ref=${box}>
    <p id="code-step">Confirm this code with your identity provider.</p>
    <div class="user-code"><code id="user-code">${user_code}</code><${CopyButton} text=${user_code} label="Copy the code" /></div>
    <${Button} kind="primary" icon="external-link" href=${link?.href} target="_blank" rel="noopener noreferrer" aria-describedby="code-step user-code">
      Open ${link?.host}
    <//>
    ${trouble
      ? html`<${Notice} tone="warn" title="Still trying"><p>The last check failed: ${trouble.message}</p><//>`
      : html`<p class="dim small waiting" role="status"><span class="dot accent"></span>Waiting for you to confirm…</p>`}
    <${Button} onClick=${() => onEnd()}>Cancel<//>
  </div>`;
}
