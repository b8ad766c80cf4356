// The public API, and the entry point for browsers.

/// <reference lib="esnext.disposable" preserve="true" />

export { Client, Leadership, Lock, Tenure, type Work } from './client.js';
export type { Parser, StandardSchema } from './config.js';
export type { Entry } from './entry.js';
export * from './errors.js';
export type { Instance } from './instance.js';
export { type ApplyResult, Compare, Op, type RateLimit, type Txn, type TxnResult } from './keys.js';
export { Lease } from './lease.js';
export { Live, type LiveStatus } from './live.js';
export type * from './options.js';
export { Registration } from './registration.js';
export { type Change, type Revision, Watch } from './watch.js';
