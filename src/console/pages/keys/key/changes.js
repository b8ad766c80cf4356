// How a key has changed: the lines that differ, and who did it when.
import { useMemo } from "../../../vendor/hooks.js";
import { parseName } from "../../../core/entries.js";
import { html } from "../../../core/html.js";
import { canUnmask, unmask } from "../../../core/secrets.js";
import { Diff } from "../../../parts/diff.js";
import { Ago } from "../../../parts/figures.js";
import { SecretDiff } from "../../../parts/secret.js";
import { toComparableTexts } from "./text.js";

/** @typedef {import("./data.js").Version} Version */
/** @typedef {import("../../../core/entries.js").Valued & { revision?: number, mod_revision?: number }} Valued */

/** The difference between two values of a key. `null` means that the key does not exist. @param {{ title: string, before: Valued | null, after: Valued | null }} props */
export function Changes({ title, before, after }) {
  const values = [before?.value, before?.value_base64, after?.value, after?.value_base64];
  const [beforeText, afterText] = useMemo(() => toComparableTexts([before, after]), values);
  const sameText = before && after ? (before.value === after.value ? "No difference." : "Only the line endings differ.") : undefined;
  return html`<${Diff} title=${title} before=${beforeText} after=${afterText} sameText=${sameText} />`;
}

/** Like `Changes`, for stored versions, whose values may be masked. @param {Parameters<typeof Changes>[0] & { name: string }} props */
export function StoredChanges({ name, ...props }) {
  const sides = [props.before, props.after];
  if (!sides.some((side) => side?.secret)) return html`<${Changes} ...${props} />`;
  const revisions = sides.map((side) => side?.mod_revision ?? side?.revision);
  const read = async () => {
    const [before, after] = toComparableTexts(await Promise.all(sides.map((side, at) => unmask(parseName(name), side, revisions[at]))));
    return { before, after };
  };
  return html`<${SecretDiff} title=${props.title} read=${read} version=${revisions.join()} isWithheld=${!canUnmask(parseName(name), ...sides)} />`;
}

/** Says in one sentence what has happened to the key. Without logins, the author may be this user too. @param {Version | undefined} version */
function describeChange(version) {
  if (version?.reason === "expired") return "This key has expired";
  if (version?.reason === "lease_revoked") return "This key was deleted because its lease was revoked";
  const who = version?.isOwn ? "You" : version?.by;
  const verb = version?.type === "delete" ? "deleted" : version?.version === 1 ? "recreated" : "changed";
  return who ? `${who} ${verb} this key` : `This key was ${verb}`;
}

/** @param {{ version: Version | undefined }} props */
export const ChangeSentence = ({ version }) =>
  html`${describeChange(version)}${version?.at && html` <span class="key-when" aria-live="off"><${Ago} at=${version.at} /></span>`}`;
