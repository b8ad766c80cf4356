// Who may do what.
import { useState } from "./vendor/hooks.js";
import { ask, deleteNamed, encodeName, fields, get } from "./api.js";
import { html } from "./html.js";
import { Action, Curl, Empty, Problem, useLoaded } from "./parts.js";

/** @typedef {{ name: string, roles: string[], last_login_at?: string }} User */
/** @typedef {{ actions: string[], all?: boolean, key?: string, prefix?: string, start?: string, end?: string, locks?: string,
 *   semaphores?: string, elections?: string }} Rule */
/** @typedef {{ name: string, rules: Rule[], builtin?: boolean }} Role */
/** @typedef {{ id: string, name: string, user?: string, roles?: string[], expires_at?: string }} Token */

/** @param {Rule} rule */
export function ruleText({ actions, all, key, prefix, start, end, locks, semaphores, elections }) {
  const what = [
    all && "every key",
    key !== undefined && `the key ${key}`,
    prefix !== undefined && (prefix === "" ? "every key" : `keys that begin with ${prefix}`),
    start !== undefined && `keys from ${start} to ${end}`,
    locks !== undefined && `locks ${locks}`,
    semaphores !== undefined && `semaphores ${semaphores}`,
    elections !== undefined && `elections ${elections}`,
  ];
  return [actions.join(", "), ...what.filter(Boolean)].join(" ");
}

export function Access() {
  const { data: state, error } = useLoaded((signal) => get("/v1/auth/whoami", {}, signal), []);
  return html`
    <${Problem} error=${error} />
    ${state && html`<p>${state.user ? html`You are <strong>${state.user}</strong>, with the roles ${state.roles.join(", ") || "none"}.` : "Nobody has to log in: whoever reaches this port may do everything."}</p>`}
    ${state?.rules?.length > 0 && html`<ul aria-label="Your rights">${state.rules.map((/** @type {Rule} */ rule) => html`<li>${ruleText(rule)}</li>`)}</ul>`}
    ${state?.user && html`<${OwnPassword} user=${state.user} namespace=${state.user_namespace} />`}
    <${Can} />
    <${Users} />
    <${Roles} />
    <${Tokens} />
  `;
}

/** Shows nothing to a user who has no password here. @param {{ user: string, namespace: string }} props */
function OwnPassword({ user, namespace }) {
  const path = `/v1/users/${encodeName(user)}`;
  const query = { ns: namespace, name_encoding: "base64url" };
  const { data } = useLoaded((signal) => get(path, query, signal), []);
  const empty = { current: "", password: "", repeated: "" };
  const [form, setForm] = useState(empty);
  const [isChanged, setChanged] = useState(false);
  const change = async () => {
    const { current, password, repeated } = form;
    setChanged(false);
    if (password !== repeated) throw new Error("The two new passwords differ.");
    await ask("PATCH", path, { ...fields({ current_password: current, password }), query });
    setForm(empty);
    // A new password ends all tokens of the user, this tab's too.
    await ask("POST", "/v1/auth/login", { ...fields({ user, password, cookie: true }), query: { ns: namespace } });
    setChanged(true);
  };
  /** @param {string} label @param {keyof typeof empty} name */
  const input = (label, name) => html`<label>${label} <input type="password" value=${form[name]}
    autocomplete=${name === "current" ? "current-password" : "new-password"}
    onInput=${(/** @type {any} */ { target: { value } }) => setForm((form) => ({ ...form, [name]: value }))} /></label>`;
  if (!data?.has_password) return null;
  return html`<section>
    <h2>Your password</h2>
    <form class="row" onSubmit=${(/** @type {Event} */ event) => event.preventDefault()}>
      ${input("Current password", "current")} ${input("New password", "password")} ${input("Repeat it", "repeated")}
      <${Action} submits act=${change} disabled=${form.password === ""}>Change<//>
    </form>
    ${isChanged && html`<p role="status">Your password is changed. Your other log-ins and tokens have ended.</p>`}
  </section>`;
}

function Can() {
  const [user, setUser] = useState("");
  const [action, setAction] = useState("read");
  const [prefix, setPrefix] = useState("");
  const [verdict, setVerdict] = useState(/** @type {{ allowed: boolean, because: string } | null} */ (null));
  const options = fields({ user: user || undefined, action, prefix });
  const check = async () => setVerdict(await ask("POST", "/v1/auth/check", options));
  return html`<section>
    <h2>May somebody do this?</h2>
    <form class="row" onSubmit=${(/** @type {Event} */ event) => event.preventDefault()}>
      <label>User <input value=${user} placeholder="you" onInput=${(/** @type {any} */ event) => setUser(event.target.value)} /></label>
      <select aria-label="Action" value=${action} onChange=${(/** @type {any} */ event) => setAction(event.target.value)}>
        <option>read</option><option>write</option>
      </select>
      <label>keys below <input value=${prefix} placeholder="all" onInput=${(/** @type {any} */ event) => setPrefix(event.target.value)} /></label>
      <${Action} submits kind="primary" act=${check}>Ask<//>
      <${Curl} method="POST" path="/v1/auth/check" options=${options} />
    </form>
    ${verdict && html`<p role="status"><span class=${`badge ${verdict.allowed ? "accent" : "bad"}`}>${verdict.allowed ? "Yes" : "No"}</span> ${verdict.because}</p>`}
  </section>`;
}

function Users() {
  const { data, error, again } = useLoaded((signal) => get("/v1/users", {}, signal), []);
  const [name, setName] = useState("");
  const [password, setPassword] = useState("");
  const [roles, setRoles] = useState("");
  const wanted = roles.split(/[\s,]+/).filter(Boolean);
  const add = async () => {
    await ask("POST", "/v1/users", fields({ name, password, roles: wanted }));
    setName("");
    setPassword("");
    again();
  };
  return html`<section>
    <header class="row"><h2>Users</h2><${Curl} path="/v1/users" /></header>
    <${Problem} error=${error} />
    ${data?.users.length === 0 && html`<${Empty}>There are none. With a user root, log-ins can be asked for: tenure auth enable.<//>`}
    ${data?.users.length > 0 && html`<table>
      <thead><tr><th>Name</th><th>Roles</th><th>Last log-in</th><th></th></tr></thead>
      <tbody>${data.users.map((/** @type {User} */ user) => html`<tr key=${user.name}>
        <td>${user.name}</td><td>${user.roles.join(", ")}</td><td>${user.last_login_at ?? ""}</td>
        <td><${Action} act=${async () => (await deleteNamed("/v1/users", user.name), again())} sure=${`Yes, delete ${user.name}`}>Delete<//></td>
      </tr>`)}</tbody>
    </table>`}
    ${data && html`<form class="row" onSubmit=${(/** @type {Event} */ event) => event.preventDefault()}>
      <label>Name <input autocomplete="off" value=${name} onInput=${(/** @type {any} */ event) => setName(event.target.value)} /></label>
      <label>Password <input type="password" autocomplete="new-password" value=${password} onInput=${(/** @type {any} */ event) => setPassword(event.target.value)} /></label>
      <label>Roles <input value=${roles} placeholder="reader" onInput=${(/** @type {any} */ event) => setRoles(event.target.value)} /></label>
      <${Action} submits act=${add} disabled=${name === ""}>Add<//>
    </form>`}
    ${wanted.includes("operator") && html`<p role="alert">The role operator amounts to root: its users can add a member and read all data there. The role on-call cannot.</p>`}
  </section>`;
}

function Roles() {
  const { data, error } = useLoaded((signal) => get("/v1/roles", {}, signal), []);
  return html`<section>
    <header class="row"><h2>Roles</h2><${Curl} path="/v1/roles" /></header>
    <${Problem} error=${error} />
    ${data && html`<table>
      <thead><tr><th>Name</th><th>May</th></tr></thead>
      <tbody>${data.roles.map((/** @type {Role} */ role) => html`<tr key=${role.name}>
        <td>${role.name}</td><td>${role.rules.map((rule) => html`<div>${ruleText(rule)}</div>`)}</td>
      </tr>`)}</tbody>
    </table>`}
  </section>`;
}

function Tokens() {
  const { data, error, again } = useLoaded((signal) => get("/v1/tokens", {}, signal), []);
  return html`<section>
    <header class="row"><h2>Tokens of programs</h2><${Curl} path="/v1/tokens" /></header>
    <${Problem} error=${error} />
    ${data?.tokens.length === 0 && html`<${Empty}>There are none: tenure token add NAME makes one.<//>`}
    ${data?.tokens.length > 0 && html`<table>
      <thead><tr><th>Name</th><th>User</th><th>Until</th><th></th></tr></thead>
      <tbody>${data.tokens.map((/** @type {Token} */ token) => html`<tr key=${token.id}>
        <td>${token.name}</td><td>${token.user ?? ""}</td><td>${token.expires_at ?? "it is deleted"}</td>
        <td><${Action} act=${async () => (await ask("DELETE", `/v1/tokens/${token.id}`), again())} sure="Yes, end it">End<//></td>
      </tr>`)}</tbody>
    </table>`}
  </section>`;
}
