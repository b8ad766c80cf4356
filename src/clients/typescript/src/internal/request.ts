// A request as plain data, which can be sent again.

import type { Bytes } from '../options.js';
import { isPathUnsafe, percentEncode, randomHex, toBase64Url, toBytes } from './encoding.js';

/** `true` is a parameter without a value. `false` and `undefined` are left out. */
export type Query = Record<string, Bytes | number | boolean | undefined>;

export interface Request {
  method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  path: string;
  query?: Query;
  headers?: Record<string, string>;
  body?: Uint8Array;
  /** Only the last answer counts, whatever became of earlier attempts. Every GET is a read. */
  isRead?: boolean;
  /** How long the member may block, on top of the timeout. */
  wait?: number;
}

export function keyRequest(method: Request['method'], root: string, key: Bytes, query: Query = {}): Request {
  const bytes = toBytes('key', key);
  if (!isPathUnsafe(bytes)) return { method, path: root + percentEncode(bytes, '/:,@='), query };
  return { method, path: root + toBase64Url(bytes), query: { key_encoding: 'base64url', ...query } };
}

/** Creates a request for `ROOT NAME REST`, where the name is that of a lock, semaphore or election. */
export function namedRequest(
  method: Request['method'],
  root: string,
  name: string,
  rest = '',
  query: Query = {},
): Request {
  const bytes = toBytes('name', name);
  if (!name.includes('/') && !isPathUnsafe(bytes)) return { method, path: root + percentEncode(bytes) + rest, query };
  return { method, path: root + toBase64Url(bytes) + rest, query: { name_encoding: 'base64url', ...query } };
}

export function withJsonBody(request: Request, json: string): Request {
  return { ...request, headers: { 'content-type': 'application/json' }, body: toBytes('body', json) };
}

/** Adds the fence, the message, and an `Idempotency-Key` so that the write is applied once however often it is sent. */
export function asWrite(request: Request, fence: string, message = ''): Request {
  const headers = {
    ...request.headers,
    'idempotency-key': randomHex(16),
    ...(fence && { 'tenure-fence': fence }),
    ...(message && { 'tenure-message': message }),
  };
  return { ...request, headers };
}

export function formatTarget(path: string, query: Query): string {
  const parts = Object.entries(query).flatMap(([name, value]) => {
    if (value === undefined || typeof value === 'boolean') return value ? [name] : [];
    return [`${name}=${percentEncode(toBytes(name, typeof value === 'number' ? String(value) : value), '/:,')}`];
  });
  return parts.length > 0 ? `${path}?${parts.join('&')}` : path;
}
