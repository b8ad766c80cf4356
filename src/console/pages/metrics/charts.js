// The charts of the Metrics page, in groups.
import { count } from "../../core/format.js";
import { UNITS } from "./history.js";
import { rateOf } from "./samples.js";

/** @typedef {{ title: string, about: string, unit: import("../../parts/chart.js").Unit, measure: import("./samples.js").Measure }} ChartKind */

const NUMBER = { minStep: 1, format: (/** @type {number} */ value) => count(Math.round(value)) };
const PERCENT = { minStep: 1, format: (/** @type {number} */ value) => `${Number(value.toFixed(1))}%` };

/** @param {string} title @param {string} series @returns {ChartKind} */
const rate = (title, series) => ({ title, about: "per second", unit: UNITS.rate, measure: rateOf(series) });

/** @param {string} title @param {string} series @param {string} about @param {ChartKind["unit"]} unit @returns {ChartKind} */
const level = (title, series, about, unit) => ({ title, about, unit, measure: (sample) => sample[series] });

/** @param {string} title @param {string} series */
const latency = (title, series) => level(title, series, "99th percentile", UNITS.microseconds);

/** @type {Record<string, ChartKind[]>} */
export const GROUPS = {
  Requests: [rate("Reads", "reads"), rate("Writes", "writes"), rate("Server errors", "errors")],
  Latency: [latency("Read latency", "read_p99_us"), latency("Write latency", "write_p99_us"), latency("Log flush", "fsync_p99_us")],
  "Replication and watches": [
    rate("Proposals", "proposals"),
    latency("Time to apply", "apply_p99_us"),
    level("Watch streams", "watch_streams", "open", NUMBER),
  ],
  "Store (namespace default)": [
    level("Keys", "keys", "stored", NUMBER),
    level("Leases", "leases", "active", NUMBER),
    level("Data", "data_bytes", "values and history", UNITS.bytes),
  ],
  Resources: [
    { title: "CPU", about: "of one core", unit: PERCENT, measure: ({ cpu_ms }, seconds) => (cpu_ms === null ? null : cpu_ms / seconds / 10) },
    level("Memory", "memory_bytes", "resident", UNITS.bytes),
    level("Files", "disk_bytes", "in the data directory", UNITS.bytes),
  ],
};
