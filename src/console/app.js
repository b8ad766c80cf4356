// The entry point. It shows the log-in page, or the page that the address names.
import { render } from "./vendor/preact.js";
import { useLayoutEffect, useRef, useState } from "./vendor/hooks.js";
import { announce, announcement, confirmation } from "./core/announce.js";
import { nameOf } from "./core/entries.js";
import { html } from "./core/html.js";
import { folderLink, keyLink } from "./core/key-links.js";
import { readableParts } from "./core/rights.js";
import { currentRoute } from "./core/route.js";
import { identity, restoreNamespace } from "./core/session.js";
import { useStore } from "./core/store.js";
import { Button } from "./parts/controls.js";
import { Loading, Notice } from "./parts/feedback.js";
import { ConnectionNotice, Frame } from "./shell/frame.js";
import { startMonitor } from "./shell/monitor.js";
import { PAGES, loadPage } from "./shell/pages.js";
import { applyTheme } from "./shell/theme.js";

/** @typedef {import("./shell/pages.js").Page} Page */

/** @type {Page} */
const LOGIN = { path: "login", folder: "login", title: "Log in", icon: "log-in", key: "", group: "" };

function App() {
  const me = useStore(identity);
  const [route, setRoute] = useState(currentRoute);
  // Not every browser sends `hashchange` if the namespace in the address changes too.
  useLayoutEffect(() => ["hashchange", "popstate"].forEach((type) => addEventListener(type, () => setRoute(currentRoute()))), []);
  useLayoutEffect(landInOwnKeys, [me?.user]);
  const page = me === null ? LOGIN : (PAGES.find(({ path }) => path === route.page) ?? PAGES[0]);
  const loaded = usePage(page);
  const Content = me?.isUnconfirmed && !page.worksUnconfirmed ? UserUnconfirmed : loaded;
  const content = Content ? html`<${Content} key=${`${me?.namespace} ${me?.user} ${me?.isUnconfirmed}`} rest=${route.rest} />` : html`<${Loading} />`;
  return html`
    ${me ? html`<${Frame} page=${page} me=${me}>${content}<//>` : html`<main class="page-login"><${ConnectionNotice} />${me === null && content}</main>`}
    <${Announcement} />
  `;
}

/** A user who may read only some keys starts with those, unless the address names a page. */
function landInOwnKeys() {
  if (!identity.value?.user || currentRoute().page !== "") return;
  const { prefixes, keys } = readableParts("");
  const prefix = prefixes.find((prefix) => !prefix.startsWith("_tenure/"));
  if (prefix) location.replace(folderLink(prefix));
  else if (keys.length > 0) location.replace(keyLink(nameOf({ key: keys[0] })));
}

/** Returns a page's component once it is loaded. @param {Page} page */
function usePage(page) {
  const [loaded, setLoaded] = useState(/** @type {{ page: Page, component: import("./shell/pages.js").PageComponent } | null} */ (null));
  const wanted = useRef(page);
  useLayoutEffect(() => {
    wanted.current = page;
    document.title = `${page.title} – Tenure`;
    loadPage(page, () => wanted.current === page).catch(() => PageFailure).then((component) => {
      if (wanted.current !== page) return;
      if (loaded) announce(page.title);
      scrollTo(0, 0);
      setLoaded({ page, component });
    });
  }, [page]);
  return loaded?.page === page && loaded.component;
}

/** A browser does not fetch a module again that has failed to load, so only a reload helps. */
const PageFailure = () => html`<${Notice} tone="bad" title="This page could not be loaded">
  <p><${Button} onClick=${() => location.reload()}>Try again<//></p>
<//>`;

const UserUnconfirmed = () => html`<${Notice} title="This page opens as soon as there is a leader">
  <p>Until then, the member cannot confirm your permissions. Overview and Members work without them.</p>
<//>`;

function Announcement() {
  const [shown, spoken] = [useStore(confirmation), useStore(announcement)];
  return html`
    <div role="status" class=${shown.text ? "toast" : "visually-hidden"}><span key=${shown.id}>${shown.text}</span></div>
    <div role="status" class="visually-hidden"><span key=${spoken.id}>${spoken.text}</span></div>
  `;
}

applyTheme();
restoreNamespace();
startMonitor();
render(html`<${App} />`, document.body);
