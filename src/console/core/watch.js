// One watch stream, followed through breaks without losing or repeating a change.
import { call, isRefusal, problemOf } from "./api.js";

/** A watch sends a bookmark every five seconds, so this much silence means that its connection or member is cut off. */
const SILENCE_MS = 15_000;
const RETRY_MIN_MS = 500;
const RETRY_MAX_MS = 3000;

/**
 * Follows a watch until `signal` aborts. After a break it reconnects and resumes where it was. It does not use
 * `EventSource`, which gives up at the first answer other than 200 and does not say why. A hidden tab closes its stream
 * until it is shown again, because all tabs share the browser's six connections to a host.
 * @param {import("./api.js").Query & { after?: number }} query Without `after`, it begins at the newest revision.
 * @param {{ onChange: (change: any) => void, onState: (state: "connecting" | "live") => void, onGap: () => void }} listener
 *   `onGap` reports that changes were missed, because they were compacted or the store was replaced. It is
 *   called once the watch runs again, so no change after it is missed.
 * @param {AbortSignal} signal
 * @throws If a retry cannot help, for example because a right is missing.
 */
export async function watch(query, { onChange, onState, onGap }, signal) {
  /** @type {number | string | undefined} */
  let after = query.after;
  /** @type {string | null} */
  let store = null;
  let hasGap = false;
  let pause = RETRY_MIN_MS;
  while (!signal.aborted) {
    if (document.hidden) await new Promise((resume) => document.addEventListener("visibilitychange", resume, { once: true, signal }));
    const attempt = new AbortController();
    document.addEventListener("visibilitychange", () => document.hidden && attempt.abort(), { signal: attempt.signal });
    let timer = setTimeout(() => attempt.abort(), SILENCE_MS);
    try {
      const options = { query: { ...query, after }, signal: AbortSignal.any([signal, attempt.signal]), timeoutMs: 0 };
      const response = await call("GET", "/v1/watch", options);
      /** @type {string | null} */
      const lastStore = store;
      store = response.headers.get("tenure-store") ?? lastStore;
      if (lastStore && store !== lastStore && after !== undefined) {
        after = undefined;
        hasGap = true;
        continue;
      }
      after ??= response.headers.get("tenure-revision") ?? undefined;
      if (hasGap) onGap();
      hasGap = false;
      onState("live");
      // A revision that breaks off is sent again as a whole, so its changes are held until it is complete.
      const pending = [];
      for await (const line of readJsonLines(response)) {
        // The next attempt gets the problem as a status, if it lasts.
        if (line.type === "problem") break;
        clearTimeout(timer);
        timer = setTimeout(() => attempt.abort(), SILENCE_MS);
        pause = RETRY_MIN_MS;
        if (line.type === "put" || line.type === "delete") pending.push(line);
        if (line.partial) continue;
        for (const change of pending.splice(0)) onChange(change);
        // A member that is behind may send a bookmark from before `after`.
        after = Math.max(Number(after ?? 0), line.revision ?? 0);
      }
    } catch (error) {
      if (problemOf(error)?.status === 410) {
        after = undefined;
        hasGap = true;
      } else if (isRefusal(error)) {
        throw error;
      }
    } finally {
      clearTimeout(timer);
      attempt.abort();
    }
    if (signal.aborted) return;
    onState("connecting");
    await new Promise((resume) => setTimeout(resume, pause));
    pause = Math.min(pause * 2, RETRY_MAX_MS);
  }
}

/** Yields each complete line of a response, parsed as JSON. @param {Response} response */
async function* readJsonLines(response) {
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let chunk = await reader?.read(); chunk && !chunk.done; chunk = await reader?.read()) {
    const lines = (rest + chunk.value).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) yield JSON.parse(line);
  }
}
