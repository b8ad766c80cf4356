// What differs between runtimes. The default needs only `fetch`; the entry points for Node and Deno replace it.

import { Invalid } from '../errors.js';
import { describeError } from './encoding.js';
import { onAbort } from './time.js';

/** The request failed before anything was sent. */
export class NotSent extends Error {}

export interface Outgoing {
  /** `SCHEME://HOST:PORT`. */
  endpoint: string;
  /** The position among the addresses of the endpoint's name. */
  addressIndex: number;
  target: string;
  method: string;
  headers: Record<string, string>;
  body: Uint8Array | undefined;
  /** The member may keep the connection busy for long. */
  isLong: boolean;
  /** The endpoint's idle connections may lead to a member that cannot serve. `fetch` has no way to avoid them. */
  needsNewConnection: boolean;
  /** Ends the exchange. The caller always aborts it in the end. */
  signal: AbortSignal;
}

export interface Incoming {
  status: number;
  header(name: string): string | undefined;
  /** Returns the socket's own `IP:PORT`. `fetch` does not tell it. */
  localAddress?(): string;
  /** Returns the next chunk, or `undefined` at the end. */
  read(): Promise<Uint8Array | undefined>;
}

export interface Transport {
  send(request: Outgoing): Promise<Incoming>;
  close(): void;
}

/** The contents of the PEM files that are set. */
export interface Tls {
  ca?: string;
  cert?: string;
  key?: string;
}

export interface Platform {
  createTransport(tls: Tls): Transport;
  /** Returns how many addresses of the endpoint a request can choose from. `fetch` offers no choice. */
  countAddresses(endpoint: string): number;
  variable(name: string): string | undefined;
  readFile(path: string): string;
  /** Returns `undefined` for a pipe, which cannot be read twice, and otherwise the path from any directory. */
  findRegularFile(path: string): string | undefined;
  /** Replaces a file as a whole, with one that only its owner can read. */
  replaceFile(path: string, text: string): Promise<void>;
  hasFiles: boolean;
  hostName(): string;
  owner(): string;
  /** Describes this process, so that a successor on the same host knows at once whether it has crashed. */
  describeProcess(): object | undefined;
  /** Returns `undefined` if that cannot be determined from here. */
  isAlive(description: unknown): boolean | undefined;
}

export async function sendByFetch(request: Outgoing, extra: object = {}): Promise<Incoming> {
  const { method, headers, signal } = request;
  const body = (request.body ?? null) as BodyInit | null;
  const init: RequestInit = { method, headers, body, signal, redirect: 'manual', cache: 'no-store', ...extra };
  const response = await fetch(request.endpoint + request.target, init);
  const reader = response.body?.getReader();
  return {
    status: response.status,
    header: (name) => response.headers.get(name) ?? undefined,
    read: async () => (await reader?.read())?.value,
  };
}

/** A browser opens six HTTP/1.1 connections to a host. One must stay free, or renewals would wait behind watches. */
const LONG_REQUESTS_MAX = 5;
const longRequests = new Map<string, number>();

/** A browser does not say whether a failed request was sent, so a write's outcome is then unknown. */
async function sendFromBrowser(request: Outgoing): Promise<Incoming> {
  const { endpoint } = request;
  // With TLS, browsers use HTTP/2, which has no such limit.
  if (request.isLong && endpoint.startsWith('http:')) {
    const count = (change: number) => longRequests.set(endpoint, (longRequests.get(endpoint) ?? 0) + change);
    if (longRequests.get(endpoint) === LONG_REQUESTS_MAX) {
      throw new NotSent('the browser has no connection left for another watch or wait: close one, or use https');
    }
    count(1);
    onAbort(request.signal, () => count(-1));
  }
  try {
    return await sendByFetch(request);
  } catch (cause) {
    // A redirect to a preflight request looks like any other failure.
    const hint = "is this page's origin in the member's --cors-origin, or does the endpoint redirect?";
    throw new Error(`${describeError(cause)} (${hint})`, { cause });
  }
}

function refuseFiles(): never {
  throw new Invalid('this runtime has no files');
}

const pageHost = () => (globalThis as { location?: { hostname: string } }).location?.hostname ?? 'localhost';

export const platform: Platform = {
  createTransport: () => ({ send: sendFromBrowser, close: () => undefined }),
  countAddresses: () => 1,
  variable: () => undefined,
  readFile: refuseFiles,
  findRegularFile: refuseFiles,
  replaceFile: refuseFiles,
  hasFiles: false,
  hostName: pageHost,
  owner: () => `${pageHost()}:browser`,
  describeProcess: () => undefined,
  isAlive: () => undefined,
};

// Some browsers lack this symbol. Compilers that translate `await using` look for it, or else for this very key.
(Symbol as { asyncDispose?: symbol }).asyncDispose ??= Symbol.for('Symbol.asyncDispose');
