// Reopens a closed stream when it is undeleted. Its readers were told that it had ended, but that applied to
// a different log_uid.
//
// The reopening is recorded in the log as a stream note that does not close the stream, so a replica that
// applies the entries from the beginning reaches the same state.
//
// Invariant: the note is written before the log is first served, or never. Under one log_uid, a stream that
// was seen closed stays closed.
import type { RaftStateJournal } from '../segment/raft-state/journal.ts';
import type { SegmentedLog } from '../segment/log.ts';
import { buildControlBatch } from '../wire/batch.ts';
import type { StreamNote } from '../wire/streams/stream.ts';
import { ControlType, encodeControl } from './control.ts';
import type { RaftScan } from './group/start.ts';
import type { LogDescriptor } from './settings.ts';

const OPEN: StreamNote = { made: null, producer: null, streamSeq: '', closes: false };

/** Call this while opening a log, after all committed entries have been applied. Rejects with DiskError. */
export async function reopenUndeleted(
  journal: RaftStateJournal,
  { uid, undeletedAs, replicaId }: LogDescriptor,
  log: SegmentedLog,
  scan: RaftScan,
): Promise<void> {
  const { state, fault } = scan.rebuild;
  if (undeletedAs !== uid || !state.stream.closed) return;
  // A replica stores its term before it serves requests, so one without a journal entry has never served.
  const wasServed = journal.mayMissReplicas || journal.get(state.logUid, replicaId) !== null;
  const isIntact = fault === '' && log.damage.length === 0 && state.appliedIndex === log.lastIndex;
  if (wasServed || !isIntact || !scan.alone) return;
  // No other replica has this log_uid yet, so no other entry has this index and term (I4).
  const batch = buildControlBatch(encodeControl({ type: ControlType.STREAM, note: OPEN }));
  log.append(batch, 0, batch.length, log.lastTerm, log.lastAppendTime);
  await log.whenIdle();
  if (log.failure !== null) throw log.failure;
  await scan.applyCommitted(log);
}
