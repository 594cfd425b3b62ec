// The changes of the groups' state (groups.ts) and their bytes: `u8 type`, then the fields of that type.
// They carry results: the leader has read the records and the clock, and whoever applies them reads neither.
import type { Codec } from '../../wire/bytes.ts';
import { FieldError } from '../../wire/errors.ts';
import { CLAIM_RECORDS_MAX } from '../../wire/groups.ts';
import type { Field, Values } from '../../wire/layout.ts';
import { list, listOf, str, struct, u16, u32, u64 } from '../../wire/layout.ts';

/** Numbers are never reused. */
export const GroupChangeType = {
  CREATE: 1,
  DELETE: 2,
  OPEN: 3,
  CLAIM: 4,
  DONE: 5,
  RELEASE: 6,
  DELAY: 7,
  DIE: 8,
  BURY: 9,
  RETRY: 10,
} as const;

export const bool: Field<boolean> = {
  write: (w, value) => w.u8(Number(value)),
  read: (r, field) => r.u8(field) !== 0,
};

function nested<T>({ write, read }: Codec<T>): Field<T> {
  return { write, read };
}

/** `u16 n`, then n runs of `u64 first, u16 count`: most claims are of neighbours. */
const offsets: Field<readonly number[]> = {
  write(w, values) {
    const countAt = w.reserve(2);
    let runs = 0;
    for (let start = 0; start < values.length; runs++) {
      let end = start + 1;
      while (end < values.length && values[end] === values[end - 1]! + 1) end++;
      w.u64(values[start]!);
      w.u16(end - start);
      start = end;
    }
    w.patchU16(countAt, runs);
  },
  read(r, field) {
    const values: number[] = [];
    for (let runs = r.u16(field); runs > 0; runs--) {
      const first = r.u64(field);
      const count = r.u16(field);
      if (values.length + count > CLAIM_RECORDS_MAX) throw new FieldError(field);
      for (let i = 0; i < count; i++) values.push(first + i);
    }
    return values;
  },
};

export const groupSettings = struct({
  byKey: bool,
  leaseMs: u32,
  maxAttempts: u16,
  delayMs: u32,
  maxDelayMs: u32,
  deadLog: str,
});

export type RetryProgress = Values<typeof retryProgress>;
/** How far the dead letters have been brought back. */
export const retryProgress = struct({
  /** Of the dead-letter log, in hex. Where it has another by now, `offset` says nothing. */
  logUid: str,
  offset: u64,
  /** Letters with lower numbers have been seen. */
  number: u64,
});

const failure = { groupId: u32, offset: u64, isExpiry: bool, error: str };

const CODECS = {
  [GroupChangeType.CREATE]: struct({ name: str, series: str, next: u64, settings: nested(groupSettings) }),
  [GroupChangeType.DELETE]: struct({ groupId: u32 }),
  /** Makes rows for the next `count` records. `keys` is empty, or has a hash for each. */
  [GroupChangeType.OPEN]: struct({ groupId: u32, count: u16, keys: listOf(u64) }),
  [GroupChangeType.CLAIM]: struct({ groupId: u32, leaseMs: u32, offsets }),
  [GroupChangeType.DONE]: struct({ groupId: u32, offsets }),
  [GroupChangeType.RELEASE]: struct({ groupId: u32, offsets }),
  [GroupChangeType.DELAY]: struct({ ...failure, delayMs: u32 }),
  [GroupChangeType.DIE]: struct(failure),
  /** The letters of the first `count` dying rows are written; `lost` of them are stubs. */
  [GroupChangeType.BURY]: struct({ groupId: u32, count: u16, lost: u16 }),
  [GroupChangeType.RETRY]: struct({
    groupId: u32,
    progress: nested(retryProgress),
    rows: list(struct({ offset: u64, key: u64, letterOffset: u64 })),
  }),
};
type Codecs = typeof CODECS;

export type GroupChange = {
  [Type in keyof Codecs]: { readonly type: Type } & Values<Codecs[Type]>;
}[keyof Codecs];

function codecOf(type: number): Codec<object> | undefined {
  return (CODECS as Record<number, Codec<object>>)[type];
}

export const groupChange: Codec<GroupChange> = {
  write(w, change) {
    w.u8(change.type);
    codecOf(change.type)!.write(w, change);
  },
  read(r) {
    const type = r.u8('type');
    const codec = codecOf(type);
    if (codec === undefined) throw new FieldError('type');
    return Object.assign(codec.read(r), { type }) as GroupChange;
  },
};
