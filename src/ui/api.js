// Requests to the member that served this page, by the public API alone.

/**
 * @typedef {{ code: string, title: string, status: number, detail?: string, hint?: string, current?: Entry }} Problem
 * @typedef {{ key?: string, key_base64?: string, value?: string, value_base64?: string, size?: number,
 *   content_type?: string, create_revision: number, mod_revision: number, version: number, lease?: string,
 *   ttl_ms?: number }} Entry
 * @typedef {{ query?: Record<string, string | number | boolean | undefined>, headers?: Record<string, string>,
 *   body?: string | Uint8Array, signal?: AbortSignal }} Options
 */

/** What the API refused, or could not do. */
export class Refused extends Error {
  /** @param {Problem} problem */
  constructor(problem) {
    super(problem.detail ?? problem.title);
    this.problem = problem;
  }
}

/** Paths that take no namespace. */
const ABOUT_CLUSTER = /^\/v1\/(cluster|namespaces)/;

/** Of this tab. */
export const session = {
  /** The namespace that all requests are for; none is the default one. */
  namespace: "",
  /** Called when somebody has to log in. */
  needsLogin: () => {},
};

/**
 * @param {string} path
 * @param {Options["query"]} query
 */
export function target(path, query = {}) {
  /** @type {[string, string | number | boolean | undefined][]} */
  const given = Object.entries({ ns: (!ABOUT_CLUSTER.test(path) && session.namespace) || undefined, ...query });
  const named = given.filter(([, value]) => value !== undefined && value !== false);
  const parts = named.map(([name, value]) => (value === true ? name : `${name}=${encodeURIComponent(String(value))}`));
  return parts.length > 0 ? `${path}?${parts.join("&")}` : path;
}

/**
 * @param {string} method
 * @param {string} path
 * @param {Options} [options]
 */
export async function call(method, path, { query, headers, body, signal } = {}) {
  // Of a text, a browser would declare the type by itself, and the value would keep that.
  const bytes = typeof body === "string" ? new TextEncoder().encode(body) : body;
  /** @type {Response} */
  let response;
  try {
    response = await fetch(target(path, query), { method, headers, body: /** @type {BodyInit} */ (bytes), signal });
  } catch (error) {
    if (signal?.aborted) throw error;
    throw new Refused({ code: "no-answer", title: "This member does not answer", status: 0 });
  }
  if (response.ok) return response;
  const isProblem = response.headers.get("content-type")?.includes("json");
  /** @type {Problem} */
  const problem = isProblem
    ? await response.json()
    : { code: "odd", title: `The answer was ${response.status}`, status: response.status };
  if (problem.status === 401) session.needsLogin();
  throw new Refused(problem);
}

/**
 * @param {string} method
 * @param {string} path
 * @param {Options} [options]
 * @returns {Promise<any>}
 */
export async function ask(method, path, options) {
  return (await call(method, path, options)).json();
}

/** @param {string} path @param {Options["query"]} [query] @param {AbortSignal} [signal] */
export const get = (path, query, signal) => ask("GET", path, { query, signal });

/** A watch sends a bookmark every five seconds, so this much silence means that its connection is dead. */
const SILENCE_MS = 15_000;
const RETRY_MIN_MS = 500;
const RETRY_MAX_MS = 10_000;

/**
 * Follows a watch until `signal` aborts. After a break it reconnects and resumes where it was. It does not use
 * `EventSource`, which gives up at the first answer other than 200 and does not say why.
 * @param {Options["query"]} query
 * @param {{ onChange: (change: any) => void, onState: (state: "connecting" | "live") => void, onGap: () => void }} listener
 *   `onGap` reports that changes were missed, because they were compacted before the watch could resume.
 * @param {AbortSignal} signal
 * @throws {Refused} If a retry cannot help, for example because a right is missing.
 */
export async function watch(query, { onChange, onState, onGap }, signal) {
  /** @type {number | string | undefined} */
  let after;
  let pause = RETRY_MIN_MS;
  while (!signal.aborted) {
    const attempt = new AbortController();
    let timer = setTimeout(() => attempt.abort(), SILENCE_MS);
    try {
      const response = await call("GET", "/v1/watch", { query: { ...query, after }, signal: AbortSignal.any([signal, attempt.signal]) });
      after ??= response.headers.get("tenure-revision") ?? undefined;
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
        after = line.revision;
      }
    } catch (error) {
      const status = error instanceof Refused ? error.problem.status : 0;
      if (status === 410) {
        after = undefined;
        onGap();
      } else if (status >= 400 && status < 500 && status !== 408 && status !== 429) {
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

/** @param {unknown} fields @returns {Options} */
export const fields = (fields) => ({ headers: { "content-type": "application/json" }, body: JSON.stringify(fields) });

const FRAGILE = /(^|\/)(\/|\.{1,2}(\/|$))|[\\\p{Cc}]/u;

/** @param {string} base64 */
const toBase64url = (base64) => base64.replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");

/** A name for a path with `name_encoding=base64url`. @param {string} name */
export const encodeName = (name) => toBase64url(base64Of(new TextEncoder().encode(name)));

/**
 * Deletes a claim or a user by its name, in an encoding that survives proxies.
 * @param {string} root
 * @param {string} name
 * @param {string} [rest]
 */
export function deleteNamed(root, name, rest = "") {
  return ask("DELETE", `${root}/${encodeName(name)}${rest}`, { query: { name_encoding: "base64url" } });
}

/**
 * Where a key is, whatever its bytes are: a browser would resolve `..` in a path, and a proxy merges slashes.
 * @param {{ key?: string, key_base64?: string }} entry
 * @param {string} [below]
 * @returns {{ path: string, query: Record<string, string | undefined> }}
 */
export function placeOf({ key, key_base64 }, below = "/v1/kv/") {
  const isPlain = key !== undefined && !FRAGILE.test(key);
  if (isPlain) {
    return { path: below + encodeURIComponent(key).replaceAll("%2F", "/"), query: {} };
  }
  const base64 = key_base64 ?? base64Of(new TextEncoder().encode(key));
  return { path: below + toBase64url(base64), query: { key_encoding: "base64url" } };
}

/** @param {Uint8Array} bytes */
export const base64Of = (bytes) => btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));

/** @param {string} base64 */
export const bytesOf = (base64) => Uint8Array.from(atob(base64), (char) => char.charCodeAt(0));

/** @param {string} text */
const quoted = (text) => (/^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`);

/**
 * The same request for a shell.
 * @param {string} method
 * @param {string} path
 * @param {Options} [options]
 */
export function curl(method, path, { query, headers = {}, body } = {}) {
  const words = ["curl"];
  if (method !== "GET") words.push("-X", method);
  for (const [name, value] of Object.entries(headers)) words.push("-H", quoted(`${name}: ${value}`));
  if (typeof body === "string") words.push("--data-binary", quoted(body));
  return [...words, quoted(location.origin + target(path, query))].join(" ");
}
