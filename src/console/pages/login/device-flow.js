// The rules of an identity provider's device flow (RFC 8628): how often to ask, and which links to trust.
import { isRefusal } from "../../core/api.js";

const INTERVAL_MIN_MS = 1000;
const SLOW_DOWN_MS = 5000;

/** Returns the address if it is a web page's. The provider chooses it, so it could be a script. @param {string} address */
export function toWebLink(address) {
  const url = URL.canParse(address) ? new URL(address) : undefined;
  return url && ["http:", "https:"].includes(url.protocol) ? url : undefined;
}

/**
 * Polls until the user has confirmed the code. A refusal ends it; other errors go to `onTrouble`, and it polls on.
 * @param {{ poll: () => Promise<{ state?: string }>, intervalMs: number, signal: AbortSignal,
 *   onTrouble: (error?: Error) => void, sleep?: (ms: number) => Promise<unknown> }} flow
 */
export async function waitForConfirmation({ poll, intervalMs, signal, onTrouble, sleep = sleepFor }) {
  for (let pause = Math.max(intervalMs, INTERVAL_MIN_MS); ; ) {
    await sleep(pause);
    signal.throwIfAborted();
    try {
      const { state } = await poll();
      if (!state) return;
      if (state === "slow-down") pause += SLOW_DOWN_MS;
      onTrouble(undefined);
    } catch (error) {
      if (signal.aborted || isRefusal(error)) throw error;
      onTrouble(/** @type {Error} */ (error));
    }
  }
}

/** @param {number} ms */
const sleepFor = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
