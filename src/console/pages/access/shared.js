// What the lists and dialogs of users, roles and tokens have in common.
import { useState } from "../../vendor/hooks.js";
import { count } from "../../core/format.js";
import { html } from "../../core/html.js";
import { Button, Checkbox, Field, SearchField } from "../../parts/controls.js";
import { CopyAsCurl } from "../../parts/copy.js";
import { Empty, Notice } from "../../parts/feedback.js";
import { Badge } from "../../parts/figures.js";
import { Icon } from "../../parts/icon.js";
import { Card, Table } from "../../parts/layout.js";
import { Bounded } from "../../parts/lists.js";
import { RuleList } from "./rule-editor.js";

/**
 * @typedef {import("../../core/html.js").Children} Children
 * @typedef {import("./accounts.js").Accounts} Accounts
 * @typedef {{ accounts: Accounts, onClose: () => void, onDone: (message: string) => void }} DialogProps
 * @typedef {{ accounts: Accounts, open: (dialog: (props: DialogProps) => Children) => void }} ListProps
 */

const ROWS_STEP = 100;
const ROLES_SHOWN = 50;

/**
 * A table with a search field and a button that adds a row. The children show while there are no rows.
 * @template T
 * @param {Omit<Parameters<typeof Table<T>>[0], "label"> & { list: string, textOf: (row: T) => string[], add: string, onAdd: () => void,
 *   children?: Children }} props
 */
export function List({ list, rows, textOf, add, onAdd, children, ...table }) {
  const [search, setSearch] = useState("");
  const found = rows.filter((row) => textOf(row).some((text) => text.toLowerCase().includes(search.toLowerCase())));
  return html`
    <div class="row">
      ${rows.length > 0 && html`<${SearchField} label=${`Search ${list}`} value=${search} onChange=${setSearch} />`}
      <div class="row list-actions"><${CopyAsCurl} path=${`/v1/${list}`} /><${Button} kind="primary" icon="plus" onClick=${onAdd}>${add}<//></div>
    </div>
    <${Card} flush>
      ${found.length > 0 && html`<${Bounded} rows=${found} step=${ROWS_STEP} noun=${list}>${(/** @type {T[]} */ shown) =>
        html`<${Table} label=${list} rows=${shown} ...${table} />`}<//>`}
      ${rows.length === 0 ? children : found.length === 0 && html`<${Empty} icon="search" title=${`No ${list} match “${search}”`} />`}
    <//>
  `;
}

/** @param {{ icon: import("../../parts/icon.js").IconName, name: string, children?: Children }} props */
export const Name = ({ icon, name, children }) =>
  html`<div class="name"><span class="avatar"><${Icon} name=${icon} /></span><div><strong>${name}</strong> ${children}</div></div>`;

/** Joins names, and counts those beyond the first few. @param {string[]} names */
export const listNames = (names, max = 8) => names.slice(0, max).join(", ") + (names.length > max ? ` and ${count(names.length - max)} more` : "");

/** Roles that allow everything stand out. @param {{ roles: string[] }} props */
export const RoleBadges = ({ roles }) => roles.length === 0
  ? html`<span class="dim">none</span>`
  : html`<div class="row badges">
      ${roles.map((role) => html`<${Badge} tone=${["root", "operator"].includes(role) ? "warn" : "accent"}>${role}<//>`)}
    </div>`;

/** @param {{ roles: import("./accounts.js").Role[], chosen: string[], onChange: (chosen: string[]) => void }} props */
export function RoleChooser({ roles, chosen, onChange }) {
  const [search, setSearch] = useState("");
  const found = roles.filter(({ name }) => name.toLowerCase().includes(search.toLowerCase()));
  const shown = found.filter(({ name }, at) => at < ROLES_SHOWN || chosen.includes(name));
  const toggle = (/** @type {string} */ name, /** @type {boolean} */ isOn) =>
    onChange(isOn ? [...chosen, name] : chosen.filter((one) => one !== name));
  return html`
    <fieldset>
      <legend>Roles</legend>
      ${roles.length > 12 && html`<${Field} label="Find a role" hideLabel placeholder="Find a role" type="search" value=${search} onChange=${setSearch} />`}
      <div class="role-choices">
        ${shown.map(({ name, rules }) => html`<div key=${name}>
          <${Checkbox} checked=${chosen.includes(name)} onChange=${(/** @type {boolean} */ isOn) => toggle(name, isOn)}><strong>${name}</strong><//>
          <div class="dim small"><${RuleList} rules=${rules} max=${3} /></div>
        </div>`)}
        ${shown.length < found.length && html`<p class="dim">Search to find the other ${count(found.length - shown.length)} roles.</p>`}
        ${found.length === 0 && html`<p class="dim">No role matches.</p>`}
      </div>
    </fieldset>
    ${chosen.includes("operator") && html`<${Notice} tone="warn" title="The role operator is equivalent to root">
      <p>An operator can add a member and read all data from it. The role on-call does not allow this.</p>
    <//>`}
  `;
}

/** The two fields for a new password. `read` returns it, or throws if they differ. @param {string} label */
export function useNewPassword(label = "New password") {
  const [password, setPassword] = useState("");
  const [repeated, setRepeated] = useState("");
  return {
    fields: html`
      <${Field} label=${label} type="password" required autocomplete="new-password" value=${password} onChange=${setPassword} />
      <${Field} label="Repeat password" type="password" required autocomplete="new-password" value=${repeated} onChange=${setRepeated} />
    `,
    read() {
      if (password !== repeated) throw new Error("The new passwords do not match.");
      return password;
    },
  };
}

/** Drops the chosen roles that were deleted meanwhile, which the user can no longer uncheck. @param {string[]} chosen @param {Accounts} accounts */
export const keepExisting = (chosen, { roles }) => chosen.filter((name) => roles.some((role) => role.name === name));
