// `Entry` has its own file because errors.ts needs it, and the code that decodes entries imports errors.ts.

/** A key with its value. */
export interface Entry {
  /** The key. */
  readonly key: Uint8Array;
  /** The key as text. Bytes that are not UTF-8 become U+FFFD. */
  readonly name: string;
  /** The value. */
  readonly value: Uint8Array;
  /** The value as text. Bytes that are not UTF-8 become U+FFFD. */
  readonly text: string;
  /** The revision of the last write, which the option `cas` takes. */
  readonly revision: number;
  /** The revision at which the key was created. */
  readonly createRevision: number;
  /** How often the key has been written since it was created. */
  readonly version: number;
}
