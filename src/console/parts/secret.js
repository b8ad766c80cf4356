// What is shown in place of a secret value, and the button that reveals it.
import { useState } from "../vendor/hooks.js";
import { html } from "../core/html.js";
import { Button, useAction } from "./controls.js";
import { Diff } from "./diff.js";
import { Problem } from "./feedback.js";

/** @typedef {{ before?: string, after?: string }} Texts */

/** Every value gets the same mask, so that it does not give away the length. */
export const Mask = () => html`<span class="mask mono dim" role="img" aria-label="Secret value">••••••••</span>`;

/** Stands for a secret that the user cannot reveal. */
export const Withheld = () => html`<div class="row"><${Mask} /><span class="dim small">This value is secret. You may read it only masked.</span></div>`;

/**
 * Keeps a secret in memory from the click that reveals it until it is hidden again, or `version` changes.
 * @template T @param {() => Promise<T>} read @param {unknown} version
 */
export function useReveal(read, version) {
  const { run, isBusy, error } = useAction();
  const [kept, setKept] = useState(/** @type {{ version: unknown, value: T } | null} */ (null));
  if (kept && kept.version !== version) setKept(null);
  const revealed = kept && kept.version === version ? kept.value : undefined;
  const toggle = () => run(async () => setKept(revealed === undefined ? { version, value: await read() } : null));
  return { revealed, toggle, isBusy, error };
}

/** With `name`, the button shows only its icon. @param {{ state: ReturnType<typeof useReveal>, name?: string }} props */
export function RevealButton({ state: { revealed, toggle, isBusy }, name }) {
  const [verb, icon] = revealed === undefined ? ["Reveal", "eye"] : ["Hide", "eye-off"];
  return html`<${Button} kind=${name && "quiet"} icon=${icon} label=${name && `${verb} ${name}`} aria-busy=${isBusy} onClick=${toggle}>${!name && verb}<//>`;
}

/**
 * A `Diff` of secret values. `version` identifies the pair.
 * @param {{ title?: string, read: () => Promise<Texts>, version: unknown, isWithheld?: boolean }} props
 */
export function SecretDiff({ title, read, version, isWithheld }) {
  const state = useReveal(read, version);
  const { revealed } = state;
  return html`<div class="diff-view">
    ${title && html`<h3>${title}</h3>`}
    ${isWithheld ? html`<${Withheld} />` : html`
      <div class="row"><${RevealButton} state=${state} />${!revealed && html`<${Mask} />`}<span class="dim small">This value is secret.</span></div>
      <${Problem} error=${state.error} />
      ${revealed && html`<${Diff} before=${revealed.before ?? ""} after=${revealed.after ?? ""} />`}
    `}
  </div>`;
}
