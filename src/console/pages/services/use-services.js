// Keeps the services that the user may read current: their keys by a watch, and their leases by asking.
import { useEffect, useMemo, useRef } from "../../vendor/hooks.js";
import { announce } from "../../core/announce.js";
import { isRefusal } from "../../core/api.js";
import { useLoaded } from "../../core/hooks.js";
import { LeaseTimes } from "../../core/lease-times.js";
import { readableParts } from "../../core/rights.js";
import { identity } from "../../core/session.js";
import { useStore } from "../../core/store.js";
import { Absences } from "./absences.js";
import { ROOT, groupServices, mergeAbsences } from "./model.js";
import { Registry } from "./registry.js";

/**
 * @typedef {{ services: import("./model.js").Service[], strayKeys: number, more: boolean, completeSince?: string,
 *   untimed: number }} Catalog `untimed` counts the instances whose lease's remaining time is not known.
 */

/** A renewal is not a change, so no watch tells about it. */
const LEASES_EVERY_MS = 2000;

/**
 * Returns the ranges below a prefix that the user may read. If there are none, it returns the whole prefix, so that the
 * member says which right is missing.
 * @param {string} prefix @returns {import("./registry.js").Range[]}
 */
function readableRanges(prefix) {
  const { prefixes, keys } = readableParts(prefix);
  const ranges = [...prefixes.map((prefix) => ({ prefix })), ...keys.map((key) => ({ start: key, end: `${key}\0` }))];
  return ranges.length > 0 ? ranges : [{ prefix }];
}

/** @param {string} name One service, or all if it is empty. */
export function useServices(name) {
  const me = useStore(identity);
  const prefix = name ? `${ROOT}${name}/` : ROOT;
  const ranges = readableRanges(prefix);
  const registries = useMemo(() => ranges.map((range) => new Registry(range)), [JSON.stringify(ranges)]);
  const state = useLoaded((signal) => Promise.all(registries.map((registry) => registry.load(signal))), [registries], { watch: prefix });
  const leases = useRef(/** @type {string[]} */ ([]));
  leases.current = state.data?.flatMap(({ instances }) => instances.flatMap(({ lease }) => lease ?? [])) ?? [];
  const hasLeases = leases.current.length > 0;
  const leaseTimes = useMemo(() => new LeaseTimes(), []);
  const readTimes = async (/** @type {AbortSignal} */ signal) => {
    const ids = leases.current;
    const remaining = await leaseTimes.read(ids, signal);
    const checked = new Set(leaseTimes.listed.filter(({ metadata }) => metadata?.checked === true).map(({ id }) => id));
    return { remaining, checked, untimed: ids.filter((id) => !remaining.has(id)).length };
  };
  const times = useLoaded(readTimes, [registries, hasLeases], { every: LEASES_EVERY_MS });
  const absences = useMemo(() => new Absences(), [registries, me]);
  const isReadable = state.data !== undefined && !isRefusal(state.error);
  const absent = useLoaded(async (signal) => (isReadable ? absences.load(ranges, signal) : []), [absences, isReadable], { every: LEASES_EVERY_MS });
  /** @type {Catalog | undefined} */
  const data = useMemo(() => {
    const parts = state.data;
    if (!parts) return undefined;
    const instances = parts.flatMap((part) => part.instances);
    const departures = mergeAbsences(parts.flatMap((part) => part.departures), absent.data ?? [], instances);
    return {
      services: groupServices(instances, departures, times.data?.remaining, times.data?.checked),
      strayKeys: parts.reduce((sum, part) => sum + part.strayKeys, 0),
      more: parts.some((part) => part.more),
      completeSince: parts.flatMap((part) => part.completeSince ?? []).sort().at(-1),
      untimed: times.data?.untimed ?? 0,
    };
  }, [state.data, times.data, absent.data]);
  useOutageAnnouncements(data?.services);
  return { state: { data, error: state.error ?? times.error ?? absent.error, reload: state.reload }, prefix, ranges };
}

/** Tells screen readers when a service loses its last instance. @param {import("./model.js").Service[] | undefined} services */
function useOutageAnnouncements(services = []) {
  const wereUp = useRef(new Set());
  useEffect(() => {
    const lost = services.filter(({ name, instances }) => instances.length === 0 && wereUp.current.has(name));
    if (lost.length > 0) announce(`Services without instances: ${lost.map(({ name }) => name).join(", ")}.`);
    wereUp.current = new Set(services.filter(({ instances }) => instances.length > 0).map(({ name }) => name));
  }, [services]);
}
