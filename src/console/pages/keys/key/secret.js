// The tab "Value" of a secret key. The editor opens only with the real value, so a mask can never be saved.
import { useLayoutEffect, useRef } from "../../../vendor/hooks.js";
import { parseName } from "../../../core/entries.js";
import { html } from "../../../core/html.js";
import { canUnmask, unmask } from "../../../core/secrets.js";
import { Notice, Problem } from "../../../parts/feedback.js";
import { Mask, RevealButton, Withheld, useReveal } from "../../../parts/secret.js";
import { FieldHelp } from "./schema.js";
import { ValueTab } from "./value.js";

/** A click reveals one version. The next one is masked again, whoever writes it. @param {Parameters<typeof ValueTab>[0]} props */
export function SecretValueTab(props) {
  const { name, snapshot, source, schemas, draft, canWrite, news } = props;
  const state = useReveal(() => unmask(parseName(name), source, source.mod_revision), source.mod_revision);
  const { revealed } = state;
  const root = useRef(/** @type {HTMLElement | null} */ (null));
  const hadFocus = root.current?.contains(document.activeElement);
  // The focus must not disappear with the editor. On the button, a space that the user is still typing would reveal the new value.
  useLayoutEffect(() => void (hadFocus && document.activeElement === document.body && root.current?.focus()), [revealed]);
  if (!canUnmask(parseName(name), source)) {
    return html`<div class="stack"><${Withheld} />${news && html`<${Notice} title=${news} />`}<${FieldHelp} schemas=${schemas} /></div>`;
  }
  return html`<div class="stack key-secret" tabindex="-1" ref=${root}>
    <div class="row">
      <${RevealButton} state=${state} />
      ${!revealed && html`<${Mask} />`}
      <span class="dim small">This value is secret.${!revealed && canWrite && " Reveal it to edit it."}</span>
    </div>
    <${Problem} error=${state.error} />
    ${!revealed && (draft || news) && html`<${Notice} tone=${draft ? "warn" : "accent"} title=${news}>
      ${draft && html`<p>Your draft is still here. Reveal the value to continue editing.</p>`}
    <//>`}
    ${revealed
      ? html`<${ValueTab} ...${props} source=${revealed} snapshot=${{ ...snapshot, entry: snapshot.entry && revealed }} />`
      : html`<${FieldHelp} schemas=${schemas} />`}
  </div>`;
}
