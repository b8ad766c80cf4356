// Looks up host names in Node, and remembers their addresses. It must not know what is sent to them.
//
// Invariants: a name that has had addresses keeps them until a look-up finds others. Their order stays the same, even
// if the name server shuffles them.

import { ADDRCONFIG, type LookupAddress, promises as dns } from 'node:dns';
import { isIP, type LookupFunction } from 'node:net';
import { describeError } from './encoding.js';
import { NotSent } from './platform.js';
import { abortable, ignore, now, runTask } from './time.js';

/** The system waits five seconds for each silent name server, and has up to three. */
const FIRST_LOOKUP_TIMEOUT_MS = 15_000;
/** A new connection waits this long for a look-up, and then uses the last addresses. */
const REFRESH_TIMEOUT_MS = 200;
/** Addresses are not looked up again for this long. */
const FRESH_FOR_MS = 1000;

export class Host {
  static readonly #all = new Map<string, Host>();
  /** One list for each IP version. The version that the system prefers comes first. */
  #addresses: LookupAddress[][] = [];
  #lookup: Promise<void> | undefined;
  #askedAt = 0;
  #foundAt = -Infinity;

  private constructor(private readonly name: string) {}

  static fromEndpoint(endpoint: string): Host {
    const host = Host.#all.get(endpoint) ?? new Host(new URL(endpoint).hostname.replace(/[[\]]/g, ''));
    Host.#all.set(endpoint, host);
    return host;
  }

  /** Returns how many members the name may stand for. One member can have an address of each IP version. */
  countAddresses(): number {
    return Math.max(1, ...this.#addresses.map((some) => some.length));
  }

  /** Waits for the first addresses. That must not count against the timeout for connecting. */
  async waitUntilKnown(signal: AbortSignal): Promise<void> {
    if (isIP(this.name) || this.#addresses.length > 0) return;
    await this.#refresh(signal).catch((error: unknown) => {
      throw new NotSent(`looking up ${this.name}: ${describeError(error)}`);
    });
  }

  /** Gives a connection the addresses, beginning with the one at `first`. The others are tried if that one refuses. */
  resolver(first: number): LookupFunction {
    const rotate = (some: LookupAddress[]) => [...some, ...some].slice(first % some.length).slice(0, some.length);
    return (_, options, done) => {
      void this.#refresh()
        .catch(ignore)
        .then(() => {
          const all = this.#addresses.flatMap(rotate);
          done(null, options.all ? all : (all[0]?.address ?? ''), all[0]?.family);
        });
    };
  }

  async #refresh(signal?: AbortSignal): Promise<void> {
    if (now() < this.#foundAt + FRESH_FOR_MS) return;
    const lookup = (this.#lookup ??= this.#ask().finally(() => (this.#lookup = undefined)));
    lookup.catch(ignore);
    const until = this.#addresses.length > 0 ? this.#askedAt + REFRESH_TIMEOUT_MS : now() + FIRST_LOOKUP_TIMEOUT_MS;
    await runTask([signal], until, (limit) => abortable(lookup, limit));
  }

  async #ask(): Promise<void> {
    this.#askedAt = now();
    const found = await dns.lookup(this.name, { all: true, hints: ADDRCONFIG });
    const known = this.#addresses.flat().filter((old) => found.some(({ address }) => address === old.address));
    const all = [...new Map([...known, ...found].map((one) => [one.address, one])).values()];
    const families = new Set(all.map((one) => one.family));
    this.#addresses = [...families].map((family) => all.filter((one) => one.family === family));
    this.#foundAt = now();
  }
}
