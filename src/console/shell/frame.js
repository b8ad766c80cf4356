// What surrounds every page: the navigation, the namespace, the user, and the state of the connection.
import { useEffect, useState } from "../vendor/hooks.js";
import { toast } from "../core/announce.js";
import { ask } from "../core/api.js";
import { time } from "../core/format.js";
import { html } from "../core/html.js";
import { useNamespaceNames } from "../core/namespaces.js";
import { linkTo } from "../core/route.js";
import { chooseNamespace, connection, identity, namespace } from "../core/session.js";
import { useStore } from "../core/store.js";
import { Button } from "../parts/controls.js";
import { Notice } from "../parts/feedback.js";
import { Badge, ColorBadge } from "../parts/figures.js";
import { Icon } from "../parts/icon.js";
import { PAGES } from "./pages.js";
import { ShortcutsDialog, useShortcuts } from "./shortcuts.js";
import { ThemeButton } from "./theme.js";

/** @typedef {import("../core/session.js").Identity} Identity */

/** @param {{ page: import("./pages.js").Page, me: Identity, children?: import("../core/html.js").Children }} props */
export function Frame({ page, me, children }) {
  const [isMenuOpen, setMenuOpen] = useState(false);
  const [showsShortcuts, setShowsShortcuts] = useState(false);
  useShortcuts(() => setShowsShortcuts(true));
  useEffect(() => setMenuOpen(false), [page]);
  return html`<div class=${isMenuOpen ? "frame has-menu" : "frame"}>
    <header class="top" data-color=${me.namespace_color}>
      <button type="button" class="button skip" onClick=${() => document.querySelector("main")?.focus()}>Skip to content</button>
      <span class="menu-button"><${Button} kind="quiet" icon=${isMenuOpen ? "x" : "menu"} label="Menu" aria-expanded=${isMenuOpen} onClick=${() => setMenuOpen(!isMenuOpen)} /></span>
      <a class="brand" href="#/" aria-label="Tenure"><img src="icon.svg" alt="" width="26" height="26" /><span>Tenure</span></a>
      <${NamespaceChooser} current=${me.namespace} color=${me.namespace_color} />
      <span class="grow"></span>
      <${ConnectionBadge} />
      <span class="wide-only"><${Button} kind="quiet" icon="keyboard" label="Keyboard shortcuts" onClick=${() => setShowsShortcuts(true)} /></span>
      <${ThemeButton} />
      <${Account} me=${me} />
    </header>
    <nav class="side" aria-label="Pages">
      ${Object.entries(Object.groupBy(PAGES, ({ group }) => group)).map(([group, pages = []]) => html`<div>
        ${group && html`<p class="side-group">${group}</p>`}
        ${pages.map((one) => html`<a href=${linkTo(one.path)} aria-current=${one === page ? "page" : undefined} onClick=${() => setMenuOpen(false)}>
          <${Icon} name=${one.icon} />${one.title}
        </a>`)}
      </div>`)}
    </nav>
    <main tabindex="-1" class=${`page-${page.folder}`}><${ConnectionNotice} />${children}</main>
    ${showsShortcuts && html`<${ShortcutsDialog} onClose=${() => setShowsShortcuts(false)} />`}
  </div>`;
}

/** @param {{ current: string, color?: string }} props */
function NamespaceChooser({ current, color }) {
  const { names, reload } = useNamespaceNames();
  const choose = (/** @type {{ currentTarget: HTMLSelectElement }} */ event) => chooseNamespace(event.currentTarget.value);
  return html`<span class="namespace" title="Namespace">
    <${Icon} name="layers" />
    ${names.length > 0
      ? html`<select class=${color && "color-badge"} aria-label="Current namespace" value=${current} onChange=${choose} onFocus=${reload}>
          ${[...new Set([...names, current])].map((name) => html`<option key=${name}>${name}</option>`)}
        </select>`
      : color ? html`<${ColorBadge} name=${current} color=${color} />` : html`<span class="truncate">${current}</span>`}
  </span>`;
}

/** @param {{ me: Identity }} props */
function Account({ me }) {
  if (me.isUnconfirmed) return null;
  const finishLogout = (/** @type {{ ended: boolean }} */ { ended }) => {
    identity.set(null);
    if (!ended) toast("This browser has forgotten your token. The token itself stays valid until it expires or is revoked.");
  };
  const logOut = () => ask("POST", "/v1/auth/logout").then(finishLogout, (error) => toast(`You are still logged in. ${error.message}`));
  return html`<div class=${me.user ? "account" : "account wide-only"}>
    <span class="wide-only truncate" title=${me.user}><${Icon} name=${me.user ? "user" : "lock-open"} /> ${me.user ?? "Authentication is off"}</span>
    ${me.via === "cookie" && html`<${Button} kind="quiet" onClick=${logOut}>Log out<//>`}
  </div>`;
}

const BADGES = /** @type {const} */ ({ live: ["good", "Connected"], offline: ["bad", "Offline"], "no-leader": ["warn", "No leader"] });

function ConnectionBadge() {
  const [tone, text] = BADGES[useStore(connection).state];
  return html`<span role="status" class="connection"><${Badge} tone=${tone} dot><span>${text}</span><//></span>`;
}

export function ConnectionNotice() {
  const { state, since } = useStore(connection);
  if (state === "live") return null;
  // The frame and its namespace chooser need an identity, which a namespace cannot provide while its group is down.
  const isStuck = !["", "default"].includes(namespace.value) && identity.value === undefined;
  return html`<div class="connection-notice">
    ${state === "offline"
      ? html`<${Notice} tone="bad" title="Connection lost">
          <p>${location.host} has not responded since ${time(since)}. What you see may be out of date. The page catches up as soon as it reconnects.</p>
        <//>`
      : html`<${Notice} tone="warn" title="This member has no leader">
          <p>Since ${time(since)} it has been unable to accept changes, and what you see may be out of date. The page catches up as soon as there is a leader.</p>
          ${isStuck && html`<p>The group that stores ${namespace.value} may be down, while other groups still serve.</p>
            <p><${Button} onClick=${() => chooseNamespace("")}>Leave this namespace<//></p>`}
        <//>`}
  </div>`;
}
