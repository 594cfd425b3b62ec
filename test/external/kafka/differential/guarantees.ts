// What Kafka guarantees to the reader of a partition. Two servers compact at different times, so the test checks each
// one against the written records. That Kafka passes these checks shows that they are not too strict.
import { isDeepStrictEqual } from 'node:util';

export interface StoredRecord {
  readonly offset: number;
  readonly key: string | null;
  readonly value: string | null;
  readonly timestamp: number;
  readonly headers: readonly (readonly [string, string])[];
}

export interface Reading {
  readonly error: number;
  readonly start: number;
  readonly end: number;
  /** The reader's position before and after. */
  readonly from: number;
  readonly reached: number;
  readonly records: readonly StoredRecord[];
}

const latestOf = (records: readonly StoredRecord[]): Map<string | null, StoredRecord> =>
  new Map(records.flatMap((record) => (record.key === null ? [] : [[record.key, record]])));

const ascends = (records: readonly StoredRecord[]): boolean =>
  records.every(({ offset }, i) => i === 0 || offset > records[i - 1]!.offset);

export const endOf = (written: readonly StoredRecord[]): number => (written.at(-1)?.offset ?? -1) + 1;

/** Returns the guarantees that a successful reading breaks. */
export function violationsOf(
  reading: Reading,
  written: readonly StoredRecord[],
  mayBeCompacted: boolean,
): string[] {
  const { start, end, from, reached, records } = reading;
  const seen = latestOf(records);
  const expected = written.filter(({ offset }) => offset >= from);
  const byOffset = new Map(expected.map((record) => [record.offset, record]));
  const latest = [...latestOf(expected).values()];
  const rules = {
    'the start stays at 0': start === 0,
    'the end follows the last written record': end === endOf(written),
    'a reader reaches the end': reached >= end,
    'offsets ascend': ascends(records) && ascends(written),
    'a record keeps its offset and contents': records.every((one) =>
      isDeepStrictEqual(one, byOffset.get(one.offset)),
    ),
    'each key ends with its latest value': latest.every(
      ({ key, value }) => (seen.get(key)?.value ?? null) === value,
    ),
    'the last record stays': records.at(-1)?.offset === expected.at(-1)?.offset,
    'only compaction removes records': mayBeCompacted || records.length === expected.length,
  };
  return Object.entries(rules).flatMap(([rule, holds]) => (holds ? [] : rule));
}

/** Whether a reader that got a key's value from `earlier`, and continues in `later`, misses the key's tombstone. */
export function keepsDeletedKey(key: string, earlier: Reading, later: Reading): boolean {
  const hadValue = earlier.records.some((record) => record.key === key && record.value !== null);
  return hadValue && !later.records.some((record) => record.key === key && record.value === null);
}
