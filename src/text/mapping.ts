// A nested value of a settings file, in YAML or JSON, with the line of each key for messages.

/** Levels of mappings and lists below a setting. */
export const NESTING_MAX = 4;

export interface MappingEntry {
  readonly line: number;
  readonly key: string;
  /** A plain value, a list or a Mapping; null = not set. */
  readonly value: unknown;
}

export class Mapping {
  /** In their order, and twice if a key is there twice. */
  readonly entries: readonly MappingEntry[];

  constructor(entries: readonly MappingEntry[]) {
    this.entries = entries;
  }
}
