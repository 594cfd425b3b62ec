// A nested value of a settings file, in YAML or JSON, with the line of each key for messages.

/** The maximum nesting depth of mappings and lists within a setting. */
export const NESTING_MAX = 4;

export interface MappingEntry {
  readonly line: number;
  readonly key: string;
  /** A plain value, a list or a Mapping, or null if the value is not set. Plain YAML values are strings. */
  readonly value: unknown;
}

export class Mapping {
  /** The entries in file order, including duplicate keys. */
  readonly entries: readonly MappingEntry[];

  constructor(entries: readonly MappingEntry[]) {
    this.entries = entries;
  }
}
