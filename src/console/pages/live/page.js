// Changes as they happen, at `#/live` or `#/live/PREFIX`.
import { useLayoutEffect, useState } from "../../vendor/hooks.js";
import { html } from "../../core/html.js";
import { readableParts } from "../../core/rights.js";
import { goTo } from "../../core/route.js";
import { identity } from "../../core/session.js";
import { useStore } from "../../core/store.js";
import { Button, Field } from "../../parts/controls.js";
import { CopyAsCurl } from "../../parts/copy.js";
import { Notice } from "../../parts/feedback.js";
import { PageHeader } from "../../parts/layout.js";
import { Changes } from "./changes.js";

/** One watch follows no more keys and prefixes. */
const TARGETS_MAX = 64;

/** @param {{ rest: string }} props */
export default function Live({ rest }) {
  const me = useStore(identity);
  const { prefixes, keys } = readableParts(rest);
  const readable = [...prefixes, ...keys];
  // If no rule seems to allow anything, the member says which right is missing.
  const prefix = readable.length > 0 ? prefixes.slice(0, TARGETS_MAX) : [rest];
  const targets = { prefix, key: keys.slice(0, TARGETS_MAX - prefix.length) };
  const followed = [...targets.prefix, ...targets.key];
  const shownPrefix = rest || (followed.length === 1 && prefix[0]) || "";
  const about = followed.join() === rest ? "Every change as it happens, newest first." : `Changes to the keys that you may read: ${followed.join(", ")}`;
  return html`
    <${PageHeader} title="Live" about=${about}>
      <${PrefixForm} followed=${shownPrefix} />
      <${CopyAsCurl} path="/v1/watch" options=${{ query: { ...targets, prev: true } }} />
    <//>
    ${readable.length > TARGETS_MAX && html`<${Notice} tone="warn" title=${`This page follows only the first ${TARGETS_MAX} of your prefixes and keys`}>
      <p>Enter a prefix to follow another one.</p>
    <//>`}
    <${Changes} key=${JSON.stringify([targets, me?.roles, me?.rules, me?.secrets_revision])} targets=${targets} />
  `;
}

/** @param {{ followed: string }} props */
function PrefixForm({ followed }) {
  const [prefix, setPrefix] = useState(followed);
  useLayoutEffect(() => setPrefix(followed), [followed]);
  const submit = (/** @type {Event} */ event) => {
    event.preventDefault();
    goTo("live", prefix);
  };
  return html`<form class="row prefix" onSubmit=${submit}>
    <${Field} label="Prefix" placeholder="All keys" value=${prefix} onChange=${setPrefix} />
    <${Button} type="submit">Follow<//>
  </form>`;
}
