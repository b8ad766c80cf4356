// Exports a configuration's type as a JSON Schema. It must not import a schema library.

import { Invalid } from '../errors.js';
import { describeError, isObject } from './encoding.js';

/** The cluster enforces formats more strictly than the libraries do. These refuse only what is plainly none. */
const FORMAT_PATTERNS = new Map([
  ['uri', '^\\s*[A-Za-z][A-Za-z0-9+.-]*:'],
  ['uuid', '^[0-9a-fA-F-]{32,36}$'],
  ['date', '^\\d{4}'],
  ['date-time', '^\\d{4}'],
  ['time', '^\\d\\d'],
  ['email', '@'],
  ['ipv4', '^[0-9.]+$'],
  ['ipv6', ':'],
]);

interface Exportable {
  readonly '~standard'?: { readonly jsonSchema?: { input(options: object): unknown } };
}

/** Returns the text of a JSON Schema, or that of the input which a Standard Schema accepts. */
export function formatSchema(schema: Exportable): string {
  // zod marks its JSON Schemas as Standard Schemas too, and the program may have edited such a one.
  if (typeof schema === 'object' && ('$schema' in schema || !schema['~standard'])) return JSON.stringify(schema);
  const converter = schema['~standard']?.jsonSchema;
  if (!converter) throw new Invalid('`schema` cannot be exported: pass a JSON Schema as an object');
  try {
    const exported = converter.input({ target: 'draft-2020-12', libraryOptions: { unrepresentable: 'any' } });
    return JSON.stringify(exported, (_, value: unknown) => {
      if (!isObject(value) || typeof value.format !== 'string') return value;
      return { pattern: FORMAT_PATTERNS.get(value.format), ...value, format: undefined };
    });
  } catch (cause) {
    throw new Invalid(`\`schema\` cannot be exported: ${describeError(cause)}`, { cause });
  }
}
