// Keys, values and names of any bytes: how they are shown, and how they are put into a request.
import { hex } from "./format.js";

/**
 * @typedef {{ key?: string, key_base64?: string }} Named
 * @typedef {{ value?: string, value_base64?: string, secret?: boolean }} Valued A masked secret has no value.
 * @typedef {Named & Valued & { size?: number, content_type?: string, create_revision: number, mod_revision: number,
 *   version: number, lease?: string, ttl_ms?: number }} Entry
 */

/** Keys that do not survive in a path: a browser resolves `..`, and a proxy merges slashes. */
const FRAGILE = /(^|\/)(\/|\.{1,2}(\/|$))|[\\\p{Cc}]/u;

/** @param {Uint8Array} bytes */
export const toBase64 = (bytes) => btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));

/** @param {string} base64 */
export const fromBase64 = (base64) => Uint8Array.from(atob(base64), (char) => char.charCodeAt(0));

/** @param {string} text */
const textToBase64 = (text) => toBase64(new TextEncoder().encode(text));

/** @param {string} base64 */
const toBase64url = (base64) => base64.replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");

/** Returns one character per UTF-8 byte. Such strings sort as the member sorts keys. @param {string} text */
export const toByteString = (text) => (/^[ -~]*$/.test(text) ? text : String.fromCharCode(...new TextEncoder().encode(text)));

/** @param {Named} named */
export const keyBytes = ({ key, key_base64 = "" }) => (key === undefined ? atob(key_base64) : toByteString(key));

/** Returns a key as one string. A binary key, or one that looks like it, becomes `base64:…`. @param {Named} named */
export function nameOf({ key, key_base64 }) {
  if (key === undefined) return `base64:${key_base64}`;
  return key.startsWith("base64:") ? `base64:${textToBase64(key)}` : key;
}

/** The inverse of `nameOf`. @param {string} name @returns {Named} */
export const parseName = (name) => (name.startsWith("base64:") ? { key_base64: name.slice(7) } : { key: name });

/** Returns a value as text, or as a hex dump if it is binary. @param {Valued} valued */
export const textOf = ({ value, value_base64 }) => value ?? hex(fromBase64(value_base64 ?? ""));

/** Returns the path and query that address a key. @param {Named} named @returns {{ path: string, query: Record<string, string> }} */
export function keyAddress({ key, key_base64 }, root = "/v1/kv/") {
  if (key !== undefined && !FRAGILE.test(key)) return { path: root + encodeURIComponent(key).replaceAll("%2F", "/"), query: {} };
  return { path: root + toBase64url(key_base64 ?? textToBase64(key ?? "")), query: { key_encoding: "base64url" } };
}

/** Returns the path and query that address a lock, a user or a role. @param {string} root @param {string} name */
export const nameAddress = (root, name, rest = "") => ({
  path: `${root}/${toBase64url(textToBase64(name))}${rest}`,
  query: { name_encoding: "base64url" },
});
