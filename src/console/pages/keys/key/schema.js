// What the schemas say about a key, and whether they accept a draft. The member does all the validation.
import { ask, get, hasCode } from "../../../core/api.js";
import { parseName } from "../../../core/entries.js";
import { count, shorten } from "../../../core/format.js";
import { useDebounced, useLoaded } from "../../../core/hooks.js";
import { html } from "../../../core/html.js";
import { ActionProblem, Violations } from "../../../parts/feedback.js";
import { Badge } from "../../../parts/figures.js";
import { Facts } from "../../../parts/layout.js";

/**
 * @typedef {{ title?: string, description?: string, types?: string[], allowed?: unknown[], default?: unknown, settings?: string[] }} Field
 * @typedef {{ secret: boolean, items: { scope: string, revision: number, field?: Field }[] }} Schemas
 */

const TYPING_PAUSE_MS = 400;
/** Schemas are polled, because a user who may read a key need not have the right to watch them. */
const EVERY_MS = 15_000;
const LISTED_MAX = 50;

/** Returns the schemas that cover a key, or `undefined` while they are unknown. @param {string} name @returns {Schemas | undefined} */
export function useSchemas(name) {
  const { key } = parseName(name);
  const isSettled = useDebounced(key) === key;
  return useLoaded(async (signal) => (key && isSettled ? get("/v1/schemas", { key }, signal) : undefined), [key, isSettled], { every: EVERY_MS }).data;
}

/** Returns a JSON value as the user would type it. @param {unknown} value */
const toTyped = (value) => (typeof value === "string" && value !== "" ? value : JSON.stringify(value));

/** @param {{ values: unknown[] }} props */
const Values = ({ values }) => html`<span class="row">
  ${values.slice(0, LISTED_MAX).map((value) => html`<code>${shorten(toTyped(value))}</code>`)}
  ${values.length > LISTED_MAX && html`<span class="dim small">and ${count(values.length - LISTED_MAX)} more</span>`}
</span>`;

/** @param {{ schemas: Schemas | undefined }} props */
export const FieldHelp = ({ schemas }) => schemas?.items.map(({ scope, field = {} }) => html`<div key=${scope} class="key-schema" role="note" aria-label=${`Schema of ${scope}`}>
  ${field.title && html`<strong>${field.title}</strong>`}
  ${field.description && html`<p>${field.description}</p>`}
  <${Facts} items=${{
    "Schema of": html`<span class="mono">${scope}</span>`,
    "Expected type": field.types?.join(" or ") || undefined,
    Default: field.default !== undefined && html`<${Values} values=${[field.default]} />`,
    "Allowed values": Boolean(field.allowed?.length) && html`<${Values} values=${field.allowed} />`,
    Settings: Boolean(field.settings?.length) && html`<${Values} values=${field.settings} />`,
  }} />
</div>`);

/**
 * Sends a write as a dry run whenever the user pauses, and shows the verdict. It does not block saving, because other
 * keys may have changed by then. `refusal` is the error with which a schema has refused the real write.
 * @param {{ schemas: Schemas | undefined, request: ReturnType<typeof import("./data.js").putRequest>, refusal?: Error }} props
 */
export function SchemaCheck({ schemas, request: { path, options }, refusal }) {
  const isWanted = Boolean(schemas?.items.length) && !refusal;
  const question = isWanted ? JSON.stringify([path, options, schemas?.items]) : "";
  const { data, error } = useLoaded(async (signal) => {
    if (!isWanted) return undefined;
    // The next keystroke aborts the signal, so the request is not sent, or its response is dropped.
    await new Promise((resume) => setTimeout(resume, TYPING_PAUSE_MS));
    await ask("PUT", path, { ...options, query: { ...options.query, dry_run: true }, signal });
    return true;
  }, [question]);
  if (!isWanted) return html`<${ActionProblem} error=${refusal} />`;
  return html`<div class="key-check" role="status" aria-busy=${!data && !error}><${Verdict} isValid=${data} error=${error} /></div>`;
}

/** @param {{ isValid?: boolean, error?: Error }} props */
function Verdict({ isValid, error }) {
  if (hasCode(error, "schema-violation")) return html`<${Badge} tone="bad" icon="x">Violates the schema<//><${Violations} error=${error} />`;
  if (error) return html`<${Badge} tone="warn">Not checked<//><span class="dim small">${error.message}</span>`;
  return isValid ? html`<${Badge} tone="good" icon="check">Matches the schema<//>` : html`<${Badge}>Checking…<//>`;
}
