// The records of the raft-state journal, and how its two copies are merged after a crash or with damage in them
// (docs/storage-format.md §7). A record has 64 bytes, big-endian, and holds the whole state of a replica, so a
// later one replaces all earlier ones of that replica.
//
//    0 u32 crc32 of bytes 4..63
//    4 u8  kind (1 head, 2 state)   5 u8 version 1   6 u8 state or head flags   7 u8 0
//    8 u64 sequence: 1 more than that of the record before it in the file, never used again
//   16 u64 first: the sequence of the file's head; the record lies at (sequence − first) × 64
//   24 id16 log_uid
//   40 u64 replica_id            head: how many state records belong to the head
//   48 u64 term
//   56 u64 vote (0 = none)
//
// 64 zero bytes are free space. A head begins a rewritten file: the records that belong to it repeat everything
// known before `first`, so no older record is needed.
//
// Merging relies on the order of writing: a group of records is written to .a and synced there, then written to
// .b; a rewrite replaces .a, then .b, before any record is added.
// Invariant: a replica's state is never taken from an older record if a newer one may have been acknowledged. If
// that cannot be excluded, the replica is lost.
import { assert } from '../../wire/assert.ts';
import { readU64, writeU64, unpooled } from '../../wire/bytes.ts';
import { crc32 } from '../../wire/checksum.ts';

export const RECORD_SIZE = 64;
const VERSION = 1;

const Kind = { HEAD: 1, STATE: 2 } as const;
const STATE_CODES = { active: 1, removed: 2, lost: 3 } as const;
const STATE_NAMES: readonly (ReplicaState | undefined)[] = [undefined, 'active', 'removed', 'lost'];

/** `lost`: a newer record of the replica is damaged, so it must never vote again under this replica_id. */
export type ReplicaState = keyof typeof STATE_CODES;

export interface RaftStateRecord {
  /** 16 bytes. */
  readonly logUid: Buffer;
  readonly replicaId: number;
  readonly term: number;
  /** replica_id that got the vote of this term; 0 = none. */
  readonly vote: number;
  readonly state: ReplicaState;
}

/** Head flag: the journal was damaged, and whole replicas may be missing. */
const FLAG_INCOMPLETE = 1;

export type JournalRecord =
  | { readonly kind: 'head'; readonly sequence: number; readonly first: number; readonly baseCount: number; readonly incomplete: boolean }
  | { readonly kind: 'state'; readonly sequence: number; readonly first: number; readonly entry: RaftStateRecord };

/** A newer release wrote the journal. Without understanding it, a replica could vote twice. */
export class JournalVersionError extends Error {
  override name = 'JournalVersionError';
  constructor(path: string, version: number) {
    super(`${path}: record version ${version} is newer than ${VERSION}, which this release reads`);
  }
}

/** Writes a record at `at`. */
export function writeRecord(target: Buffer, at: number, record: JournalRecord): void {
  const head = record.kind === 'head';
  target.fill(0, at, at + RECORD_SIZE);
  target[at + 4] = head ? Kind.HEAD : Kind.STATE;
  target[at + 5] = VERSION;
  target[at + 6] = head ? (record.incomplete ? FLAG_INCOMPLETE : 0) : STATE_CODES[record.entry.state];
  writeU64(target, at + 8, record.sequence);
  writeU64(target, at + 16, record.first);
  if (head) {
    writeU64(target, at + 40, record.baseCount);
  } else {
    assert(record.entry.logUid.length === 16, 'log_uid has 16 bytes');
    record.entry.logUid.copy(target, at + 24);
    writeU64(target, at + 40, record.entry.replicaId);
    writeU64(target, at + 48, record.entry.term);
    writeU64(target, at + 56, record.entry.vote);
  }
  target.writeUInt32BE(crc32(target, at + 4, at + RECORD_SIZE), at);
}

/** The record at `at`, 'free', or 'bad'. Throws JournalVersionError, naming `path`. */
export function readRecord(source: Buffer, at: number, path: string): JournalRecord | 'free' | 'bad' {
  if (source.readUInt32BE(at) !== crc32(source, at + 4, at + RECORD_SIZE)) {
    for (let i = at; i < at + RECORD_SIZE; i++) if (source[i] !== 0) return 'bad';
    return 'free';
  }
  const version = source[at + 5] as number;
  if (version > VERSION) throw new JournalVersionError(path, version);
  const sequence = readU64(source, at + 8);
  const first = readU64(source, at + 16);
  const kind = source[at + 4];
  if (version !== VERSION || sequence < first) return 'bad';
  if (kind === Kind.HEAD) {
    const incomplete = ((source[at + 6] as number) & FLAG_INCOMPLETE) !== 0;
    return { kind: 'head', sequence, first, baseCount: readU64(source, at + 40), incomplete };
  }
  const state = STATE_NAMES[source[at + 6] as number];
  if (kind !== Kind.STATE || state === undefined) return 'bad';
  const logUid = unpooled(source.subarray(at + 24, at + 40));
  const entry = { logUid, replicaId: readU64(source, at + 40), term: readU64(source, at + 48), vote: readU64(source, at + 56), state };
  return { kind: 'state', sequence, first, entry };
}

export interface MergedState {
  /** By `replicaKey`; those that are lost are marked so. */
  readonly entries: Map<string, RaftStateRecord>;
  /** Replicas may be missing from `entries`: a log directory without an entry is a lost replica. */
  readonly incomplete: boolean;
  /** Greater than every sequence used so far. */
  readonly nextSequence: number;
  /** Some record is bad in both copies, so replicas are lost or `entries` is incomplete. */
  readonly damaged: boolean;
  /** Both copies are whole and equal, and end at this byte; null = both must be rewritten. */
  readonly cleanEnd: number | null;
}

export function replicaKey(logUid: Buffer, replicaId: number): string {
  return `${logUid.toString('hex')}/${replicaId}`;
}

type Slot = JournalRecord | 'free' | 'bad';

/** One copy, parsed: slot i lies at i × 64 and has the sequence first + i. */
interface Copy {
  readonly slots: readonly Slot[];
  readonly first: number;
  /** Slots from here on are free. */
  readonly usedEnd: number;
  /** Slots from here on are not valid. */
  readonly validEnd: number;
}

/** Merges the bytes of raft-state.a and .b; null = the file does not exist. Throws JournalVersionError. */
export function mergeCopies(a: Buffer | null, b: Buffer | null): MergedState {
  const copyA = a === null ? null : parse(a, 'raft-state.a');
  const copyB = b === null ? null : parse(b, 'raft-state.b');
  if (copyA === null && copyB === null) {
    const fresh = a === null && b === null;
    return { entries: new Map(), incomplete: !fresh, damaged: !fresh, nextSequence: 1, cleanEnd: null };
  }
  const copies = [copyA, copyB].filter((copy) => copy !== null);
  const records = copies.flatMap((copy) => copy.slots.filter((slot) => slot !== 'free' && slot !== 'bad'));
  const damagedAt = damagePlace(copyA, copyB, records);
  const merged = collect(records, damagedAt);
  // The sequences of a torn group are not used again, even if they cannot be read.
  const nextSequence = Math.max(...copies.map((copy) => copy.first + copy.usedEnd));
  const clean = a !== null && b !== null && copyA !== null && copyB !== null && isClean(copyA, a, copyB, b);
  return { ...merged, damaged: damagedAt >= 0, nextSequence, cleanEnd: clean ? copyA.usedEnd * RECORD_SIZE : null };
}

/** Null when not one record can be read. */
function parse(bytes: Buffer, path: string): Copy | null {
  const slots: Slot[] = [];
  let first = -1;
  const end = freeSpaceAt(bytes);
  for (let at = 0; at < end && at + RECORD_SIZE <= bytes.length; at += RECORD_SIZE) {
    const slot = readRecord(bytes, at, path);
    if (slot === 'free' || slot === 'bad') {
      slots.push(slot);
      continue;
    }
    const misplaced = (slot.sequence - slot.first) * RECORD_SIZE !== at || (first >= 0 && slot.first !== first);
    slots.push(misplaced ? 'bad' : slot);
    if (!misplaced) first = slot.first;
  }
  if (first < 0) return null;
  const usedEnd = slots.findLastIndex((slot) => slot !== 'free') + 1;
  const validEnd = slots.findLastIndex((slot) => slot !== 'free' && slot !== 'bad') + 1;
  return { slots, first, usedEnd, validEnd };
}

/** From here on a copy has only zeros. That is most of it, and reading them as records would slow down a start. */
function freeSpaceAt(bytes: Buffer): number {
  const zeros = Buffer.alloc(16 * RECORD_SIZE);
  let end = bytes.length;
  while (end >= zeros.length && zeros.equals(bytes.subarray(end - zeros.length, end))) end -= zeros.length;
  return end;
}

/** The highest sequence of an unreadable record that may have been acknowledged; −1 = none. */
function damagePlace(a: Copy | null, b: Copy | null, records: readonly JournalRecord[]): number {
  if (a !== null && b !== null && a.first === b.first) return damageOfPair(a, b);
  if (a === null || b === null) return damageOfOne((a ?? b) as Copy);
  // A crash interrupted a rewrite: the newer copy repeats everything of the older one, and no record was
  // added since. If the newer one is damaged, the older one still has everything.
  const [newer, older] = a.first > b.first ? [a, b] : [b, a];
  if (isWholeStatement(newer)) return -1;
  const head = records.find((record) => record.kind === 'head' && record.first === newer.first);
  const baseEnd = head?.kind === 'head' ? head.baseCount + 1 : newer.usedEnd;
  if (newer.validEnd > baseEnd) return damageOfOne(newer);
  return damageOfOne(older);
}

/** Both copies hold the same sequences, .b never more than .a. */
function damageOfPair(a: Copy, b: Copy): number {
  for (let i = Math.max(a.usedEnd, b.usedEnd) - 1; i >= 0; i--) {
    if (isValid(a.slots[i]) || isValid(b.slots[i])) continue;
    if (i >= b.usedEnd) continue; // never written to .b: torn by the crash, not acknowledged
    if (i >= a.usedEnd && i >= b.validEnd) continue; // never written to .a: damage in the free space of .b
    return a.first + i;
  }
  return -1;
}

/** Without the other copy, a torn group cannot be told from a damaged one. */
function damageOfOne(copy: Copy): number {
  for (let i = copy.usedEnd - 1; i >= 0; i--) if (!isValid(copy.slots[i])) return copy.first + i;
  return -1;
}

function isWholeStatement(copy: Copy): boolean {
  const head = copy.slots[0];
  if (head === undefined || head === 'free' || head === 'bad' || head.kind !== 'head') return false;
  return copy.usedEnd >= head.baseCount + 1 && copy.slots.slice(0, copy.usedEnd).every(isValid);
}

/** The newest record of each replica. A replica whose newest record is older than the damage is lost. */
function collect(records: readonly JournalRecord[], damagedAt: number): { entries: Map<string, RaftStateRecord>; incomplete: boolean } {
  const newest = new Map<string, JournalRecord & { kind: 'state' }>();
  let newestHead: (JournalRecord & { kind: 'head' }) | null = null;
  for (const record of records) {
    if (record.kind === 'head') {
      if (newestHead === null || record.sequence > newestHead.sequence) newestHead = record;
      continue;
    }
    const key = replicaKey(record.entry.logUid, record.entry.replicaId);
    const known = newest.get(key);
    if (known === undefined || record.sequence > known.sequence) newest.set(key, record);
  }
  const entries = new Map<string, RaftStateRecord>();
  for (const [key, { sequence, entry }] of newest) {
    // A removed replica stays removed: its id is never used again.
    const lost = sequence < damagedAt && entry.state !== 'removed';
    entries.set(key, lost ? { ...entry, state: 'lost' } : entry);
  }
  return { entries, incomplete: damagedAt >= 0 || newestHead === null || newestHead.incomplete };
}

function isClean(a: Copy, bytesA: Buffer, b: Copy, bytesB: Buffer): boolean {
  if (a.first !== b.first || a.usedEnd !== b.usedEnd || bytesA.length !== bytesB.length) return false;
  if (!a.slots.slice(0, a.usedEnd).every(isValid)) return false;
  const head = a.slots[0] as JournalRecord;
  return head.kind === 'head' && bytesA.length % RECORD_SIZE === 0 && bytesA.equals(bytesB);
}

function isValid(slot: Slot | undefined): boolean {
  return slot !== undefined && slot !== 'free' && slot !== 'bad';
}
