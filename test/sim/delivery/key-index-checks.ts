// What reads by key and conditional appends must never do, checked against the final contents of their log.
import type { KeyCondition, KeyedRecord } from '../../../src/wire/keys.ts';
import { RecordReader } from '../../../src/wire/record.ts';
import { demand } from '../core/failure.ts';

export interface Read {
  readonly key: string;
  readonly from: number;
  readonly isLast: boolean;
  /** Offset, key and value of each record. */
  readonly found: readonly string[];
  readonly nextOffset: number;
  readonly committedEnd: number;
  /** For a linearizable read, the end of what was acknowledged before it began. */
  readonly endMin: number;
}

interface Conflict {
  readonly condition: number;
  readonly offset: number;
}

export interface Append {
  /** All records of this append have this value, and no other record has it. */
  readonly value: string;
  readonly conditions: readonly KeyCondition[];
  readonly recordCount: number;
  readonly responses: ({ storedAt: number; isDuplicate: boolean } | { conflict: Conflict })[];
}

export interface KeyHistory {
  readonly log: string;
  /** By offset, including the records that were trimmed. */
  readonly records: { key: string | null; value: string }[];
  readonly reads: Read[];
  readonly appends: Append[];
  ackedEnd: number;
}

export function describeRecord({ offset, record }: KeyedRecord): string {
  const reader = new RecordReader().reset(record, 0, record.length);
  reader.next();
  return `${offset} ${reader.key()} ${reader.value()}`;
}

export function checkHistory(history: KeyHistory): void {
  const byKey = new Map<string | null, number[]>();
  const byValue = new Map<string, number[]>();
  for (const [offset, { key, value }] of history.records.entries()) {
    byKey.set(key, [...(byKey.get(key) ?? []), offset]);
    byValue.set(value, [...(byValue.get(value) ?? []), offset]);
  }
  for (const read of history.reads) checkRead(history, read, byKey.get(read.key) ?? []);
  for (const append of history.appends) {
    const violations = append.conditions.flatMap(({ key, since }, condition) => {
      const offset = byKey.get(String(key))?.find((other) => other >= since);
      return offset === undefined ? [] : [{ condition, offset }];
    });
    const [earliest] = violations.sort((a, b) => a.offset - b.offset);
    checkAppend(`${history.log}: ${append.value}`, append, byValue.get(append.value) ?? [], earliest);
  }
}

function checkRead({ log, records }: KeyHistory, read: Read, offsets: readonly number[]): void {
  const { key, from, isLast, found, nextOffset, committedEnd, endMin } = read;
  const what = `${log}: a read of ${key} from ${from} to ${nextOffset}`;
  const inRange = offsets.filter((offset) => offset >= from && offset < nextOffset);
  const expected = inRange
    .slice(isLast ? -1 : 0)
    .map((offset) => `${offset} ${key} ${records[offset]!.value}`);
  demand(
    `${found}` === `${expected}`,
    'key read',
    () => `${what} returned [${found}] instead of [${expected}]`,
  );
  demand(committedEnd <= records.length, 'key read', () => `${what} saw records that were never committed`);
  demand(
    committedEnd >= endMin,
    'key read',
    () => `${what} was linearizable, but ${endMin} was acknowledged`,
  );
}

/** `stored` are the offsets of the append's records. `earliest` is the first record that violates a condition. */
function checkAppend(
  what: string,
  append: Append,
  stored: readonly number[],
  earliest: Conflict | undefined,
): void {
  const isStored = stored.length > 0;
  demand(
    !isStored || stored.length === append.recordCount,
    'append once',
    () => `${what} is stored at ${stored}`,
  );
  demand(
    !isStored || earliest?.offset === stored[0],
    'condition',
    () => `${what} is stored at ${stored[0]}, but the record at ${earliest?.offset} violates its conditions`,
  );
  let firstCount = 0;
  for (const response of append.responses) {
    if ('conflict' in response) {
      const { condition, offset } = response.conflict;
      demand(!isStored, 'retry', () => `${what} is stored at ${stored[0]}, but got KEY_CHANGED`);
      const isTrue = earliest?.offset === offset && earliest.condition === condition;
      demand(
        isTrue,
        'I13',
        () => `${what} was refused for ${offset}, but the conflict is at ${earliest?.offset}`,
      );
    } else {
      const { storedAt, isDuplicate } = response;
      demand(
        storedAt === stored[0],
        'I7',
        () => `${what} was acknowledged at ${storedAt}, but is at ${stored[0]}`,
      );
      demand(isDuplicate || ++firstCount === 1, 'append once', () => `${what} was acknowledged as new twice`);
    }
  }
}
