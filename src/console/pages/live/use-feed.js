// Connects a feed to the page. A busy store has more changes than can be drawn, so the page looks at it in intervals.
import { useEffect, useMemo, useState } from "../../vendor/hooks.js";
import { Feed } from "./feed.js";
import { follow } from "./follow.js";

/** @typedef {{ state: "loading" | "connecting" | "live", error?: Error, gapAt?: number }} Status `gapAt` is when changes were last missed. */

const DRAW_EVERY_MS = 250;

/** @param {import("./follow.js").Targets} targets @param {string} filter In lower case. */
export function useFeed(targets, filter) {
  const feed = useMemo(() => new Feed(performance.now()), []);
  const [status, setStatus] = useState(/** @type {Status} */ ({ state: "loading" }));
  const [, setDrawn] = useState("");
  useEffect(() => {
    const stop = new AbortController();
    const update = (/** @type {Partial<Status>} */ change) => setStatus((status) => ({ ...status, ...change }));
    follow(targets, {
      onLatest: (changes) => {
        for (const change of changes) feed.add(change);
        update({ state: "connecting" });
      },
      onChange: (change) => feed.add(change, performance.now()),
      onState: (state) => update({ state }),
      onGap: () => update({ gapAt: Date.now() }),
    }, stop.signal).catch((error) => update({ error }));
    const timer = setInterval(() => document.hidden || setDrawn(`${feed.total} ${formatRate(feed)}`), DRAW_EVERY_MS);
    return () => {
      stop.abort();
      clearInterval(timer);
    };
  }, []);
  feed.setFilter(filter);
  return { ...status, snapshot: useMemo(() => feed.takeSnapshot(), [feed.total, filter]), rate: formatRate(feed) };
}

/** @param {Feed} feed */
function formatRate(feed) {
  const rate = feed.measureRate(performance.now());
  return rate.toLocaleString("en", { maximumFractionDigits: rate < 10 ? 1 : 0 });
}
