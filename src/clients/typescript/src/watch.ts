// Follows keys through whichever member is in touch with the cluster, and delivers whole revisions.
//
// Invariants: each revision is delivered once and whole, however often the connection breaks. A gap is an error or a new
// snapshot. A member serves watches even while it is cut off. So unless a bookmark has just confirmed the stream, this
// asks the cluster for its revision every few seconds, and leaves a member that does not get there. Another store at the
// same address counts as a gap.

import { type Cluster, ONE_ROUND, parseAnswer, type Patience, patienceFor, type Stream } from './internal/cluster.js';
import { formatInteger, fromJsonField, toText } from './internal/encoding.js';
import { Failure, isTransient, problemOf, toPublicError } from './internal/failure.js';
import {
  abortable,
  addJitter,
  ignore,
  Notifier,
  now,
  onAbort,
  parseDuration,
  runTask,
  schedule,
  sleep,
  Task,
} from './internal/time.js';
import { decodeValue, type JsonEntry } from './keys.js';
import type { Duration, WatchOptions } from './options.js';

const PROBE_INTERVAL_MS = 2000;
const BOOKMARK_INTERVAL_MS = 1000;
/** A bookmark stands in for a probe up to this age. Those of a busy member are late, and probes would add to its load. */
const BOOKMARK_AGE_MAX_MS = 4000;
/**
 * If a stream was slow to open, all its bookmarks seem older than they are. So it is opened again after this many late
 * ones in a row, and whenever their number has doubled. A watch without `initial` keeps its stream, because
 * a compaction during the reconnect would end it.
 */
const LATE_BOOKMARKS_BEFORE_RECONNECT = 32;
const OPEN_TIMEOUT_MS = 10_000;
const SILENCE_MAX_MS = 10_000;
const PAUSE_FIRST_MS = 100;
const PAUSE_MAX_MS = 2000;

/** A key that was written or deleted. */
export interface Change {
  /** The key. */
  readonly key: Uint8Array;
  /** The key as text. Bytes that are not UTF-8 become U+FFFD. */
  readonly name: string;
  /** The new value, or `undefined` if the key was deleted or has expired. */
  readonly value: Uint8Array | undefined;
  /** The new value as text. */
  readonly text: string | undefined;
}

/** What one revision changed in the watched keys, or a snapshot of all of them. */
export interface Revision {
  /** The store's revision, which the option `after` takes. */
  readonly number: number;
  /** Whether `changes` lists all watched keys. Forget the keys that you knew before. */
  readonly isSnapshot: boolean;
  /** The keys that were written or deleted. */
  readonly changes: readonly Change[];
}

type Line = Partial<JsonEntry> & {
  type: string;
  revision: number;
  initial?: boolean;
  partial?: boolean;
  confirmed_ms?: number;
};

/** A live value is built anew for each revision. If more than this many are waiting, it gets them as one. */
const REVISIONS_BEFORE_MERGE = 16;

/**
 * The content types of changes, which only `config` needs.
 * @internal
 */
export const contentTypes = new WeakMap<Change, string>();

function decodeChange(line: Line): Change {
  const key = fromJsonField(line.key, line.key_base64);
  const value = line.type === 'put' ? decodeValue(line) : undefined;
  const change = { key, name: line.key ?? toText(key), value, text: value && (line.value ?? toText(value)) };
  if (value && line.content_type) contentTypes.set(change, line.content_type);
  return change;
}

/**
 * A stream of revisions, each once and in order. It connects at `open` or at the first read, and then waits out every
 * outage. It throws only an error that a retry cannot fix, such as `Compacted` or `Denied`, or the reason of its signal.
 * Leaving a `for await` loop closes it.
 */
export class Watch implements AsyncIterable<Revision>, AsyncDisposable {
  readonly #cluster: Cluster;
  readonly #parameter: 'key' | 'prefix';
  readonly #target: Uint8Array;
  readonly #signal: AbortSignal | undefined;
  readonly #closing = new AbortController();
  readonly #reads = new Notifier();
  /** Aborted when the watch ends, for whatever reason. */
  #lifetime = this.#closing.signal;
  #initial: boolean;
  /** The revision up to which everything has been delivered. */
  #after: number | undefined;
  #minRevision = 0;
  /** A revision that this store is known to have had. The program's `after` may lie in the future. */
  #reached = 0;
  #store: string | undefined;
  #isStoreReplaced = false;
  #opened: Promise<void> | undefined;
  #connection: Task | undefined;
  #stream: Stream | undefined;
  /** The stream did not start before this moment. The times in its bookmarks count from here. */
  #requestedAt = 0;
  #lateBookmarks = 0;
  #bookmarkReadAt = 0;
  #probeAt = 0;
  /** The part of a revision or snapshot that has arrived. */
  #changes: Change[] = [];
  #isMerging = false;
  #pause = PAUSE_FIRST_MS;
  #isReading = false;
  /** The cluster's revision at a known time, until the watch has caught up with it. */
  #probe: { revision: number; sent: number } | undefined;
  readonly #onCurrent: ((at: number) => void) | undefined;
  /** A read that nobody has taken yet. It outlives a `next` whose wait runs out. */
  #read: { result?: { revision?: Revision; error?: unknown } } | undefined;

  /**
   * `onCurrent` gets each time up to which the reader is known to have processed every change. It also means that this
   * feeds a live value, so revisions may be merged.
   * @internal
   */
  constructor(
    cluster: Cluster,
    parameter: 'key' | 'prefix',
    target: Uint8Array,
    options: WatchOptions,
    onCurrent?: (at: number) => void,
  ) {
    this.#onCurrent = onCurrent;
    [this.#cluster, this.#parameter, this.#target] = [cluster, parameter, target];
    [this.#signal, this.#initial, this.#after] = [options.signal, options.initial ?? false, options.after];
    formatInteger('after', options.after ?? 0);
  }

  /**
   * Connects, so that every change from now on is seen. Throws `Unavailable` after the client's timeout. You can then
   * call it again.
   */
  async open(): Promise<this> {
    await (this.#opened ??= this.#open().catch((error: unknown) => {
      this.#opened = undefined;
      throw error;
    }));
    return this;
  }

  /** Returns the next revision, or `undefined` if `wait` has run out or the watch is closed. No revision gets lost. */
  async next(options: { wait?: Duration | undefined } = {}): Promise<Revision | undefined> {
    this.#cluster.checkOptions('Watch.next', options);
    const until = now() + parseDuration('wait', options.wait ?? Infinity);
    while (!this.#read?.result) {
      this.#read ??= this.#startRead();
      const isWoken = await runTask([], until, (limit) => this.#reads.wait(limit)).then(() => true, ignore);
      if (!isWoken) return undefined;
    }
    const { result } = this.#read;
    this.#read = undefined;
    if ('error' in result) throw result.error;
    return result.revision;
  }

  /**
   * The store that the last revision came from, if its member has named it.
   * @internal
   */
  get store(): string | undefined {
    return this.#store;
  }

  /** Ends the watch, and any loop over it. */
  close(): void {
    this.#closing.abort();
  }

  /** Yields the revisions. */
  async *[Symbol.asyncIterator](): AsyncIterator<Revision> {
    try {
      for (let revision; (revision = await this.next());) yield revision;
    } finally {
      this.close();
    }
  }

  /** Closes the watch at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    this.close();
    return Promise.resolve();
  }

  #startRead(): { result?: object } {
    const read: { result?: object } = {};
    void this.#readRevision()
      .then(
        (revision) => (read.result = { revision }),
        (error: unknown) => {
          const isClosed = this.#closing.signal.aborted || this.#cluster.closing.aborted;
          // A watch that could not connect holds nothing, and may try again.
          if (this.#opened) this.close();
          read.result = this.#signal?.aborted
            ? { error: this.#signal.reason as unknown }
            : isClosed
              ? {}
              : { error: toPublicError(error) };
        },
      )
      .then(() => this.#reads.notify());
    return read;
  }

  async #open(): Promise<void> {
    const task = new Task([this.#signal, this.#cluster.closing, this.#closing.signal]);
    const signal = (this.#lifetime = task.signal);
    const patience = patienceFor(this.#cluster.timeout);
    try {
      for (;;) {
        this.#minRevision = await this.#fetchRevision(patience);
        try {
          await this.#connect(this.#replaceConnection());
          this.#reached = this.#minRevision;
          break;
        } catch (error) {
          if (!isTransient(error) || now() >= (patience.until ?? 0)) throw error;
          await sleep(2 * PAUSE_FIRST_MS, signal);
        }
      }
    } catch (error) {
      task.end();
      this.#connection?.end();
      throw toPublicError(error);
    }
    onAbort(signal, () => {
      task.end();
      this.#connection?.end();
    });
    void this.#cluster.track(this.#keepProbing());
  }

  #replaceConnection(): Task {
    this.#connection?.end();
    [this.#stream, this.#changes, this.#isMerging] = [undefined, [], false];
    return (this.#connection = new Task([this.#lifetime]));
  }

  /** Runs one step of a connection. If it takes too long, the next connection goes to another member. */
  async #limit<T>(connection: Task | undefined, ms: number, step: Promise<T>): Promise<T> {
    const cancel = schedule(now() + ms, () => {
      this.#cluster.switchToNextEndpoint();
      connection?.end(new Failure('unavailable', 'the watch has timed out'));
    });
    return abortable(step, connection?.signal).finally(cancel);
  }

  async #connect(connection: Task): Promise<Stream> {
    const position = { min_revision: this.#minRevision || undefined, after: this.#after };
    const query = { bookmarks: '1s', initial: this.#initial, [this.#parameter]: this.#target, ...position };
    this.#requestedAt = now();
    const opening = this.#cluster.openStream({ method: 'GET', path: '/v1/watch', query }, connection.signal);
    const stream = await this.#limit(connection, OPEN_TIMEOUT_MS, opening);
    const store = stream.head.header('tenure-store');
    // A proxy may drop the header.
    if (store && store !== (this.#store ??= store)) this.#leaveStore();
    connection.signal.throwIfAborted();
    // Without a snapshot, resume from where the first stream started, even if it breaks before it sends anything.
    if (!this.#initial) this.#after ??= Number(stream.head.header('tenure-revision') ?? this.#minRevision);
    return (this.#stream = stream);
  }

  #leaveStore(): void {
    this.#isStoreReplaced = true;
    this.#connection?.end();
  }

  #startOver(): void {
    if (!this.#initial) {
      const detail = "the store was replaced or set back, so the watch's revision is not in its history";
      throw Failure.fromProblem({ status: 410, code: 'compacted', detail });
    }
    this.#after = this.#store = this.#stream = this.#probe = undefined;
    [this.#minRevision, this.#reached, this.#isStoreReplaced, this.#pause] = [0, 0, false, PAUSE_FIRST_MS];
  }

  async #readRevision(): Promise<Revision> {
    this.#closing.signal.throwIfAborted();
    await this.open();
    this.#isReading = true;
    try {
      for (;;) {
        this.#lifetime.throwIfAborted();
        if (this.#isStoreReplaced) this.#startOver();
        this.#confirmProbe();
        try {
          const stream = this.#stream ?? (await this.#reconnect());
          const line = (await this.#limit(this.#connection, SILENCE_MAX_MS, stream.readLine())) as Line;
          this.#pause = PAUSE_FIRST_MS;
          const revision = this.#process(line);
          if (revision) return revision;
        } catch (error) {
          // A restore ends the streams of all users, and only a new one tells whether the credentials still work.
          const wasLoggedOut = this.#stream !== undefined && problemOf(error)?.status === 401;
          const canRetry = wasLoggedOut || isTransient(error) || this.#cluster.retries.shouldRetry(error);
          if (!this.#connection?.signal.aborted && !canRetry) throw error;
          this.#stream = undefined;
        }
      }
    } finally {
      this.#isReading = false;
    }
  }

  async #reconnect(): Promise<Stream> {
    const [connection, pause] = [this.#replaceConnection(), this.#pause];
    this.#pause = Math.min(pause * 2, PAUSE_MAX_MS);
    await sleep(addJitter(pause), connection.signal);
    return this.#connect(connection);
  }

  #process(line: Line): Revision | undefined {
    if (line.type === 'put' || line.type === 'delete') {
      this.#changes.push(decodeChange(line));
      if (line.initial || line.partial) return undefined;
      const needed = this.#isMerging ? 1 : REVISIONS_BEFORE_MERGE + 1;
      this.#isMerging = this.#onCurrent !== undefined && this.#hasWaitingRevisions(needed);
      if (this.#isMerging) return undefined;
    } else if (line.type !== 'synced') {
      if (line.type === 'bookmark' && line.revision > (this.#after ?? 0)) this.#advance(line);
      if (line.type === 'bookmark' && line.confirmed_ms !== undefined) this.#recordBookmark(line.confirmed_ms);
      // There is no revision to resume from until the new snapshot is complete.
      if (line.type === 'reset') [this.#after, this.#initial, this.#changes] = [undefined, true, []];
      return undefined;
    }
    this.#advance(line);
    return { number: line.revision, isSnapshot: line.type === 'synced', changes: this.#changes.splice(0) };
  }

  /** Whether the next lines have arrived, and are at least this many whole revisions. */
  #hasWaitingRevisions(count: number): boolean {
    for (const line of (this.#stream?.peekLines() ?? []) as Iterable<Line | undefined>) {
      if (line?.type !== 'put' && line?.type !== 'delete') break;
      if (!line.partial && --count === 0) return true;
    }
    return false;
  }

  #recordBookmark(sinceStart: number): void {
    // If the member's clock runs faster than ours, its lead must not add up.
    this.#requestedAt = Math.min(this.#requestedAt, now() - sinceStart);
    const confirmedAt = this.#requestedAt + sinceStart;
    const gap = now() - this.#bookmarkReadAt;
    this.#bookmarkReadAt = now();
    if (now() - confirmedAt <= BOOKMARK_AGE_MAX_MS) {
      this.#probeAt = now() + PROBE_INTERVAL_MS;
      this.#onCurrent?.(confirmedAt);
    }
    // Bookmarks that come in a burst have only waited for a slow reader.
    const isLate = now() - confirmedAt > BOOKMARK_INTERVAL_MS && gap > BOOKMARK_INTERVAL_MS / 2;
    const late = (this.#lateBookmarks = isLate ? this.#lateBookmarks + 1 : 0);
    const isDue = late >= LATE_BOOKMARKS_BEFORE_RECONNECT && Number.isInteger(Math.log2(late));
    // Without a stream, the next read reconnects.
    if (isDue && this.#initial) this.#stream = undefined;
  }

  #advance({ type, revision }: Line): void {
    this.#after = revision;
    this.#reached = type === 'synced' ? revision : Math.max(this.#reached, revision);
  }

  /** Reconnects if the watch was behind the cluster, or connecting, at the last probe and has not moved since. */
  async #keepProbing(): Promise<never> {
    let stuckAt: number | Task | undefined;
    for (;;) {
      await sleep(PROBE_INTERVAL_MS, this.#lifetime);
      while (now() < this.#probeAt) {
        stuckAt = undefined;
        await sleep(this.#probeAt - now(), this.#lifetime);
      }
      const revision = await this.#fetchRevision(ONE_ROUND).catch(ignore);
      if (revision === undefined) continue;
      // A slow reader must not look like a lagging member.
      const position = !this.#isReading ? undefined : this.#stream ? this.#after : this.#connection;
      if (position !== undefined && position === stuckAt) {
        this.#pause = PAUSE_FIRST_MS;
        this.#connection?.end();
      }
      stuckAt = typeof position === 'number' && position >= revision ? undefined : position;
    }
  }

  /** Makes the cheapest linearizable read that the right to watch the target allows. */
  async #fetchRevision(patience: Patience): Promise<number> {
    const start = this.#target.length > 0 ? this.#target : Uint8Array.of(45);
    const query = { start, end: Uint8Array.of(...start, 0), count_only: true };
    const reached = this.#reached;
    const answer = await this.#cluster.sendRepeatedly(
      { method: 'GET', path: '/v1/kv', query },
      this.#lifetime,
      patience,
    );
    const { revision } = parseAnswer(answer) as { revision: number };
    if (revision < Math.min(reached, this.#reached)) this.#leaveStore();
    // An earlier target stays, or a watch that is always slightly behind would never reach one.
    if (!this.#probe || revision <= this.#probe.revision) this.#probe = { revision, sent: answer.sent };
    this.#confirmProbe();
    return revision;
  }

  #confirmProbe(): void {
    // Without a stream, the probe may come from another store.
    if (!this.#stream || this.#isStoreReplaced) return;
    if (!this.#isReading || !this.#probe || (this.#after ?? -1) < this.#probe.revision) return;
    this.#onCurrent?.(this.#probe.sent);
    this.#probe = undefined;
  }
}
