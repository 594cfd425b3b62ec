// Random records, and the form in which a seeded run compares them.
import type { Prng } from '../../engine/prng.ts';
import { parseBatches, parseRecords } from '../../wire/batch.ts';
import type { ReadRecord } from '../adapter.ts';
import type { ScriptedServer } from '../server/server.ts';

export type Content = Required<Omit<ReadRecord, 'offset'>>;
export type StoredRecord = Content & { readonly offset: number };

/** The first offsets of logs. A run crosses the limits of 31 and 32 bits. */
export const FIRST_OFFSETS = [0, 0, 7, 2 ** 31 - 4, 2 ** 32 - 4, 2 ** 53 - 2 ** 20];
/** Text whose length in bytes differs from its length in characters, or that careless code trims or splits. */
const AWKWARD_TEXTS = ['', '', 'é', '日本語', '🦀', ' ', '\r\n', '\u0000', '"\\', '%s{}'];
/** Sizes around the limits of length fields and of common buffers. */
const PADDING_SIZES = [0, 0, 0, 0, 0, 0, 120, 250, 4_090, 16_380, 33_000];
const HEADER_NAMES = ['type', 'Type', 'größe', 'x'];

/** The value begins with `label`, which identifies the record. */
export function randomValue(random: Prng, label: string, paddingSize = random.pick(PADDING_SIZES)): string {
  const padding = ''.padEnd(paddingSize, `${random.next32()}.`);
  return `${label}:${padding}${random.pick(AWKWARD_TEXTS)}`;
}

export function randomContent(random: Prng, label: string, paddingSize?: number): Content {
  const text = (): string => `${random.pick(['k', 'k'.repeat(300)])}${random.pick(AWKWARD_TEXTS)}`;
  const header = (): [string, string] => [random.pick(HEADER_NAMES), random.below(4) === 0 ? '' : text()];
  return {
    value: randomValue(random, label, paddingSize),
    key: random.below(2) === 0 ? null : text(),
    headers: Array.from({ length: random.pick([0, 0, 1, 3]) }, header),
  };
}

/** Adapters may omit a missing key, and an empty list of headers. */
export function normalized({ offset, value, key, headers }: ReadRecord): StoredRecord {
  return { offset, value: value ?? null, key: key ?? null, headers: headers ?? [] };
}

/** A short name of a record, for reports. */
export const labelOf = (value: string | null | undefined): string =>
  String(value).split(':')[0]!.slice(0, 40);

/** The records that clients have appended, without headers that a library has added by itself. */
export function appendedRecords(server: ScriptedServer, log: string): StoredRecord[] {
  return server.store.log(log).batches.flatMap(({ bytes, base }) =>
    parseRecords(parseBatches(bytes)[0]!).map(({ value, key, headers }, i) => ({
      offset: Number(base) + i,
      value: value?.toString() ?? null,
      key: key?.toString() ?? null,
      headers: headers
        .filter(([name]) => HEADER_NAMES.includes(name))
        .map(([name, content]) => [name, content.toString()] as const),
    })),
  );
}
