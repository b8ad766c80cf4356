// Requests to the member that served this page. The console uses only the public API.
import { identity, namespace, shownNamespace } from "./session.js";

/**
 * @typedef {import("./entries.js").Named & { path?: string, reason: string, scope?: string }} Violation `path` is a place inside the value.
 * @typedef {{ code: string, title: string, status: number, detail?: string, hint?: string, applied?: string,
 *   current?: import("./entries.js").Entry, violations?: Violation[], more_violations?: number, [field: string]: unknown }} Problem
 * @typedef {Record<string, string | string[] | number | boolean | undefined>} Query
 * @typedef {{ query?: Query, headers?: Record<string, string>, body?: string | Uint8Array, signal?: AbortSignal,
 *   timeoutMs?: number, secrets?: "mask" | "mark" }} Options `timeoutMs` limits the whole exchange; 0 sets no limit.
 *   By default, the member masks secret values. `mark` returns and flags them, unless the user may read them only masked.
 */

/** A request that was refused or got no answer. */
export class ApiError extends Error {
  /** @param {Problem} problem */
  constructor(problem) {
    super(problem.detail ?? problem.title);
    this.problem = problem;
  }
}

/** @param {unknown} error @returns {Problem | undefined} */
export const problemOf = (error) => (error instanceof ApiError ? error.problem : undefined);

/** Whether a request failed with one of these codes. @param {unknown} error @param {string[]} codes */
export const hasCode = (error, ...codes) => codes.includes(problemOf(error)?.code ?? "");

/** Whether asking again would get the same error. @param {unknown} error */
export function isRefusal(error) {
  const status = problemOf(error)?.status ?? 0;
  return status >= 400 && status < 500 && status !== 408 && status !== 429;
}

/** Whether a request failed because the member or its quorum was out of reach. @param {unknown} error */
export const isOutage = (error) => hasCode(error, "no-answer") || [503, 504].includes(problemOf(error)?.status ?? 0);

const TIMEOUT_MS = 20_000;

/** Operations on the whole cluster, which refuse the parameter `ns`. */
const CLUSTER_PATHS = /^\/(v1\/(cluster|groups|namespaces|top|config|doctor|backups$)|readyz|livez|version)/;

/** Returns the path with its query, by default in the tab's namespace. @param {string} path @param {Query} query */
export function buildUrl(path, query = {}, ns = namespace.value) {
  /** @type {Query} */
  const given = { ns: (!CLUSTER_PATHS.test(path) && ns) || undefined, ...query };
  const parts = Object.entries(given).flatMap(([name, values]) =>
    [values].flat().flatMap((value) => {
      if (value === undefined || value === false) return [];
      return value === true ? name : `${name}=${encodeURIComponent(value)}`;
    }),
  );
  return parts.length > 0 ? `${path}?${parts.join("&")}` : path;
}

/** Like `buildUrl`, for use elsewhere. It names the namespace even if the session implies it. @param {string} path @param {Query} [query] */
export const buildSharedUrl = (path, query) => buildUrl(path, query, shownNamespace());

/**
 * Sends a request, and returns its response if it succeeded.
 * @param {string} method @param {string} path @param {Options} [options]
 * @throws {ApiError}
 */
export async function call(method, path, { query, headers: given, body, signal, timeoutMs = TIMEOUT_MS, secrets = "mask" } = {}) {
  const headers = { ...given, "Tenure-Secrets": secrets };
  // A browser declares a content type for a string, and a stored value would keep that type.
  const bytes = typeof body === "string" ? new TextEncoder().encode(body) : body;
  const signals = [signal ?? [], timeoutMs > 0 ? AbortSignal.timeout(timeoutMs) : []].flat();
  const init = { method, headers, body: /** @type {BodyInit} */ (bytes), signal: AbortSignal.any(signals) };
  // Without `no-store`, a browser holds a request back while another one for the same address is open.
  const response = await fetch(buildUrl(path, query), { ...init, cache: "no-store", redirect: "manual" }).catch((error) => {
    throw signal?.aborted ? error : noAnswer(method);
  });
  if (response.ok) return response;
  // The API has no redirects. Following one would take a proxy's page for the answer, or turn a write into a GET.
  if (response.type === "opaqueredirect") throw redirected();
  /** @type {Problem} */
  const problem = await response.json().catch(() => ({}));
  // Anything but a problem document comes from a proxy.
  if (!problem.code) throw noAnswer(method, response.status);
  // A wrong password does not end the session that the user has.
  if (problem.status === 401 && method === "GET") identity.set(null);
  // The member's hint lists the user's rights in `default` as those "here", which a guest would read as their namespace.
  if (problem.code === "forbidden" && identity.value?.is_guest && CLUSTER_PATHS.test(path)) {
    problem.hint = `This concerns the whole cluster, so your roles in the namespace ${identity.value.namespace} do not count`;
  }
  throw new ApiError(problem);
}

/** @param {string} method */
function noAnswer(method, status = 0) {
  const detail = status ? `A proxy responded with status ${status}.` : undefined;
  return new ApiError({ code: "no-answer", title: "The member is not responding", status, detail, applied: method === "GET" ? undefined : "unknown" });
}

/** A browser does not tell a page where a redirect points. */
function redirected() {
  const detail = "A proxy responded with a redirect. Reload this page to follow it, or open the address of a member.";
  return new ApiError({ code: "no-answer", title: "The request did not reach a member", status: 0, detail });
}

/** Sends a request, and returns its JSON body. @param {string} method @param {string} path @param {Options} [options] @returns {Promise<any>} */
export async function ask(method, path, options) {
  const response = await call(method, path, options);
  if (response.status === 204) return undefined;
  return response.json().catch((error) => {
    throw options?.signal?.aborted ? error : noAnswer(method);
  });
}

/** @param {string} path @param {Query} [query] @param {AbortSignal} [signal] */
export const get = (path, query, signal) => ask("GET", path, { query, signal });

/** Returns the options that send a value as a JSON body. @param {unknown} value @returns {Options} */
export const jsonBody = (value) => ({ headers: { "content-type": "application/json" }, body: JSON.stringify(value) });

/**
 * Says in the user's terms why a request failed: `rephrase(put(), { "precondition-failed": "This key already exists." })`.
 * @template T
 * @param {Promise<T>} request
 * @param {Record<string, string>} messages The message for each problem code.
 */
export function rephrase(request, messages) {
  return request.catch((error) => {
    const message = messages[problemOf(error)?.code ?? ""];
    throw message ? new Error(message, { cause: error }) : error;
  });
}
