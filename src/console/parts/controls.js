// Buttons, fields, forms and dialogs.
import { useId, useLayoutEffect, useRef, useState } from "../vendor/hooks.js";
import { isOutage, problemOf } from "../core/api.js";
import { useUnmountSignal } from "../core/hooks.js";
import { html } from "../core/html.js";
import { connection } from "../core/session.js";
import { ActionProblem } from "./feedback.js";
import { Icon } from "./icon.js";

/** @typedef {import("../core/html.js").Children} Children */
/** @typedef {"primary" | "danger" | "quiet" | "quiet danger"} Kind */

/**
 * A button, or with `href` a link that looks like one. Without children it shows only its icon, and needs a `label`.
 * @param {{ kind?: Kind, icon?: import("./icon.js").IconName, label?: string, href?: string, children?: Children, [attribute: string]: unknown }} props
 */
export function Button({ kind, icon, label, href, children, ...attributes }) {
  const shared = { class: `button ${kind ?? ""} ${children ? "" : "square"}`, "aria-label": label, title: children ? undefined : label, ...attributes };
  const content = html`${icon && html`<${Icon} name=${icon} />`}${children}`;
  return href ? html`<a href=${href} ...${shared}>${content}</a>` : html`<button type="button" ...${shared}>${content}</button>`;
}

const OUTCOME_UNKNOWN = "The connection is back. Your change may or may not have been made, so check before you try again.";

/**
 * Runs what the user has asked for, one call at a time, and keeps its error for a `Problem`. The error of an outage ends
 * with the outage. If the outcome is unknown, a warning stays, unless the page itself `showsOutcome`.
 */
export function useAction({ showsOutcome = false } = {}) {
  const [state, setState] = useState(/** @type {{ isBusy?: boolean, error?: Error }} */ ({}));
  const isRunning = useRef(false);
  useLayoutEffect(() => {
    if (!isOutage(state.error)) return undefined;
    const needsCheck = problemOf(state.error)?.applied === "unknown" && !showsOutcome;
    return connection.subscribe(() => connection.value.state === "live" && setState(needsCheck ? { error: new Error(OUTCOME_UNKNOWN) } : {}));
  }, [state.error]);
  /** @param {() => unknown} action */
  const run = async (action) => {
    if (isRunning.current) return;
    isRunning.current = true;
    setState({ isBusy: true });
    try {
      await action();
      setState({});
    } catch (error) {
      setState({ error: /** @type {Error} */ (error) });
    } finally {
      isRunning.current = false;
    }
  };
  return { run, isBusy: state.isBusy ?? false, error: state.error };
}

/**
 * A labelled input. With `options` it is a list to choose from.
 * @param {{ label: string, value: string, onChange: (value: string) => void, hint?: Children, hideLabel?: boolean,
 *   options?: { value: string, title: string }[], [attribute: string]: unknown }} props
 */
export function Field({ label, value, onChange, hint, hideLabel, options, ...attributes }) {
  const id = useId();
  const onInput = (/** @type {{ currentTarget: HTMLInputElement }} */ event) => onChange(event.currentTarget.value);
  const shared = { id, value, onInput, "aria-describedby": hint ? `${id}-hint` : undefined, ...attributes };
  return html`<div class="field">
    <label for=${id} class=${hideLabel ? "visually-hidden" : undefined}>${label}</label>
    ${options
      ? html`<select ...${shared}>${options.map(({ value, title }) => html`<option key=${value} value=${value}>${title}</option>`)}</select>`
      : html`<input spellcheck=${false} autocapitalize="off" autocomplete="off" ...${shared} />`}
    ${hint && html`<span id=${`${id}-hint`} class="dim small">${hint}</span>`}
  </div>`;
}

/**
 * A date and time in the user's time zone. `toLocalTime` and `parseLocalTime` convert its value.
 * `max` keeps the year to four digits, because longer ones cannot be parsed.
 * @param {{ label: string, value: string, onChange: (value: string) => void, [attribute: string]: unknown }} props
 */
export const TimeField = (props) => html`<${Field} type="datetime-local" step="1" max="9999-12-31T23:59:59"
  hint=${props.value ? "In your time zone." : "Enter a date and a time."} ...${props} />`;

/** The page's search field, which `/` goes to. @param {{ label: string, value: string, onChange: (value: string) => void, [attribute: string]: unknown }} props */
export const SearchField = ({ label, ...rest }) => html`<div class="search">
  <${Icon} name="search" /><${Field} type="search" hideLabel data-search label=${label} placeholder=${label} ...${rest} /><kbd aria-hidden="true">/</kbd>
</div>`;

/** @param {{ checked: boolean, onChange: (checked: boolean) => void, type?: "checkbox" | "radio", children?: Children, [attribute: string]: unknown }} props */
export const Checkbox = ({ checked, onChange, type = "checkbox", children, ...attributes }) => html`<label class="check">
  <input type=${type} checked=${checked} ...${attributes} onChange=${(/** @type {{ currentTarget: HTMLInputElement }} */ event) => onChange(event.currentTarget.checked)} />
  <span>${children}</span>
</label>`;

/**
 * A choice among a few short options, side by side. They are radio buttons, so the arrow keys move between them.
 * @param {{ label: string, options: { value: string, title: string }[], value: string, onChange: (value: string) => void }} props
 */
export function SegmentedControl({ label, options, value, onChange }) {
  const name = useId();
  return html`<div class="segments" role="radiogroup" aria-label=${label}>
    ${options.map((option) => html`<${Checkbox} key=${option.value} type="radio" name=${name}
      checked=${option.value === value} onChange=${() => onChange(option.value)}>${option.title}<//>`)}
  </div>`;
}

/**
 * A form that shows the error of `onSubmit` above its buttons. `actions` go beside the submit button.
 * @param {{ submit: string, onSubmit: () => unknown, kind?: Kind, disabled?: boolean, actions?: Children, children?: Children }} props
 */
export function Form({ submit, onSubmit, kind = "primary", disabled, actions, children }) {
  const { run, isBusy, error } = useAction();
  const send = (/** @type {Event} */ event) => {
    event.preventDefault();
    if (!disabled) run(onSubmit);
  };
  return html`<form class="stack" onSubmit=${send}>
    ${children}
    <${ActionProblem} error=${error} />
    <div class="row form-actions"><${Button} type="submit" kind=${kind} disabled=${disabled} aria-busy=${isBusy}>${submit}<//>${actions}</div>
  </form>`;
}

/**
 * A modal dialog, open for as long as it is rendered. The focus goes back to where it was.
 * @param {{ title: string, onClose: () => void, wide?: boolean, children?: Children }} props
 */
export function Dialog({ title, onClose, wide, children }) {
  const dialog = useRef(/** @type {HTMLDialogElement | null} */ (null));
  useLayoutEffect(() => {
    const element = /** @type {HTMLDialogElement} */ (dialog.current);
    element.showModal();
    /** @type {HTMLElement | null} */ (element.querySelector("input:not([readonly], [data-no-autofocus]), select, textarea"))?.focus();
    return () => element.close();
  }, []);
  return html`<dialog ref=${dialog} class=${wide ? "wide" : undefined} aria-label=${title} onClose=${() => dialog.current && onClose()}>
    <header><h2>${title}</h2><${Button} kind="quiet" icon="x" label="Close" onClick=${onClose} /></header>
    <div class="stack">${children}</div>
  </dialog>`;
}

/**
 * A dialog with a form. It closes when `onSubmit` has succeeded.
 * @param {Parameters<typeof Dialog>[0] & Parameters<typeof Form>[0]} props
 */
export function FormDialog({ title, onClose, wide, onSubmit, actions, ...form }) {
  const closed = useUnmountSignal();
  const submit = async () => {
    await onSubmit();
    // The user may have opened another dialog by now, which must stay open.
    if (!closed.aborted) onClose();
  };
  return html`<${Dialog} title=${title} wide=${wide} onClose=${onClose}>
    <${Form} ...${form} actions=${html`<${Button} onClick=${onClose}>Cancel<//>${actions}`} onSubmit=${submit} />
  <//>`;
}
