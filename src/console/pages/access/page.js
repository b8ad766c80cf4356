// Access: who may do what. `rest` names the tab.
import { useState } from "../../vendor/hooks.js";
import { toast } from "../../core/announce.js";
import { useLoaded } from "../../core/hooks.js";
import { html } from "../../core/html.js";
import { isRoot } from "../../core/rights.js";
import { goTo, linkTo } from "../../core/route.js";
import { identity } from "../../core/session.js";
import { useStore } from "../../core/store.js";
import { Empty, Loaded } from "../../parts/feedback.js";
import { Card, PageHeader, Tabs } from "../../parts/layout.js";
import { canHaveGuests, loadAccounts } from "./accounts.js";
import { Check } from "./check.js";
import { AuthenticationOff } from "./enable.js";
import { Guests } from "./guests.js";
import { OwnAccount } from "./own-account.js";
import { Roles } from "./roles.js";
import { Tokens } from "./tokens.js";
import { Users } from "./users.js";

/** @typedef {import("./accounts.js").Accounts} Accounts @typedef {Parameters<import("./shared.js").ListProps["open"]>[0]} RenderDialog */

/** Users and roles are not keys, so no watch reports their changes. */
const EVERY_MS = 2000;

const LISTS = /** @type {const} */ ([
  { id: "users", title: "Users", Content: Users },
  { id: "guests", title: "Guests", Content: Guests },
  { id: "roles", title: "Roles", Content: Roles },
  { id: "tokens", title: "Tokens", Content: Tokens },
]);

/** @param {{ rest: string }} props */
export default function Access({ rest }) {
  const me = useStore(identity);
  const isAdmin = isRoot();
  const state = useLoaded(async (signal) => (isAdmin ? loadAccounts(signal) : undefined), [isAdmin], { every: EVERY_MS });
  const [dialog, setDialog] = useState(/** @type {{ render: RenderDialog } | undefined} */ (undefined));
  if (!me) return null;
  const accounts = state.data;
  const tabs = [
    ...LISTS.filter(({ id }) => id !== "guests" || canHaveGuests()).map(({ id, title }) => ({ id, title, count: accounts?.[id].length })),
    { id: "check", title: "Check" },
    { id: "account", title: "Your account" },
  ];
  const current = tabs.some(({ id }) => id === rest) ? rest : isAdmin ? "users" : "account";
  const list = LISTS.find(({ id }) => id === current);
  const open = (/** @type {RenderDialog} */ render) => setDialog({ render });
  const onDone = (/** @type {string} */ message) => {
    toast(message);
    state.reload();
  };
  return html`
    <${PageHeader} title="Access" about=${`Users, roles and tokens of ${me.namespace === "default" ? "this cluster" : `the namespace ${me.namespace}`}.`} />
    ${!me.user && html`<${AuthenticationOff} />`}
    <${Tabs} label="Access" tabs=${tabs} current=${current} onChoose=${(/** @type {string} */ id) => goTo("access", id)}>
      ${list && (isAdmin
        ? html`<${Loaded} state=${state}>${(/** @type {Accounts} */ data) => html`<${list.Content} accounts=${data} open=${open} />`}<//>`
        : html`<${MissingRight} list=${list.id} />`)}
      ${current === "check" && html`<${Check} accounts=${accounts} />`}
      ${current === "account" && html`<${OwnAccount} me=${me} />`}
    <//>
    ${accounts && dialog?.render({ accounts, onDone, onClose: () => setDialog(undefined) })}
  `;
}

/** @param {{ list: string }} props */
const MissingRight = ({ list }) => html`<${Card} flush>
  <${Empty} icon="lock" title=${`You need the role root to see and change ${list}`}>
    <p>Ask an administrator for it. <a href=${linkTo("access", "account")}>Your account</a> lists your permissions.</p>
  <//>
<//>`;
