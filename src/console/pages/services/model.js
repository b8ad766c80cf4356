// Turns the keys below `services/` into services and instances, and judges their health.
import { isOverdue } from "../../core/lease-times.js";

/**
 * @typedef {import("../../core/entries.js").Entry} Entry
 * @typedef {"healthy" | "overdue" | "unchecked" | "failing" | "changing" | "behind"} Health `healthy`: it has a check, and its
 *   lease is not known to be overdue. The last three are for instances of `--rolling`.
 * @typedef {{ key: string, service: string, name: string, address?: string, node?: string, meta: Record<string, unknown>,
 *   flaw?: string, secret?: boolean }} Registration `flaw` says why `tenure discover` skips it. A secret one has only its names.
 * @typedef {Registration & { lease?: string, ttlMs?: number, since: import("../../parts/leases.js").Since | null }} Registered
 * @typedef {Registered & { health: Health, remainingMs?: number }} Instance
 * @typedef {Registration & { revision: number, at?: string, by?: string, message?: string,
 *   reason?: "deleted" | "expired" | "lease_revoked" | "check-failed" | "maintenance" | "maintenance-ended" }} Departure
 *   Without a `reason` it is not in the history, and `at` is when the page noticed it.
 * @typedef {{ name: string, instances: Instance[], departures: Departure[], counts: Record<Health, number> }} Service
 */

export const ROOT = "services/";

const ROLLOUT_RECORD = "@rollout";
/** @type {Map<unknown, Health>} */
const HEALTH_OF_STATE = new Map([
  ["failing", "failing"], ["falling-back", "failing"], ["starting", "changing"], ["changing", "changing"],
  ["fell-back", "behind"], ["held", "behind"], ["blocked", "behind"],
]);

const NAME = /^[\w.:-]{1,200}$/;
const PLAIN_WORD = /^[\p{L}\p{N}._~:/?[\]@+,=%&-]+$/u;
const HOST = String.raw`(\[[\da-fA-F:.]+\]|[\p{L}\p{N}._-]+)`;
const ADDRESS = new RegExp(String.raw`^(https?://${HOST}|([^/]*://)?${HOST}:\d{1,5})([/?].*)?$`, "u");
// Resolvers accept 0.0.0.0 with fewer parts too, and in octal and hexadecimal.
const IPV4_WILDCARD = /^0x?0*(\.0x?0*){0,3}\.?$/i;
// Every spelling of [::] and [::ffff:0.0.0.0].
const IPV6_WILDCARD = /^\[([0:.]+|[0:]+:ffff:(0+:0+|0\.0\.0\.0)|(0+:){5}ffff:[0:]+)\]$/i;

const compareNames = new Intl.Collator("en", { numeric: true }).compare;

/** @param {unknown} value @returns {value is Record<string, unknown>} */
const isObject = (value) => typeof value === "object" && value !== null && !Array.isArray(value);

/** Returns why `tenure discover` does not accept an address. @param {unknown} address */
function findAddressFlaw(address) {
  const match = typeof address === "string" && PLAIN_WORD.test(address) && ADDRESS.exec(address);
  if (!match) return "its address is not HOST:PORT or a URL";
  const host = match[2] ?? match[4];
  const isWildcard = IPV4_WILDCARD.test(host) || IPV6_WILDCARD.test(host);
  return isWildcard ? `${host} is a wildcard, which other hosts cannot connect to` : undefined;
}

/** A value is a JSON object, or else just the address. @param {string} text @returns {Record<string, unknown>} */
function parseValue(text) {
  try {
    const parsed = JSON.parse(text);
    return isObject(parsed) ? parsed : { address: text.trim() };
  } catch {
    return { address: text.trim() };
  }
}

/**
 * Reads a key as `tenure discover` does. Returns `null` unless it is named `services/NAME/INSTANCE`.
 * @param {{ key?: string, value?: string, secret?: boolean }} entry
 * @returns {Registration | null}
 */
export function parseRegistration({ key = "", value, secret }) {
  const [, service, name] = /^services\/([^/]+)\/(.+)$/s.exec(key) ?? [];
  if (!service || name === ROLLOUT_RECORD) return null;
  const { address: ownAddress, Addr: resolverAddress, node, meta } = value === undefined ? {} : parseValue(value);
  const address = ownAddress ?? (findAddressFlaw(resolverAddress) ? undefined : resolverAddress);
  let flaw;
  if (!NAME.test(service) || !NAME.test(name)) flaw = "its name has characters that are not allowed";
  else if (value === undefined && !secret) flaw = "its value is not text";
  else if (address !== undefined) flaw = findAddressFlaw(address);
  const asText = (/** @type {unknown} */ field) => (typeof field === "string" && field ? field : undefined);
  return { key, service, name, address: asText(address), node: asText(node), meta: isObject(meta) ? meta : {}, flaw, secret };
}

/** An instance of `--rolling` keeps its lease while its program is down. @param {Registration} registration @returns {Health | undefined} */
function judgeRollingInstance({ service, meta }) {
  if (!service.startsWith("rolling.")) return undefined;
  return meta.health === "failing" ? "failing" : (HEALTH_OF_STATE.get(meta.state) ?? "healthy");
}

/**
 * Lets the reason why an instance stays out replace that of its last departure. Returns the newest first.
 * @param {Departure[]} departures @param {Departure[]} absences @param {Registered[]} registered
 */
export function mergeAbsences(departures, absences, registered) {
  const byKey = new Map(departures.map((departure) => [departure.key, departure]));
  const present = new Set(registered.map(({ key }) => key));
  // The end of a maintenance replaces the reason of an earlier departure. Other absences apply only while the key is gone.
  const explains = (/** @type {Departure} */ { key, reason, revision }) =>
    (reason === "maintenance-ended" ? revision > (byKey.get(key)?.revision ?? Infinity) : !present.has(key));
  for (const absence of absences) {
    if (!explains(absence)) continue;
    const { reason, message, revision, at, by } = absence;
    byKey.set(absence.key, { ...(byKey.get(absence.key) ?? absence), reason, message, revision, at, by });
  }
  return [...byKey.values()].sort((a, b) => b.revision - a.revision);
}

/**
 * Groups instances by service. A service without instances stays while one of its departures is known.
 * Such services come first.
 * @param {Registered[]} registered @param {Departure[]} departures @param {Map<string, number>} [remainingTimes]
 * @param {Set<string>} [checkedLeases] The leases of instances that have a health check.
 * @returns {Service[]}
 */
export function groupServices(registered, departures, remainingTimes, checkedLeases) {
  /** @type {Map<string, Service>} */
  const services = new Map();
  const serviceNamed = (/** @type {string} */ name) => {
    const service = services.get(name) ?? { name, instances: [], departures: [], counts: { healthy: 0, overdue: 0, unchecked: 0, failing: 0, changing: 0, behind: 0 } };
    services.set(name, service);
    return service;
  };
  for (const instance of registered.toSorted((a, b) => compareNames(a.name, b.name))) {
    const remainingMs = instance.lease === undefined ? undefined : remainingTimes?.get(instance.lease);
    const isLate = remainingMs !== undefined && isOverdue(remainingMs, instance.ttlMs ?? 0);
    const isChecked = instance.lease !== undefined && checkedLeases?.has(instance.lease);
    const health = isLate ? "overdue" : (judgeRollingInstance(instance) ?? (isChecked ? "healthy" : "unchecked"));
    const service = serviceNamed(instance.service);
    service.instances.push({ ...instance, health, remainingMs });
    service.counts[health]++;
  }
  for (const departure of departures) serviceNamed(departure.service).departures.push(departure);
  const isUp = (/** @type {Service} */ { instances }) => Number(instances.length > 0);
  return [...services.values()].sort((a, b) => isUp(a) - isUp(b) || compareNames(a.name, b.name));
}
