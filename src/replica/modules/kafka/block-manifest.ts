// The control entry after a block's copies. It has the offset and append time of each original, and the block's
// tombstones. It changes no state, so replicas apply it as an ignorable entry.
//
//   u8 type  u8 flags  then for each record:
//   varint 4 × offset delta + 2 × is_tombstone + has_time   [varint time delta]   [the tombstone's record]
//
// The first deltas count from the block's first offset, and from the time 0.
import { batchSize, buildControlBatch, isControl } from '../../../wire/batch.ts';
import { Reader, Writer } from '../../../wire/bytes.ts';
import { ErrorCode, ProtocolError } from '../../../wire/errors.ts';
import { BATCH_HEADER_SIZE, NONE } from '../../../wire/limits.ts';
import { BLOCK_MANIFEST, FLAG_IGNORABLE } from '../../control.ts';
import type { LogReplica } from '../../replica.ts';
import { type Block, describeBlock } from './record-order.ts';

/** The size of a manifest with one tombstone, without that record, at most. */
export const MANIFEST_OVERHEAD_SIZE = 16;

export interface Original {
  readonly offset: number;
  readonly timeMs: number;
  /** The encoded record if it is a tombstone, and otherwise null. */
  readonly tombstone: Buffer | null;
}

export interface ManifestRow extends Original {
  /** The offset of the copy in the log, or NONE for a tombstone. */
  readonly copyOffset: number;
}

export function buildManifest(originals: readonly Original[]): Buffer {
  const w = new Writer();
  w.u8(BLOCK_MANIFEST);
  w.u8(FLAG_IGNORABLE);
  let lastOffset = originals[0]!.offset;
  let lastMs = 0;
  for (const { offset, timeMs, tombstone } of originals) {
    writeVarint(w, 4 * (offset - lastOffset) + 2 * Number(tombstone !== null) + Number(timeMs > lastMs));
    if (timeMs > lastMs) writeVarint(w, timeMs - lastMs);
    if (tombstone !== null) w.raw(tombstone);
    lastOffset = offset;
    lastMs = Math.max(lastMs, timeMs);
  }
  return buildControlBatch(w.view());
}

export function isManifest(buffer: Buffer, at: number): boolean {
  return isControl(buffer, at) && buffer[at + BATCH_HEADER_SIZE] === BLOCK_MANIFEST;
}

/** The block must be committed. Rejects with DamageError, TrimmedError, DiskError or ProtocolError. */
export async function readManifest(replica: LogReplica, block: Block): Promise<ManifestRow[]> {
  const { log, context, group, state, condition } = replica;
  const index = block.manifestIndex;
  // A replica that has just started may still have to apply the entry that removes the block.
  const isCurrent = condition.writes === 0 || state.appliedIndex >= log.lastIndex;
  if (index < log.firstIndex && group.core.isSoleVoter && isCurrent) throw lostManifest(block);
  await context.readGate.enter();
  const reading = Promise.resolve(log.readCached(index, 1, index) ?? log.read(index, 1, index));
  const [entry] = (await reading.finally(() => context.readGate.leave())).buffers;
  const rows = entry !== undefined && isManifest(entry, 0) ? decodeRows(entry, block) : [];
  const count = rows.reduce((sum, { tombstone }) => sum + Number(tombstone === null), 0);
  if (count === block.count && rows.at(-1)?.offset === block.last) return rows;
  throw lostManifest(block);
}

function lostManifest(block: Block): ProtocolError {
  return new ProtocolError(ErrorCode.DATA_LOSS, { message: `${describeBlock(block)} has lost its manifest` });
}

function decodeRows(entry: Buffer, block: Block): ManifestRow[] {
  const r = new Reader(entry, BATCH_HEADER_SIZE + 2, batchSize(entry, 0));
  const rows: ManifestRow[] = [];
  for (let offset = block.first, timeMs = 0, nextCopy = block.start; r.remaining > 0;) {
    const head = readVarint(r);
    offset += Math.floor(head / 4);
    if (head % 2 === 1) timeMs += readVarint(r);
    const start = r.position;
    const tombstone = head % 4 < 2 ? null : entry.subarray(start, start + 4 + r.bytes('tombstone').length);
    rows.push({ offset, timeMs, tombstone, copyOffset: tombstone === null ? nextCopy++ : NONE });
  }
  return rows;
}

function writeVarint(w: Writer, value: number): void {
  let rest = value;
  for (; rest >= 128; rest = Math.floor(rest / 128)) w.u8(128 + (rest % 128));
  w.u8(rest);
}

function readVarint(r: Reader): number {
  for (let value = 0, weight = 1; ; weight *= 128) {
    const byte = r.u8('varint');
    value += (byte % 128) * weight;
    if (byte < 128) return value;
  }
}
