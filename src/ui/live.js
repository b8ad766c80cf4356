// What changes, as it changes.
import { useEffect, useRef, useState } from "./vendor/hooks.js";
import { watch } from "./api.js";
import { diff } from "./diff.js";
import { count, time } from "./format.js";
import { html } from "./html.js";
import { Curl, Diff, Empty } from "./parts.js";
import { textOf } from "./keys.js";

/** @typedef {{ type: string, revision: number, key?: string, key_base64?: string, value?: string, value_base64?: string,
 *   previous?: { value?: string, value_base64?: string }, at?: string, by?: string, reason?: string }} Change */

const ROWS = 300;

export function Live() {
  const [prefix, setPrefix] = useState("");
  const [followed, setFollowed] = useState("");
  const [filter, setFilter] = useState("");
  const [changes, setChanges] = useState(/** @type {Change[]} */ ([]));
  const [state, setState] = useState("connecting");
  const [notice, setNotice] = useState("");
  const [isPaused, setPaused] = useState(false);
  const [open, setOpen] = useState(0);
  const held = useRef(/** @type {Change[]} */ ([]));
  const times = useRef(/** @type {number[]} */ ([]));
  const query = { prefix: followed, prev: true };
  useEffect(() => {
    const stop = new AbortController();
    /** @param {Change} change */
    const onChange = (change) => {
      held.current.unshift(change);
      held.current.length = Math.min(held.current.length, ROWS);
      times.current.push(Date.now());
    };
    const onGap = () => setNotice("Some changes are missing here: they were compacted while this page was disconnected.");
    setState("connecting");
    setNotice("");
    watch(query, { onChange, onState: setState, onGap }, stop.signal).catch((error) => {
      if (stop.signal.aborted) return;
      setState("ended");
      setNotice(error.message);
    });
    return () => stop.abort();
  }, [followed]);
  useEffect(() => {
    // A busy store has more changes than can be drawn.
    const timer = setInterval(() => {
      times.current = times.current.filter((at) => at > Date.now() - 10_000);
      if (!isPaused) setChanges([...held.current]);
    }, 250);
    return () => clearInterval(timer);
  }, [isPaused]);
  const shown = changes.filter((change) => filter === "" || `${change.key} ${change.value}`.includes(filter));
  const rate = (times.current.length / 10).toFixed(1);
  return html`
    <form class="row" onSubmit=${(/** @type {Event} */ event) => (event.preventDefault(), (held.current = []), setFollowed(prefix))}>
      <label>Prefix <input id="filter" value=${prefix} placeholder="all keys" onInput=${(/** @type {any} */ event) => setPrefix(event.target.value)} /></label>
      <button type="submit" disabled=${prefix === followed}>Follow</button>
      <label>Only with <input value=${filter} onInput=${(/** @type {any} */ event) => setFilter(event.target.value)} /></label>
      <button type="button" aria-pressed=${isPaused} onClick=${() => setPaused(!isPaused)}>${isPaused ? "Go on" : "Pause"}</button>
      <span class=${`badge ${state === "live" ? "accent" : "bad"}`} role="status">${state}</span>
      <span class="dim">${rate} a second</span>
      <${Curl} path="/v1/watch" options=${{ query }} />
    </form>
    ${notice && html`<p class="dim" role="alert">${notice}</p>`}
    ${shown.length === 0 && html`<${Empty}>Nothing has changed since this page was opened<//>`}
    <ul class="plain changes">
      ${shown.map((change) => {
        const id = change.revision;
        const isOpen = open === id;
        const name = change.key ?? `base64:${change.key_base64}`;
        const after = change.type === "delete" ? "" : textOf(change);
        return html`<li key=${`${id} ${name}`}>
          <button type="button" class="change" aria-expanded=${isOpen} onClick=${() => setOpen(isOpen ? 0 : id)}>
            <time>${change.at ? time(change.at) : ""}</time>
            <span class="dim">${count(id)}</span>
            <span class=${`badge ${change.type === "delete" ? "bad" : ""}`}>${change.type}</span>
            <strong>${name}</strong>
            <span class="cut">${after.slice(0, 200)}</span>
          </button>
          ${isOpen && html`<${Diff} lines=${diff(change.previous ? textOf(change.previous) : "", after)} />
            <a href=${`#/keys/${encodeURIComponent(name)}`}>Open ${name}</a>`}
        </li>`;
      })}
    </ul>
  `;
}
