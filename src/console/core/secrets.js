// Reads the values that the member has masked. The member decides which keys are secret, and audits each such read.
import { ask, hasCode } from "./api.js";
import { keyAddress, nameOf } from "./entries.js";
import { readsOnlyMasked } from "./rights.js";

/** @typedef {import("./entries.js").Valued} Valued */

/** Whether the member has left out the value because it is secret. @param {Valued | null | undefined} valued */
export const isMasked = (valued) => valued?.secret === true && (valued.value ?? valued.value_base64) === undefined;

/** Whether `unmask` can complete all these values of a key. @param {import("./entries.js").Named} named @param {(Valued | null | undefined)[]} values */
export const canUnmask = (named, ...values) => !values.some(isMasked) || !readsOnlyMasked(named);

/** Says why a secret's value is not available. @param {import("./entries.js").Named} named */
export const describeWithheld = (named) => `${nameOf(named)} is secret, and you may read it only masked.`;

/**
 * Adds the value that a key had at a revision, if it is masked. Call it only when the user asks to see or copy the value.
 * @template {Valued | null | undefined} T
 * @param {import("./entries.js").Named} named @param {T} valued @param {number | undefined} revision @returns {Promise<T>}
 */
export async function unmask(named, valued, revision) {
  if (!isMasked(valued)) return valued;
  const { path, query } = keyAddress(named, "/v1/history/");
  const history = await ask("GET", path, { query: { ...query, before: revision && revision + 1, limit: 1 }, secrets: "mark" }).catch((error) => {
    if (!hasCode(error, "key-not-found", "compacted")) throw error;
  });
  if (isMasked(history?.items[0])) throw new Error(describeWithheld(named));
  const { value, value_base64 } = history?.items[0] ?? {};
  if ((value ?? value_base64) === undefined) throw new Error("This value is no longer in the history.");
  return { ...valued, value, value_base64 };
}
