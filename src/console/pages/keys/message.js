// The optional message that says why a change was made. The member stores it with the revision.
import { count } from "../../core/format.js";
import { html } from "../../core/html.js";
import { Field } from "../../parts/controls.js";

const BYTES_MAX = 1024;

/** Returns why a message cannot be sent, or `undefined` if it can. @param {string} message */
export function findMessageError(message) {
  const { length } = new TextEncoder().encode(message.trim());
  return length > BYTES_MAX ? `Shorten the message: it is ${count(length)} bytes, and the limit is ${count(BYTES_MAX)}.` : undefined;
}

/** Adds a message to the options of a write. @param {import("../../core/api.js").Options} options @param {string} message */
export function withMessage(options, message) {
  // `encodeURIComponent` throws on half of a surrogate pair.
  const text = message.trim().toWellFormed();
  return text === "" ? options : { ...options, headers: { ...options.headers, "Tenure-Message": encodeURIComponent(text) } };
}

/**
 * The browser does not submit a form while its message is too long. A dialog does not focus this field, because a stray
 * Enter would then confirm a deletion.
 * @param {{ value: string, onChange: (value: string) => void, [attribute: string]: unknown }} props
 */
export function MessageField(props) {
  const error = findMessageError(props.value);
  const validate = (/** @type {HTMLElement | null} */ element) => element?.querySelector("input")?.setCustomValidity(error ?? "");
  return html`<div ref=${validate}>
    <${Field} label="Message (optional)" placeholder="Reason for this change" spellcheck data-no-autofocus
      aria-invalid=${error !== undefined} hint=${error} ...${props} />
  </div>`;
}
