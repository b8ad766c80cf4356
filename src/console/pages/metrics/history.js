// Loads the members' samples, and from then on only the new ones. Also the units that they are shown in.
import { useRef } from "../../vendor/hooks.js";
import { get } from "../../core/api.js";
import { size } from "../../core/format.js";
import { useLoaded } from "../../core/hooks.js";
import { addSamples, nextAfter } from "./samples.js";

/** @param {number} keepMs @param {number} [nowMs] The member's time. Without it, the first request gets all samples. */
export function useHistory(keepMs, nowMs = 0) {
  const known = useRef(/** @type {import("./samples.js").History} */ ({ intervalMs: 5000, endMs: nowMs, members: [] }));
  return useLoaded(async (signal) => {
    const answer = await get("/v1/cluster/metrics", { after_ms: Math.max(0, nextAfter(known.current, keepMs)) }, signal);
    return (known.current = addSamples(known.current, answer, keepMs));
  }, [], { every: 5000 });
}

const DIGITS = new Intl.NumberFormat("en", { maximumSignificantDigits: 3, notation: "compact" });

/** @type {Record<"rate" | "microseconds" | "bytes", import("../../parts/chart.js").Unit>} */
export const UNITS = {
  rate: { minStep: 0.25, format: (value) => `${DIGITS.format(value)}/s` },
  microseconds: { minStep: 10, format: (value) => (value < 1e6 ? `${DIGITS.format(value / 1e3)} ms` : `${DIGITS.format(value / 1e6)} s`) },
  bytes: { minStep: 1, base: 1024, format: size },
};
