// Divides the record of a large group into parts, so that it fits any batch, and a change writes only the changed parts.
// Each part has a numbered slot with a key of its own. The group's key then holds the list of its slots.
//
// Invariant: a write leaves the slots of the previous list unchanged, and its own list follows its parts. Any prefix of
// the log therefore has a complete record, also after compaction.
import { createHash } from 'node:crypto';
import { encodeMessage } from '../../kafka-wire/schema.ts';
import { decodeMessage } from './messages.ts';
import { GroupKind, partList } from './records.ts';

/** A record of up to this size is not divided. */
const UNDIVIDED_SIZE_MAX = 4 * 1024;
/** This is half of the lowest `--max-batch`. */
export const PART_SIZE_MAX = 32 * 1024;
/** A group's name has no line feed. */
const SEPARATOR = '\n';

export interface KeyValue {
  readonly key: string;
  readonly value: Buffer | null;
}

/** What the log has of one group's parts. */
export interface Slots {
  /** No slot from this number on has a value. */
  readonly count: number;
  /** The slots of the latest list. */
  readonly byDigest: ReadonlyMap<string, number>;
}
export const NO_SLOTS: Slots = { count: 0, byDigest: new Map() };

export interface StoredGroup {
  /** Null if the log has only some of the group's parts. */
  readonly record: Buffer | null;
  readonly slots: Slots;
}

const slotKey = (group: string, slot: number): string => `${group}${SEPARATOR}${slot}`;
const digestOf = (bytes: Buffer): string => createHash('sha256').update(bytes).digest('base64');

/** Returns what to append, in order, for the record that consists of `sections`. Null deletes the group. */
export function planWrite(
  group: string,
  sections: readonly Buffer[] | null,
  former: Slots,
): { records: KeyValue[]; slots: Slots } {
  const record = sections && Buffer.concat(sections);
  const records: KeyValue[] = [];
  if (record === null || record.length <= UNDIVIDED_SIZE_MAX) {
    records.push({ key: group, value: record });
    for (let slot = 0; slot < former.count; slot++) records.push({ key: slotKey(group, slot), value: null });
    return { records, slots: NO_SLOTS };
  }
  const listed = new Set(former.byDigest.values());
  const byDigest = new Map<string, number>();
  let nextSlot = 0;
  const slots = sections!.flatMap(partsOf).map((part) => {
    const digest = digestOf(part);
    let slot = byDigest.get(digest) ?? former.byDigest.get(digest);
    if (slot === undefined) {
      while (listed.has(nextSlot)) nextSlot++;
      slot = nextSlot++;
      records.push({ key: slotKey(group, slot), value: part });
    }
    byDigest.set(digest, slot);
    return slot;
  });
  const list = { kind: GroupKind.PART_LIST, digest: digestOf(record), slots };
  records.push({ key: group, value: encodeMessage(partList, list) });
  return { records, slots: { count: Math.max(former.count, nextSlot), byDigest } };
}

function partsOf(section: Buffer): Buffer[] {
  const parts: Buffer[] = [];
  for (let at = 0; at < section.length; at += PART_SIZE_MAX)
    parts.push(section.subarray(at, at + PART_SIZE_MAX));
  return parts;
}

/** Assembles the groups from the latest value of each key. */
export function assembleGroups(values: ReadonlyMap<string, Buffer>): Map<string, StoredGroup> {
  const counts = new Map<string, number>();
  for (const key of values.keys()) {
    const [group = '', slot = -1] = key.split(SEPARATOR);
    counts.set(group, Math.max(counts.get(group) ?? 0, Number(slot) + 1));
  }
  return new Map([...counts].map(([group, count]) => [group, assemble(group, count, values)]));
}

function assemble(group: string, count: number, values: ReadonlyMap<string, Buffer>): StoredGroup {
  const value = values.get(group) ?? null;
  const unlisted = { ...NO_SLOTS, count };
  if (value?.[0] !== GroupKind.PART_LIST) return { record: value, slots: unlisted };
  const { digest, slots } = decodeMessage(partList, value);
  const parts = slots.flatMap((slot) => values.get(slotKey(group, slot)) ?? []);
  const record = Buffer.concat(parts);
  // After damage, a slot can be empty, or show an earlier value.
  if (digestOf(record) !== digest) return { record: null, slots: unlisted };
  return { record, slots: { count, byDigest: new Map(parts.map((part, i) => [digestOf(part), slots[i]!])) } };
}
