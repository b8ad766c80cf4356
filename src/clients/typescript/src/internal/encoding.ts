// Encodes keys, names and values for URLs and JSON.

import { Invalid } from '../errors.js';
import type { Bytes } from '../options.js';

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

export function toBytes(name: string, data: Bytes): Uint8Array {
  if (typeof data === 'string') {
    // These would all become U+FFFD, so that different keys would be the same.
    if (/\p{Surrogate}/u.test(data)) throw new Invalid(`\`${name}\` has half a surrogate pair: pass a Uint8Array`);
    return encoder.encode(data);
  }
  if (!ArrayBuffer.isView(data)) throw new Invalid(`\`${name}\` must be a string or a Uint8Array`);
  // A copy, because every attempt must send the same bytes.
  return new Uint8Array(data.buffer, data.byteOffset, data.byteLength).slice();
}

export function toText(bytes: Uint8Array): string {
  return decoder.decode(bytes);
}

/** Decodes a file as UTF-8, or as its byte-order mark says, and drops the mark. Windows PowerShell writes UTF-16. */
export function decodeTextFile(bytes: Uint8Array): string {
  const mark = toLatin1(bytes.subarray(0, 2));
  return new TextDecoder(mark === '\xFF\xFE' ? 'utf-16le' : mark === '\xFE\xFF' ? 'utf-16be' : 'utf-8').decode(bytes);
}

function toLatin1(bytes: Uint8Array): string {
  let text = '';
  for (let at = 0; at < bytes.length; at += 8192) text += String.fromCharCode(...bytes.subarray(at, at + 8192));
  return text;
}

export function toBase64(bytes: Uint8Array): string {
  return btoa(toLatin1(bytes));
}

export function toBase64Url(bytes: Uint8Array): string {
  return toBase64(bytes).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');
}

/** Percent-encodes all but unreserved characters and those in `keep`. */
export function percentEncode(bytes: Uint8Array, keep = ''): string {
  const escape = (char: string) => `%${char.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`;
  return toLatin1(bytes).replace(/[^\w.~-]/g, (char) => (keep.includes(char) ? char : escape(char)));
}

/** Whether a URL library or proxy might rewrite this key in a path, even if it is percent-encoded. */
export function isPathUnsafe(key: Uint8Array): boolean {
  return key.some((byte) => byte < 32 || byte === 127) || /\\|^\/|\/\/|(^|\/)\.\.?(\/|$)/.test(toLatin1(key));
}

export function toJsonField(name: string, data: Bytes): Record<string, string> {
  const bytes = toBytes(name, data);
  return typeof data === 'string' ? { [name]: data } : { [`${name}_base64`]: toBase64(bytes) };
}

export function fromJsonField(text: string | undefined, base64 = ''): Uint8Array {
  return text === undefined ? Uint8Array.from(atob(base64), (char) => char.charCodeAt(0)) : encoder.encode(text);
}

/** Returns the digits of a whole number, and refuses one that may have been rounded. */
export function formatInteger(name: string, value: number | bigint): string {
  if (typeof value === 'bigint' || Number.isSafeInteger(value)) return String(value);
  throw new Invalid(`\`${name}\` must be a whole number below 2^53`);
}

export function randomHex(byteCount: number): string {
  const bytes = crypto.getRandomValues(new Uint8Array(byteCount));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
}

/** Returns `undefined` if the text is not JSON. */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

export function describeError(error: unknown): string {
  if (error instanceof AggregateError) return describeError(error.errors[0]);
  return error instanceof Error ? error.message : String(error);
}
