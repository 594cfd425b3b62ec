// The checks that a leader applies to an append, whichever interface it came from. `LogReplica.appendRecords`
// then stores and counts it. PRODUCE applies the same rules without allocating an error (judge.ts).
//
// The order is: the batch, whether the log accepts writes, the log's state, free space.
import { ErrorCode, invalidField, ProtocolError } from '../wire/errors.ts';
import { NONE } from '../wire/limits.ts';
import { Durability } from '../wire/ops.ts';
import type { LogReplica } from './replica.ts';
import { admitsBatch } from './tombstone-room.ts';
import { writeErrorOptions } from './writes.ts';

/** The error for a write that this replica refuses, with the details that belong to its code. */
export function writeError(replica: LogReplica, code: ErrorCode, detail = 0): ProtocolError {
  return new ProtocolError(code, writeErrorOptions(replica, code, detail, null));
}

/** Throws if the batch is malformed, too large, or compressed in a way that the log does not accept. */
export function requireValidBatch(replica: LogReplica, batch: Buffer): void {
  const fault = replica.faultOf(batch, 0, batch.length);
  if (fault !== 0) throw writeError(replica, fault, replica.faultDetail(fault, batch, 0));
}

/** Throws unless the log syncs before it acknowledges. `risk` completes "so it could ...". */
export function requireFsync(replica: LogReplica, risk: string): void {
  if (replica.descriptor.settings.durability === Durability.FSYNC) return;
  const problem = `${replica.name} acknowledges before it syncs, so it could ${risk}`;
  throw invalidField('log', `${problem}: use a log with the durability fsync`);
}

/** Throws unless this replica is the leader and accepts writes now. */
export function requireWritable(replica: LogReplica): void {
  const { writes } = replica.condition;
  if (writes !== 0) throw writeError(replica, writes);
}

/** Like `stateError`, for the appends that ignore the fence. */
export function readOnlyError(replica: LogReplica): ProtocolError | null {
  if (replica.overlay.isMirror) return writeError(replica, ErrorCode.FENCED, NONE);
  return replica.overlay.stream.closed ? writeError(replica, ErrorCode.LOG_STOPPED) : null;
}

/**
 * The error for an append to a mirror, to a closed log or with a stale token, or null. The state may be uncommitted,
 * so the caller awaits `modules.confirmed` before it throws the error (I13).
 */
export function stateError(replica: LogReplica, fence: number): ProtocolError | null {
  const { overlay } = replica;
  if (overlay.isMirror || overlay.stream.closed) return readOnlyError(replica);
  return fence === overlay.fence ? null : writeError(replica, ErrorCode.FENCED, overlay.fence);
}

/** Throws unless the disk and the log's budget have room for valid batches that take `size` bytes in total. */
export function requireRoom(replica: LogReplica, size: number, batches: readonly Buffer[]): void {
  if (!batches.every((batch) => admitsBatch(replica, batch, 0, size)))
    throw writeError(replica, ErrorCode.STORAGE_FULL);
}
