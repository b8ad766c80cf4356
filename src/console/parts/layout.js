// The structure of a page: its heading, its cards, tables and tabs.
import { html } from "../core/html.js";
import { Icon } from "./icon.js";

/** @typedef {import("../core/html.js").Children} Children */
/** @typedef {import("./icon.js").IconName} IconName */

/** The page's only `h1`. The children are its actions. @param {{ title: Children, about?: Children, children?: Children }} props */
export const PageHeader = ({ title, about, children }) => html`<header class="page-header">
  <div><h1>${title}</h1>${about && html`<p class="dim">${about}</p>`}</div>
  ${children && html`<div class="row">${children}</div>`}
</header>`;

/**
 * A section of a page. With `flush` its content, such as a table, has no padding.
 * @param {{ title?: Children, icon?: IconName, about?: Children, actions?: Children, flush?: boolean, class?: string, children?: Children }} props
 */
export const Card = ({ title, icon, about, actions, flush, class: extra = "", children }) => html`<section class=${`card ${extra}`}>
  ${title && html`<header>
    <div><h2>${icon && html`<${Icon} name=${icon} />`}${title}</h2>${about && html`<p class="dim">${about}</p>`}</div>
    ${actions && html`<div class="row">${actions}</div>`}
  </header>`}
  <div class=${flush ? "" : "card-body"}>${children}</div>
</section>`;

/**
 * A table. On a narrow screen each row becomes a block with labelled cells. A column without a title holds actions.
 * @template T
 * @param {{ label: string, rows: T[], rowKey: (row: T) => string | number,
 *   columns: { title: string, cell: (row: T) => Children, isNumber?: boolean }[] }} props
 */
export function Table({ label, rows, rowKey, columns }) {
  const kinds = columns.map(({ title, isNumber }) => (isNumber ? "number" : title ? undefined : "actions"));
  return html`<table class="table" aria-label=${label}>
    <thead><tr>
      ${columns.map(({ title }, at) => html`<th scope="col" class=${kinds[at]}>${title || html`<span class="visually-hidden">Actions</span>`}</th>`)}
    </tr></thead>
    <tbody>
      ${rows.map((row) => html`<tr key=${rowKey(row)}>
        ${columns.map(({ title, cell }, at) => html`<td data-label=${title || undefined} class=${kinds[at]}><div>${cell(row)}</div></td>`)}
      </tr>`)}
    </tbody>
  </table>`;
}

/**
 * Tabs, with the chosen one's content as children. Arrow keys move between them.
 * @param {{ label: string, tabs: { id: string, title: string, count?: number }[], current: string,
 *   onChoose: (id: string) => void, children?: Children }} props
 */
export function Tabs({ label, tabs, current, onChoose, children }) {
  const at = tabs.findIndex(({ id }) => id === current);
  /** @param {KeyboardEvent & { currentTarget: HTMLElement }} event */
  const move = (event) => {
    const next = { ArrowLeft: at - 1 + tabs.length, ArrowRight: at + 1, Home: 0, End: tabs.length - 1 }[event.key];
    if (next === undefined) return;
    event.preventDefault();
    onChoose(tabs[next % tabs.length].id);
    event.currentTarget.querySelectorAll("button")[next % tabs.length].focus();
  };
  return html`
    <div class="tabs" role="tablist" aria-label=${label} onKeyDown=${move}>
      ${tabs.map(({ id, title, count }) => html`<button type="button" role="tab" aria-selected=${id === current}
        tabindex=${id === current ? 0 : -1} onClick=${() => onChoose(id)}>
        ${title}${count !== undefined && html` <span class="count">${count}</span>`}
      </button>`)}
    </div>
    <div class="stack" role="tabpanel" aria-label=${tabs[at]?.title}>${children}</div>
  `;
}

/** Labelled values. Those that are `undefined` or `false` are left out. @param {{ items: Record<string, Children> }} props */
export const Facts = ({ items }) => html`<dl class="facts">
  ${Object.entries(items).map(([label, value]) => value !== undefined && value !== false && html`<div key=${label}><dt>${label}</dt><dd>${value}</dd></div>`)}
</dl>`;
