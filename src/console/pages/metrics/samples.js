// The members' samples: how answers add up to a history, and how that becomes lines. Each member's times are by its own clock.

/**
 * @typedef {{ at: number, [series: string]: number | null }} Sample
 * @typedef {{ name: string, samples: Sample[], problem?: string }} MemberHistory
 * @typedef {{ intervalMs: number, endMs: number, members: MemberHistory[] }} History `endMs` is the present of most members.
 * @typedef {{ name: string, problem?: string, at_ms?: number[], series?: Record<string, (number | null)[]> }} MemberAnswer
 * @typedef {(sample: Sample, seconds: number) => number | null} Measure
 */

/** @param {MemberHistory} member */
export const newestTime = ({ samples }) => samples.at(-1)?.at ?? 0;

/** @param {MemberHistory[]} members */
const sortedEnds = (members) => members.filter(({ problem }) => !problem).map(newestTime).sort((a, b) => a - b);

/** Returns the `after_ms` that misses no sample of a member that answers. @param {History} history @param {number} keepMs */
export const nextAfter = ({ members, endMs }, keepMs) => Math.max(endMs - keepMs, sortedEnds(members)[0] ?? 0);

/**
 * @param {History} history
 * @param {{ interval_ms: number, members: MemberAnswer[] }} answer The answer to `nextAfter(history, keepMs)`.
 * @param {number} keepMs
 * @returns {History}
 */
export function addSamples(history, answer, keepMs) {
  const after = nextAfter(history, keepMs);
  const members = answer.members.map(({ name, problem, at_ms = [], series = {} }) => {
    const known = history.members.find((member) => member.name === name) ?? { name, samples: [] };
    const newest = newestTime(known);
    // A member that is new or back may have samples from before `after`. The next request gets them all.
    if (after > Math.max(newest, history.endMs - keepMs)) return { ...known, problem };
    const fresh = at_ms.map((at, index) => ({ at, ...Object.fromEntries(Object.entries(series).map(([key, values]) => [key, values[index]])) }));
    return { name, problem, samples: [...known.samples, ...fresh.filter(({ at }) => at > newest)].slice(-keepMs / answer.interval_ms - 1) };
  });
  const ends = sortedEnds(members);
  // The charts wait for a member that is one sample late, but not for one whose clock is wrong.
  const endMs = ends.find((end) => end >= ends[ends.length >> 1] - answer.interval_ms) || history.endMs;
  members.sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
  return { intervalMs: answer.interval_ms, endMs, members };
}

/** Returns one line per member over the last `spanMs`. @param {History} history @param {Measure} measure @param {number} spanMs */
export function toLines({ intervalMs, endMs, members }, measure, spanMs) {
  const times = Array.from({ length: spanMs / intervalMs + 1 }, (_, index) => endMs - spanMs + index * intervalMs);
  const lines = members.map(({ name, samples }) => {
    const values = new Map(samples.map((sample) => [sample.at, measure(sample, intervalMs / 1000)]));
    return { name, values: times.map((at) => values.get(at) ?? null) };
  });
  return { times, lines };
}

/** The sum of some counts, per second. @param {string[]} names @returns {Measure} */
export const rateOf = (...names) => (sample, seconds) =>
  names.every((name) => sample[name] === null) ? null : names.reduce((sum, name) => sum + (sample[name] ?? 0), 0) / seconds;
