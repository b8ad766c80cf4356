// Exports a configuration's type as a JSON Schema. It must not import a schema library.

import { Invalid } from '../errors.js';
import { describeError } from './encoding.js';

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
    // The cluster enforces formats such as `uri` more strictly than the libraries do.
    return JSON.stringify(exported, (name, value: unknown) =>
      name === 'format' && typeof value === 'string' ? undefined : value,
    );
  } catch (cause) {
    throw new Invalid(`\`schema\` cannot be exported: ${describeError(cause)}`, { cause });
  }
}
