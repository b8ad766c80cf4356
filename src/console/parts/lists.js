// Long lists, which show their first rows and more on request.
import { useState } from "../vendor/hooks.js";
import { count } from "../core/format.js";
import { html } from "../core/html.js";
import { Button } from "./controls.js";

/** Returns the first rows of a list, and a function that adds `step` more. @template T @param {T[]} rows @param {number} step */
export function useFirstRows(rows, step) {
  const [limit, setLimit] = useState(step);
  return { shown: rows.slice(0, limit), total: rows.length, hasMore: rows.length > limit, showMore: () => setLimit(limit + step) };
}

/** The line below a card whose list has more rows. @param {{ list: ReturnType<typeof useFirstRows> }} props */
export const ShowMore = ({ list: { shown, total, hasMore, showMore } }) => hasMore && html`<div class="row">
  <span class="dim">Showing ${count(shown.length)} of ${count(total)}</span><${Button} onClick=${showMore}>Show more<//>
</div>`;

/**
 * Renders the first rows of a list within a card, and a button for more.
 * @template T
 * @param {{ rows: T[], step: number, noun: string, children: (rows: T[]) => import("../core/html.js").Children }} props
 */
export function Bounded({ rows, step, noun, children }) {
  const { shown, hasMore, showMore } = useFirstRows(rows, step);
  return html`
    ${children(shown)}
    ${hasMore && html`<div class="row card-note">
      <span class="grow">Showing ${count(shown.length)} of ${count(rows.length)} ${noun}.</span>
      <${Button} onClick=${showMore}>Show more ${noun}<//>
    </div>`}
  `;
}
