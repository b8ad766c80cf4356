// The clock, timers and cancellation. Nothing here leaves a timer or a listener behind.

import { Fenced, Invalid } from '../errors.js';
import type { Duration } from '../options.js';
import { checkCallback } from './callbacks.js';

/** Timers are set again this often, because they stand still while the machine sleeps. */
const TIMER_STEP_MS = 1000;
/** A smaller difference between the two clocks is rounding. */
const CLOCK_JUMP_MS = 50;
const UNIT_MS = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

// A program's tests may replace these globals with fakes, but the cluster's leases still expire in real time.
const { setTimeout, clearTimeout } = globalThis;
const readWallClock = Date.now.bind(Date);
const readMonotonicClock = performance.now.bind(performance);

let wallOffset = readWallClock() - readMonotonicClock();
let sleptMs = 0;

/** Returns milliseconds that never go back. The monotonic clock may stop during sleep, so wall clock jumps are added. */
export function now(): number {
  const wall = readWallClock();
  const monotonic = readMonotonicClock();
  const jump = wall - monotonic - wallOffset;
  // A pause between the two readings looks like a jump back, and the next reading like a jump forward.
  if (readWallClock() - wall > 1) return monotonic + sleptMs + Math.max(jump, 0);
  if (jump > CLOCK_JUMP_MS) sleptMs += jump;
  wallOffset += jump;
  return monotonic + sleptMs;
}

export function parseDuration(name: string, duration: Duration): number {
  let ms = typeof duration === 'number' ? duration : NaN;
  if (typeof duration === 'string' && /^(\d+(\.\d+)?(ms|s|m|h|d))+$/.test(duration)) {
    const parts = [...duration.matchAll(/([\d.]+)([a-z]+)/g)];
    ms = parts.reduce((sum, [, count, unit]) => sum + Number(count) * UNIT_MS[unit as keyof typeof UNIT_MS], 0);
  }
  if (!(ms >= 0)) throw new Invalid(`\`${name}\` must be a number of milliseconds, or text such as '500ms' or '60s'`);
  return Math.ceil(ms);
}

export function formatDuration(ms: number): string {
  return ms % 1000 === 0 ? `${ms / 1000}s` : `${Math.ceil(ms)}ms`;
}

export function parseTtl(ttl: Duration = '15s'): number {
  const ms = parseDuration('ttl', ttl);
  if (ms < 1000) throw new Invalid("`ttl` must be at least one second: write '15s', or a number of milliseconds");
  return ms;
}

/** Calls `action` at this moment. Returns the function that cancels it. */
export function schedule(moment: number, action: () => void): () => void {
  const arm = () => setTimeout(fire, Math.max(0, Math.min(moment - now(), TIMER_STEP_MS)));
  const fire = () => {
    if (now() >= moment) action();
    else timer = arm();
  };
  let timer = arm();
  return () => clearTimeout(timer);
}

const abortActions = new WeakMap<AbortSignal, Set<() => void>>();

function runAbortActions(this: AbortSignal): void {
  for (const action of abortActions.get(this) ?? []) action();
}

/**
 * Calls `action` when the signal is aborted, at once if it is already. Returns the function that cancels it.
 *
 * All actions share one listener, because Node warns of more than ten. `AbortSignal.any` is no way out: it has leaked
 * memory with long-lived signals.
 */
export function onAbort(signal: AbortSignal | undefined, action: () => void): () => void {
  if (signal?.aborted) action();
  if (!signal || signal.aborted) return ignore;
  const actions = abortActions.get(signal) ?? new Set();
  abortActions.set(signal, actions.add(action));
  if (actions.size === 1) signal.addEventListener('abort', runAbortActions);
  return () => {
    if (actions.delete(action) && actions.size === 0) signal.removeEventListener('abort', runAbortActions);
  };
}

export function ignore(): undefined {
  return undefined;
}

/** The reason of a signal whose task has ended. It is shared because errors are slow to create. */
const ENDED = new Error('cancelled');
export const TIMED_OUT = new Error('timed out');

/** A signal that follows its parents, and has a time limit. `end` must be called. */
export class Task {
  readonly #controller = new AbortController();
  readonly #cleanups: (() => void)[];
  readonly signal = this.#controller.signal;

  constructor(parents: (AbortSignal | undefined)[], until = Infinity) {
    this.#cleanups = parents.map((parent) => onAbort(parent, () => this.#controller.abort(parent?.reason)));
    if (until < Infinity) this.#cleanups.push(schedule(until, () => this.end(TIMED_OUT)));
  }

  end(reason: unknown = ENDED): void {
    for (const cleanup of this.#cleanups.splice(0)) cleanup();
    this.#controller.abort(reason);
  }
}

/** Runs `work` in a task. Whatever it leaves running on the task's signal is cancelled. */
export async function runTask<T>(
  parents: (AbortSignal | undefined)[],
  until: number,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const task = new Task(parents, until);
  try {
    task.signal.throwIfAborted();
    return await work(task.signal);
  } finally {
    task.end();
  }
}

/** Waits for the promise, or throws the signal's reason. */
export async function abortable<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  const { promise: aborted, reject } = Promise.withResolvers<never>();
  const cancel = onAbort(signal, () => reject(signal?.reason));
  try {
    return await Promise.race([aborted, promise]);
  } finally {
    cancel();
  }
}

/** Clients that lose a member together must not return together. */
export function addJitter(ms: number): number {
  return ms * (0.5 + Math.random());
}

export async function sleep(ms: number, signal: AbortSignal | undefined): Promise<void> {
  const { promise, resolve }: PromiseWithResolvers<void> = Promise.withResolvers();
  const cancel = schedule(now() + ms, resolve);
  try {
    await abortable(promise, signal);
  } finally {
    cancel();
  }
}

/** Wakes those who wait for a change. It keeps nothing of a waiter who has given up. */
export class Notifier {
  readonly #waiters = new Set<() => void>();

  notify(): void {
    for (const wake of this.#waiters) wake();
  }

  async wait(signal: AbortSignal | undefined): Promise<void> {
    const { promise, resolve: wake }: PromiseWithResolvers<void> = Promise.withResolvers();
    this.#waiters.add(wake);
    try {
      await abortable(promise, signal);
    } finally {
      this.#waiters.delete(wake);
    }
  }
}

/** The last tenth of the TTL is for the work to stop, and for clocks that run at different speeds. */
export function beforeExpiry(safeUntil: number, ttl: number): number {
  return safeUntil - ttl / 10;
}

/** The moment until which something counts as held. Every look reads the clock, and once passed it stays passed. */
export class Deadline {
  readonly #controller = new AbortController();
  #at = -Infinity;
  #cancelTimer: () => void = ignore;

  constructor(at: number) {
    this.#set(at);
  }

  get signal(): AbortSignal {
    if (now() >= this.#at) this.end();
    return this.#controller.signal;
  }

  get hasPassed(): boolean {
    return this.signal.aborted;
  }

  /** Moves the deadline forward. Returns false if it has passed already. */
  extend(to: number): boolean {
    if (this.hasPassed) return false;
    this.#set(Math.max(to, this.#at));
    return true;
  }

  end(): void {
    this.#cancelTimer();
    if (!this.#controller.signal.aborted) this.#controller.abort(new Fenced());
  }

  /** Runs `work` to its end, and throws `Fenced` unless that was before the deadline. */
  async run<T>(work: (signal: AbortSignal) => T | PromiseLike<T>): Promise<T> {
    checkCallback('work', work);
    this.signal.throwIfAborted();
    let result: T;
    try {
      result = await work(this.signal);
    } catch (error) {
      throw this.hasPassed && !(error instanceof Fenced) ? new Fenced({ cause: error }) : error;
    }
    this.signal.throwIfAborted();
    return result;
  }

  #set(at: number): void {
    this.#cancelTimer();
    this.#at = at;
    this.#cancelTimer = schedule(at, () => this.end());
  }
}
