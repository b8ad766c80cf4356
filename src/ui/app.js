// The frame: where one is, who one is, and how one gets elsewhere.
import { render } from "./vendor/preact.js";
import { useEffect, useState } from "./vendor/hooks.js";
import { Access } from "./access.js";
import { ask, call, fields, get, session } from "./api.js";
import { Coordination } from "./coordination.js";
import { html } from "./html.js";
import { Keys } from "./keys.js";
import { Live } from "./live.js";
import { Metrics, keepLooking } from "./metrics.js";
import { Members, Overview } from "./overview.js";
import { Action, useLoaded } from "./parts.js";
import { Stores } from "./stores.js";

const PAGES = [
  { path: "", title: "Overview", key: "o" },
  { path: "keys", title: "Keys", key: "k" },
  { path: "live", title: "Live", key: "l" },
  { path: "coordination", title: "Coordination", key: "c" },
  { path: "metrics", title: "Metrics", key: "m" },
  { path: "access", title: "Access", key: "a" },
  { path: "stores", title: "Namespaces", key: "n" },
];

/** @returns {[string, string]} */
function place() {
  const [, page = "", rest = ""] = /^#\/([^/]*)\/?(.*)$/.exec(location.hash) ?? [];
  return [page, decodeURIComponent(rest)];
}

function App() {
  const [[page, rest], setPlace] = useState(place);
  const [namespace, setNamespace] = useState(session.namespace);
  const [isAsked, setAsked] = useState(false);
  useEffect(() => {
    session.needsLogin = () => setAsked(true);
    const move = () => setPlace(place());
    addEventListener("hashchange", move);
    const stop = shortcuts();
    keepLooking();
    return () => (removeEventListener("hashchange", move), stop());
  }, []);
  const choose = (/** @type {string} */ name) => {
    session.namespace = name;
    setNamespace(name);
  };
  const title = PAGES.find(({ path }) => path === page)?.title ?? "Members";
  useEffect(() => void (document.title = `${title} – Tenure`), [title]);
  return html`
    <header class="top">
      <a class="brand" href="#/">Tenure</a>
      <nav aria-label="Pages">
        ${PAGES.map(({ path, title, key }) => html`<a href=${`#/${path}`} aria-current=${path === page ? "page" : undefined} title=${`g ${key}`}>${title}</a>`)}
      </nav>
      ${namespace && html`<button type="button" class="badge accent" title="Back to the default namespace" onClick=${() => choose("")}>${namespace} ×</button>`}
      <${Me} key=${isAsked} login=${() => setAsked(true)} />
    </header>
    <main key=${`${namespace} ${isAsked}`}>
      ${isAsked ? html`<${Login} done=${(/** @type {string} */ name) => (choose(name), setAsked(false))} />` : html`<${Page} page=${page} rest=${rest} choose=${choose} />`}
    </main>
  `;
}

/** @param {{ page: string, rest: string, choose: (name: string) => void }} props */
function Page({ page, rest, choose }) {
  if (page === "keys") return html`<${Keys} path=${rest} />`;
  if (page === "live") return html`<${Live} />`;
  if (page === "coordination") return html`<${Coordination} />`;
  if (page === "metrics") return html`<${Metrics} />`;
  if (page === "access") return html`<${Access} />`;
  if (page === "stores") return html`<${Stores} choose=${choose} />`;
  if (page === "members") return html`<${Members} />`;
  return html`<${Overview} />`;
}

/** @param {{ login: () => void }} props */
function Me({ login }) {
  const { data, again } = useLoaded((signal) => get("/v1/auth/whoami", {}, signal), []);
  if (!data?.user) return null;
  const leave = async () => {
    await call("POST", "/v1/auth/logout");
    again();
    login();
  };
  return html`<span class="me">${data.user} ${data.via === "cookie" && html`<${Action} kind="quiet" act=${leave}>Log out<//>`}</span>`;
}

/** @param {{ done: (namespace: string) => void }} props */
function Login({ done }) {
  const [namespace, setNamespace] = useState(session.namespace);
  const [user, setUser] = useState("");
  const [password, setPassword] = useState("");
  const [token, setToken] = useState("");
  const enter = async () => {
    const ns = namespace || undefined;
    if (token) await call("GET", "/v1/auth/whoami", { query: { ns, cookie: true }, headers: { authorization: `Bearer ${token}` } });
    else await ask("POST", "/v1/auth/login", { ...fields({ user, password, cookie: true }), query: { ns } });
    done(namespace);
  };
  return html`<form class="login card" onSubmit=${(/** @type {Event} */ event) => event.preventDefault()}>
    <h2>Log in</h2>
    <label>User <input autocomplete="username" value=${user} onInput=${(/** @type {any} */ event) => setUser(event.target.value)} /></label>
    <label>Password <input type="password" autocomplete="current-password" value=${password} onInput=${(/** @type {any} */ event) => setPassword(event.target.value)} /></label>
    <label>Namespace <input placeholder="default" value=${namespace} onInput=${(/** @type {any} */ event) => setNamespace(event.target.value.trim())} /></label>
    <details><summary>Or by a token</summary>
      <label>Token <input type="password" autocomplete="off" value=${token} onInput=${(/** @type {any} */ event) => setToken(event.target.value)} /></label>
    </details>
    <${Action} submits kind="primary" act=${enter} disabled=${!(token || (user && password))}>Log in<//>
  </form>`;
}

/** `/` goes to the filter, `g` and a letter to a page. */
function shortcuts() {
  let isGoing = false;
  /** @param {KeyboardEvent} event */
  const press = (event) => {
    const isTyping = /** @type {HTMLElement} */ (event.target).closest("input, textarea, select");
    if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
    if (event.key === "/") {
      document.getElementById("filter")?.focus();
      event.preventDefault();
    } else if (isGoing) {
      const page = PAGES.find(({ key }) => key === event.key);
      if (page) location.hash = `#/${page.path}`;
    }
    isGoing = event.key === "g";
  };
  addEventListener("keydown", press);
  return () => removeEventListener("keydown", press);
}

render(html`<${App} />`, document.body);
