// Text that the user has typed and not saved. It stays in memory while other keys or pages are open, and closing the tab asks first.
import { useEffect, useMemo, useState } from "../../../vendor/hooks.js";
import { toast } from "../../../core/announce.js";
import { html } from "../../../core/html.js";
import { identifyOwner, identity } from "../../../core/session.js";
import { Icon } from "../../../parts/icon.js";

/** The drafts of each user in each namespace, by the address of their panel. @type {Map<string, Map<string, { title: string, draft: unknown }>>} */
const drafts = new Map();

addEventListener("beforeunload", (event) => [...drafts.values()].some(({ size }) => size > 0) && event.preventDefault());

function ownDrafts() {
  const owner = identifyOwner();
  const own = drafts.get(owner) ?? new Map();
  drafts.set(owner, own);
  return own;
}

/**
 * Returns the draft of a panel, and a function that replaces it or, with `undefined`, drops it.
 * @template T
 * @param {string} link @param {string} title
 * @returns {[T | undefined, (update: (draft: T | undefined) => T | undefined) => void]}
 */
export function useDraft(link, title) {
  const own = useMemo(ownDrafts, []);
  const [, setCount] = useState(0);
  useEffect(() => () => void (own.has(link) && identity.value && toast(`Your draft of ${title} is not saved. It is kept in this tab.`)), [link]);
  const update = (/** @type {(draft: T | undefined) => T | undefined} */ change) => {
    const draft = change(own.get(link)?.draft);
    if (draft === undefined) own.delete(link);
    else own.set(link, { title, draft });
    setCount((count) => count + 1);
  };
  return [own.get(link)?.draft, update];
}

/** Links to the drafts of other panels. @param {{ except: string }} props */
export function OtherDrafts({ except }) {
  const others = [...ownDrafts()].filter(([link]) => link !== except);
  return others.length > 0 && html`<p class="row dim small">
    <${Icon} name="pencil" />Not saved yet: ${others.map(([link, { title }]) => html`<a key=${link} href=${link}>${title}</a>`)}
  </p>`;
}
