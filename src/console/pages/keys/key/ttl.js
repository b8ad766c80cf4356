// The time that a key has left, and the dialog that changes it.
import { useMemo, useState } from "../../../vendor/hooks.js";
import { toast } from "../../../core/announce.js";
import { ask, get, problemOf, rephrase } from "../../../core/api.js";
import { keyAddress, parseName } from "../../../core/entries.js";
import { dateTime, duration } from "../../../core/format.js";
import { useLoaded, useNow } from "../../../core/hooks.js";
import { html } from "../../../core/html.js";
import { Button, Field, FormDialog, useAction } from "../../../parts/controls.js";
import { Problem } from "../../../parts/feedback.js";
import { following, ifMissing } from "./data.js";

/** @typedef {{ ttl_ms: number | null, remaining_ms?: number, lease?: string }} Ttl */

/** Setting or renewing a TTL makes no revision, so no watch reports it. */
const EVERY_MS = 2000;
const DAY_MS = 86_400_000;
const REFUSALS = {
  "key-not-found": "This key no longer exists.",
  "shared-lease": "This key's TTL comes from a lease that a client holds. To give the key its own, choose Remove TTL first.",
};

export const TTL_HINT = "For example 30s, 15m, 12h or 7d.";

/** Says which TTLs there are if the member refuses one. @template T @param {Promise<T>} request */
export const explainBadTtl = (request) => request.catch((error) => {
  const problem = problemOf(error);
  const isBadTtl = problem?.code === "invalid-parameter" && problem.parameter === "ttl";
  throw isBadTtl ? new Error("Enter a TTL between 1s and 365d, such as 30s, 15m or 1h30m.", { cause: error }) : error;
});

/** @param {{ name: string, canWrite: boolean }} props */
export function TtlFact({ name, canWrite }) {
  const { path, query } = keyAddress(parseName(name), "/v1/ttl/");
  /** @type {(signal: AbortSignal) => Promise<Ttl | undefined>} */
  const load = (signal) => get(path, query, signal).catch(ifMissing(undefined));
  const { data, error, reload } = useLoaded(load, [name], { ...following(name), every: EVERY_MS });
  const [isOpen, setOpen] = useState(false);
  if (!data) return html`<span class="dim">${error ? "Unknown" : "…"}</span>`;
  return html`<div class="key-ttl">
    ${data.ttl_ms === null ? html`<span class="dim">None</span>` : html`<${TimeLeft} ttl=${data} />`}
    ${canWrite && html`<${Button} kind="quiet" icon="pencil" label="Change the TTL" onClick=${() => setOpen(true)} />`}
    ${isOpen && html`<${TtlDialog} name=${name} current=${data} onChanged=${reload} onClose=${() => setOpen(false)} />`}
  </div>`;
}

/** Counts down like a clock, because "2 h" could be almost three. @param {{ ttl: Ttl }} props */
function TimeLeft({ ttl }) {
  const end = useMemo(() => Date.now() + (ttl.remaining_ms ?? 0), [ttl]);
  const left = Math.max(0, end - useNow());
  const days = Math.floor(left / DAY_MS);
  const clock = new Date(left).toISOString().slice(11, 19);
  return html`<span class="numeric" title=${`Expires at ${dateTime(end)}`}>${days > 0 && `${days} d `}${clock} left</span>`;
}

/** @param {{ name: string, current: Ttl, onChanged: () => void, onClose: () => void }} props */
function TtlDialog({ name, current, onChanged, onClose }) {
  const { path, query } = keyAddress(parseName(name), "/v1/ttl/");
  const [ttl, setTtl] = useState("");
  const removal = useAction();
  /** @param {string} method @param {string | undefined} wanted @param {string} done */
  const send = async (method, wanted, done) => {
    await explainBadTtl(rephrase(ask(method, path, { query: { ...query, ttl: wanted } }), REFUSALS));
    toast(done);
    onChanged();
  };
  const remove = () => removal.run(() => send("DELETE", undefined, `${name} no longer expires.`).then(onClose));
  return html`<${FormDialog} title="Time to live" submit="Set TTL" disabled=${ttl.trim() === ""} onClose=${onClose}
    onSubmit=${() => send("PUT", ttl.trim(), `${name} expires in ${ttl.trim()}.`)}
    actions=${current.ttl_ms !== null && html`<${Button} onClick=${remove} aria-busy=${removal.isBusy}>Remove TTL<//>`}>
    <p>
      <strong class="mono">${name}</strong>${" "}
      ${current.ttl_ms === null
        ? "does not expire. If you set a TTL, the key is deleted after that time."
        : html`is attached to the lease <code>${current.lease}</code>, with a TTL of ${duration(current.ttl_ms)}. If you remove the TTL, the key no longer expires.`}
    </p>
    <${Field} label="Delete the key after" hint=${TTL_HINT} value=${ttl} onChange=${setTtl} />
    <${Problem} error=${removal.error} />
  <//>`;
}
