// Long lists, which show their first rows and more on request.
import { useState } from "../vendor/hooks.js";
import { count } from "../core/format.js";
import { html } from "../core/html.js";
import { Button } from "./controls.js";

/**
 * The line below a list that shows only some of its rows. Use `Bounded` unless the list picks those rows itself.
 * @param {{ shown: number, total: number, noun: string, onMore: () => void }} props
 */
export const ShowMore = ({ shown, total, noun, onMore }) => shown < total && html`<div class="row show-more">
  <span class="dim small">Showing ${count(shown)} of ${count(total)} ${noun}.</span>
  <${Button} onClick=${onMore}>Show more ${noun}<//>
</div>`;

/**
 * Renders the first `step` rows of a list, and a button that adds as many again.
 * @template T
 * @param {{ rows: T[], step: number, noun: string, children: (rows: T[]) => import("../core/html.js").Children }} props
 */
export function Bounded({ rows, step, noun, children }) {
  const [limit, setLimit] = useState(step);
  return html`
    ${children(rows.slice(0, limit))}
    <${ShowMore} shown=${limit} total=${rows.length} noun=${noun} onMore=${() => setLimit(limit + step)} />
  `;
}
