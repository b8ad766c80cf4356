// How one stored value reads as text or as JSON. The manual defines it, and `tests/document.json` has the cases.
// It must not know the program's type.

import { parseJson } from './encoding.js';

const STRING_HINT = 'text/plain; type=string';
const JSON_TYPE = /^[^;]*[/+](x-)?json\s*(;|$)/i;
const YAML_TYPE = /^[^;]*[/+](x-)?ya?ml\s*(;|$)/i;
const JSON_STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
const YAML_NUMBER = /^(?:[+-]?(?:\.\d+|(?:0|[1-9]\d*)(?:\.\d*)?)(?:[eE][+-]?\d+)?|0x[\da-fA-F]+|0o[0-7]+)$/;

/** What a value is, and what it can be for a field that refuses that. */
export type Readings = readonly [usual: unknown, other: unknown];

function quoteIfRounded(token: string): string {
  return /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token)) ? `"${token}"` : token;
}

function readYamlWord(word: string): Readings | undefined {
  if (word === '') return [null, word];
  if (/^(True|TRUE|False|FALSE)$/.test(word)) return [word.startsWith('T'), word];
  if (!/^[+-]?[\d.][\w.+-]*$/.test(word)) return undefined;
  const digits = word.replace(/^[+-]|_/g, '').replace(/^0(?=[0-7]+$)/, '0o');
  const number = Number(digits) * (word.startsWith('-') ? -1 : 1);
  if (Number.isNaN(number) || Math.abs(number) > Number.MAX_SAFE_INTEGER) return undefined;
  // The versions of YAML differ on words such as `0755` and `1_000`.
  return YAML_NUMBER.test(word) ? [number, word] : [word, number];
}

/** A whole number that would be rounded stays text, also inside an array or object. */
export function readStoredValue(text: string, contentType = ''): Readings {
  const word = YAML_TYPE.test(contentType) ? readYamlWord(text) : undefined;
  if (word) return word;
  if (parseJson(text) === undefined) return [text, text];
  const json = parseJson(text.replace(JSON_STRING_OR_NUMBER, quoteIfRounded));
  if (typeof json === 'string') return [JSON_TYPE.test(contentType) ? json : text, text];
  return contentType === STRING_HINT ? [text, json] : [json, text];
}
