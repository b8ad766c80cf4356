// Keys, one level at a time, and what one of them holds, held and may hold next.
import { useEffect, useRef, useState } from "./vendor/hooks.js";
import { Refused, ask, base64Of, bytesOf, call, get, placeOf } from "./api.js";
import { diff, merge } from "./diff.js";
import { containsPattern, count, hex, prettyJson, size, time } from "./format.js";
import { html } from "./html.js";
import { Action, Countdown, Curl, Diff, Empty, Problem, useLoaded } from "./parts.js";

/** @typedef {import("./api.js").Entry} Entry */
/** @typedef {{ revision: number, version?: number, type: string, value?: string, value_base64?: string, at?: string, by?: string }} Version */

const PAGE = 100;
/** How many requests a search makes without a match before it asks whether to go on. */
const SEARCH_REQUESTS_MAX = 20;

/** @param {{ key?: string, key_base64?: string }} entry */
const nameOf = ({ key, key_base64 }) => key ?? `base64:${key_base64}`;

/** @param {string} name */
const named = (name) => (name.startsWith("base64:") ? { key_base64: name.slice(7) } : { key: name });

/** @param {string} key */
const link = (key) => `#/keys/${encodeURIComponent(key)}`;

/** Returns the text of a field once typing has paused. @param {string} typed */
function useDebounced(typed) {
  const [text, setText] = useState(typed);
  useEffect(() => {
    const timer = setTimeout(() => setText(typed), 200);
    return () => clearTimeout(timer);
  }, [typed]);
  return text;
}

/** @param {{ path: string }} props */
export function Keys({ path }) {
  const [filter, setFilter] = useState("");
  const [search, setSearch] = useState("");
  const asked = useDebounced(filter);
  const searched = useDebounced(search);
  return html`<div class=${path ? "split has-detail" : "split"}>
    <nav aria-label="Keys">
      <div class="row">
        <input type="search" id="filter" placeholder="Keys that begin with…" aria-label="Keys that begin with" value=${filter}
          onInput=${(/** @type {any} */ event) => setFilter(event.target.value)} />
        <a class="button" href=${link("new:" + asked)}>New</a>
      </div>
      <div class="row">
        <input type="search" placeholder="Search names…" aria-label="Search names" value=${search}
          onInput=${(/** @type {any} */ event) => setSearch(event.target.value)} />
      </div>
      <${Level} key=${JSON.stringify([asked, searched])} prefix=${asked} search=${searched} open=${path} />
    </nav>
    <div class="detail">
      ${path === "" && html`<${Empty}>Choose a key. "/" goes to the filter.<//>`}
      ${path.startsWith("new:") && html`<${NewKey} key=${path} begun=${path.slice(4)} />`}
      ${path !== "" && !path.startsWith("new:") && html`<${Key} key=${path} name=${path} />`}
    </div>
  </div>`;
}

/**
 * What is right below a prefix, or what a search finds at any depth below it, a page at a time.
 * @param {{ prefix: string, search?: string, open: string }} props
 */
function Level({ prefix, search, open }) {
  const [pages, setPages] = useState(/** @type {string[]} */ ([""]));
  return html`<ul class="tree">
    ${pages.map((cursor, at) => {
      const more = at === pages.length - 1 ? (/** @type {string} */ next) => setPages([...pages, next]) : undefined;
      return html`<${search ? Matches : Page} key=${cursor} prefix=${prefix} search=${search} cursor=${cursor} open=${open} more=${more} />`;
    })}
  </ul>`;
}

/** @param {{ prefix: string, cursor: string, open: string, more?: (next: string) => void }} props */
function Page({ prefix, cursor, open, more }) {
  const query = { prefix, delimiter: "/", keys_only: true, limit: PAGE, cursor: cursor || undefined };
  const { data, error } = useLoaded((signal) => get("/v1/kv", query, signal), [prefix, cursor]);
  if (!data) return html`<li><${Problem} error=${error} />${!error && html`<${Empty}>Loading…<//>`}</li>`;
  const isEmpty = data.items.length + data.prefixes.length === 0 && cursor === "";
  return html`
    ${isEmpty && html`<li><${Empty}>${prefix ? `No key begins with ${prefix}` : "There are no keys yet"}<//></li>`}
    ${data.prefixes.map((/** @type {string} */ below) => html`<${Folder} key=${below} prefix=${below} above=${prefix} open=${open} />`)}
    ${data.items.map((/** @type {Entry} */ entry) => {
      const name = nameOf(entry);
      const shown = name.startsWith(prefix) ? name.slice(prefix.lastIndexOf("/") + 1) : name;
      return html`<li key=${name}><a href=${link(name)} aria-current=${name === open ? "page" : undefined}>${shown}</a></li>`;
    })}
    ${data.more && more && html`<li><button type="button" class="quiet" onClick=${() => more(data.next)}>More</button></li>`}
  `;
}

/**
 * Fetches the next page that has a match. A member examines a limited number of keys per request, so pages may be empty.
 * @param {string} prefix @param {string} search @param {string} cursor @param {AbortSignal} signal
 */
async function findMatches(prefix, search, cursor, signal) {
  const query = { prefix, match: containsPattern(search), keys_only: true, limit: PAGE };
  for (let requests = 1; ; requests++) {
    const page = await get("/v1/kv", { ...query, cursor: cursor || undefined }, signal);
    if (page.items.length > 0 || !page.more || requests === SEARCH_REQUESTS_MAX) return page;
    cursor = page.next;
  }
}

/** @param {{ prefix: string, search: string, cursor: string, open: string, more?: (next: string) => void }} props */
function Matches({ prefix, search, cursor, open, more }) {
  const { data, error } = useLoaded((signal) => findMatches(prefix, search, cursor, signal), [prefix, search, cursor]);
  if (!data) return html`<li><${Problem} error=${error} />${!error && html`<${Empty}>Searching…<//>`}</li>`;
  const isEmpty = data.items.length === 0 && !data.more;
  return html`
    ${isEmpty && html`<li><${Empty}>${cursor ? "No more matches" : `No key contains ${search}`}<//></li>`}
    ${data.items.map((/** @type {Entry} */ entry) => {
      const name = nameOf(entry);
      return html`<li key=${name}><a href=${link(name)} aria-current=${name === open ? "page" : undefined}>${name}</a></li>`;
    })}
    ${data.more && more && html`<li><button type="button" class="quiet" onClick=${() => more(data.next)}>Search further</button></li>`}
  `;
}

/** @param {{ prefix: string, above: string, open: string }} props */
function Folder({ prefix, above, open }) {
  const [isOpen, setOpen] = useState(open.startsWith(prefix));
  const shown = prefix.slice(above.lastIndexOf("/") + 1);
  return html`<li>
    <button type="button" class="folder" aria-expanded=${isOpen} onClick=${() => setOpen(!isOpen)}>${shown}</button>
    ${isOpen && html`<${Level} prefix=${prefix} open=${open} />`}
  </li>`;
}

/** @param {{ value?: string, value_base64?: string }} of */
export const textOf = ({ value, value_base64 }) => value ?? hex(bytesOf(value_base64 ?? ""));

/** @param {string} name @param {AbortSignal} [signal] @returns {Promise<Entry | null>} */
async function read(name, signal) {
  const { key, key_base64 } = named(name);
  const query = key === undefined ? { prefix_base64: key_base64, limit: 1 } : { prefix: key, limit: 1 };
  const { items } = await get("/v1/kv", query, signal);
  return items.find((/** @type {Entry} */ entry) => nameOf(entry) === name) ?? null;
}

/** @param {string} name @param {string} value @param {Entry | null} base */
function writing(name, value, base) {
  const { path, query } = placeOf(named(name));
  /** @type {Record<string, string>} */
  const headers = base ? { "If-Match": `"${base.mod_revision}"` } : { "If-None-Match": "*" };
  if (base?.content_type) headers["Content-Type"] = base.content_type;
  return { path, options: { query, headers, body: value } };
}

/** @param {{ name: string }} props */
function Key({ name }) {
  const { data, error, again } = useLoaded(async (signal) => ({ entry: await read(name, signal) }), [name]);
  const [tab, setTab] = useState("value");
  if (!data) return html`<${Problem} error=${error} />${!error && html`<${Empty}>Loading…<//>`}`;
  const { entry } = data;
  const place = placeOf(named(name));
  return html`
    <header class="row">
      <h2 class="key">${name}</h2>
      <${Curl} path=${place.path} options=${{ query: place.query }} />
    </header>
    ${entry && html`<p class="dim">
      Revision ${count(entry.mod_revision)}, version ${count(entry.version)}, created at ${count(entry.create_revision)}${entry.content_type && `, ${entry.content_type}`}
    </p>`}
    ${entry && html`<${Ttl} key=${entry.lease} name=${name} entry=${entry} again=${again} />`}
    <div class="tabs" role="tablist">
      ${["value", "history"].map((name) => html`<button type="button" role="tab" aria-selected=${tab === name} onClick=${() => setTab(name)}>
        ${name === "value" ? "Value" : "History"}
      </button>`)}
    </div>
    ${tab === "history" && html`<${History} name=${name} entry=${entry} restored=${() => (setTab("value"), again())} />`}
    ${tab === "value" && !entry && html`<${Empty}>This key does not exist, or not any more. Its history may tell what it was.<//>`}
    ${tab === "value" && entry && html`<${Editor} key=${entry.mod_revision} name=${name} entry=${entry} again=${again} />`}
  `;
}

/** How long the key has left, and another time. @param {{ name: string, entry: Entry, again: () => void }} props */
function Ttl({ name, entry, again }) {
  const { path, query } = placeOf(named(name), "/v1/ttl/");
  const { data } = useLoaded((signal) => get(path, query, signal), [name]);
  const [ttl, setTtl] = useState("");
  const set = async () => (await ask("PUT", path, { query: { ...query, ttl } }), again());
  const clear = async () => (await ask("DELETE", path, { query }), again());
  return html`<form class="row" onSubmit=${(/** @type {Event} */ event) => event.preventDefault()}>
    ${entry.lease ? html`<span class="dim">Ends in</span> <${Countdown} ms=${data?.remaining_ms ?? entry.ttl_ms ?? 0} />` : html`<span class="dim">Stays</span>`}
    <label class="dim">New TTL <input size="6" placeholder="30m" value=${ttl} onInput=${(/** @type {any} */ event) => setTtl(event.target.value)} /></label>
    <${Action} submits act=${set} disabled=${ttl === ""}>Set<//>
    ${entry.lease && html`<${Action} act=${clear}>Keep for good<//>`}
  </form>`;
}

/** @param {{ name: string, entry: Entry, again: () => void }} props */
function Editor({ name, entry, again }) {
  const isText = entry.value !== undefined;
  const base = textOf(entry);
  const [text, setText] = useState(base);
  const [theirs, setTheirs] = useState(/** @type {Entry | null} */ (null));
  const pretty = isText ? prettyJson(text) : null;
  /** @param {string} value @param {Entry} over */
  const save = async (value, over) => {
    const { path, options } = writing(name, value, over);
    try {
      await call("PUT", path, options);
      again();
    } catch (error) {
      const problem = error instanceof Refused ? error.problem : undefined;
      if (problem?.status !== 412) throw error;
      if (!problem.current) throw new Refused({ ...problem, detail: "Somebody has deleted this key meanwhile" });
      setTheirs(problem.current);
    }
  };
  const remove = async () => {
    const { path, options } = writing(name, "", entry);
    await call("DELETE", path, { query: options.query, headers: { "If-Match": `"${entry.mod_revision}"` } });
    again();
  };
  const shownPut = writing(name, text, entry);
  if (theirs) {
    const close = () => (setTheirs(null), again());
    return html`<${Conflict} base=${base} mine=${text} theirs=${theirs} save=${save} close=${close} />`;
  }
  return html`
    <textarea class="value" aria-label="Value" spellcheck=${false} readonly=${!isText} value=${text}
      onInput=${(/** @type {any} */ event) => setText(event.target.value)}></textarea>
    <div class="row">
      <${Action} kind="primary" act=${() => save(text, entry)} disabled=${!isText || text === base}>Save<//>
      ${text !== base && html`<button type="button" onClick=${() => setText(base)}>Undo</button>`}
      ${pretty !== null && pretty !== text && html`<button type="button" onClick=${() => setText(pretty)}>Format JSON</button>`}
      <${Curl} method="PUT" path=${shownPut.path} options=${shownPut.options} />
      <span class="grow dim">${isText ? `${size(new Blob([text]).size)}` : "No text: shown as bytes"}</span>
      <${Action} act=${remove} sure="Yes, delete it">Delete<//>
    </div>
    ${text !== base && html`<h3>What you change</h3><${Diff} lines=${diff(base, text)} />`}
  `;
}

/**
 * Two have changed what one has read.
 * @param {{ base: string, mine: string, theirs: Entry, save: (value: string, over: Entry) => Promise<void>, close: () => void }} props
 */
function Conflict({ base, mine, theirs, save, close }) {
  const now = textOf(theirs);
  const merged = merge(base, mine, now);
  const [text, setText] = useState(merged ?? mine);
  return html`
    <div class="problem" role="alert">
      <strong>Somebody else has changed this key meanwhile</strong>
      <p>${merged === null ? "Both changes touch the same lines: put together what is to be." : "The changes touch different lines and are put together below."}</p>
    </div>
    <div class="columns">
      <section><h3>You</h3><${Diff} lines=${diff(base, mine)} /></section>
      <section><h3>They, at revision ${count(theirs.mod_revision)}</h3><${Diff} lines=${diff(base, now)} /></section>
    </div>
    <h3>Together</h3>
    <textarea class="value" aria-label="Both changes" spellcheck=${false} value=${text} onInput=${(/** @type {any} */ event) => setText(event.target.value)}></textarea>
    <div class="row">
      <${Action} kind="primary" act=${() => save(text, theirs)}>Save this<//>
      <button type="button" onClick=${() => setText(mine)}>Mine</button>
      <button type="button" onClick=${() => setText(now)}>Theirs</button>
      <button type="button" onClick=${close}>Give up my change</button>
    </div>
  `;
}

/** @param {{ name: string, entry: Entry | null, restored: () => void }} props */
function History({ name, entry, restored }) {
  const { path, query } = placeOf(named(name), "/v1/history/");
  const { data, error } = useLoaded((signal) => get(path, { ...query, limit: 50 }, signal), [name]);
  const [chosen, setChosen] = useState(0);
  const [against, setAgainst] = useState(1);
  if (!data) return html`<${Problem} error=${error} />${!error && html`<${Empty}>Loading…<//>`}`;
  /** @type {Version[]} */
  const versions = data.items;
  const [after, before] = [versions[chosen], versions[against]];
  const shown = (/** @type {Version | undefined} */ version) => (version && version.type !== "delete" ? textOf(version) : "");
  const restore = async () => {
    const value = after.value_base64 === undefined ? (after.value ?? "") : bytesOf(after.value_base64);
    const { path, options } = writing(name, "", entry);
    await call("PUT", path, { ...options, body: value });
    restored();
  };
  return html`<div class="columns">
    <ol class="plain versions">
      ${versions.map((version, at) => html`<li key=${version.revision}>
        <label>
          <input type="radio" name="version" checked=${at === chosen}
            onChange=${() => (setChosen(at), setAgainst(Math.min(at + 1, versions.length)))} />
          ${count(version.revision)} ${version.type === "delete" ? "deleted" : ""}
          <small>${version.at ? time(version.at) : ""} ${version.by ?? ""}</small>
        </label>
      </li>`)}
    </ol>
    <section>
      <div class="row">
        <label>Compared with
          <select value=${against} onChange=${(/** @type {any} */ event) => setAgainst(Number(event.target.value))}>
            ${versions.map((version, at) => html`<option value=${at}>${count(version.revision)}</option>`)}
            <option value=${versions.length}>nothing</option>
          </select>
        </label>
        ${after && after.type !== "delete" && (chosen > 0 || !entry) && html`<${Action} act=${restore} sure="Yes, write it again">Restore this version<//>`}
      </div>
      <${Diff} lines=${diff(shown(before), shown(after))} />
    </section>
  </div>`;
}

/** @param {{ begun: string }} props */
function NewKey({ begun }) {
  const [name, setName] = useState(begun);
  const [text, setText] = useState("");
  const first = useRef(/** @type {HTMLInputElement | null} */ (null));
  useEffect(() => first.current?.focus(), []);
  const { path, options } = writing(name, text, null);
  const add = async () => {
    await ask("PUT", path, options);
    location.hash = link(name);
  };
  return html`
    <h2>New key</h2>
    <label>Key <input ref=${first} class="wide" value=${name} onInput=${(/** @type {any} */ event) => setName(event.target.value)} /></label>
    <textarea class="value" aria-label="Value" spellcheck=${false} value=${text} onInput=${(/** @type {any} */ event) => setText(event.target.value)}></textarea>
    <div class="row">
      <${Action} kind="primary" act=${add} disabled=${name === ""}>Create<//>
      <${Curl} method="PUT" path=${path} options=${options} />
    </div>
  `;
}

/** For tests. */
export const internals = { nameOf, named, base64Of };
