// Undeleting a closed stream opens it again. Its readers were told that it had ended, but they were told so
// of another log_uid.
//
// The log itself says that it is open, by a stream note that does not close it. So a replica that applies the
// entries from the beginning comes to the same state. Invariant: the note is written before the log is first
// served, or never, so under one log_uid a stream that was seen closed stays closed.
import type { RaftStateJournal } from '../segment/journal.ts';
import type { SegmentedLog } from '../segment/log.ts';
import { buildControlBatch } from '../wire/batch.ts';
import type { StreamNote } from '../wire/stream.ts';
import { ControlType, encodeControl } from './control.ts';
import type { RaftScan } from './group/start.ts';
import type { LogDescriptor } from './settings.ts';

const OPEN: StreamNote = { made: null, producer: null, streamSeq: '', closes: false };

/** Call it while a log is opened, when all that is committed has been applied. Rejects with DiskError. */
export async function reopenUndeleted(
  journal: RaftStateJournal,
  { uid, undeletedAs, replicaId }: LogDescriptor,
  log: SegmentedLog,
  scan: RaftScan,
): Promise<void> {
  const { state, fault } = scan.rebuild;
  if (undeletedAs !== uid || !state.stream.closed) return;
  // A replica stores a term before it serves anything.
  const wasServed = journal.mayMissReplicas || journal.get(state.logUid, replicaId) !== null;
  const isWhole = fault === '' && log.damage.length === 0 && state.appliedIndex === log.lastIndex;
  if (wasServed || !isWhole || !scan.alone) return;
  // No other replica has this log_uid yet, so no other entry has this index and term (I4).
  const batch = buildControlBatch(encodeControl({ type: ControlType.STREAM, note: OPEN }));
  log.append(batch, 0, batch.length, log.lastTerm, log.lastAppendTime);
  await log.whenIdle();
  if (log.failure !== null) throw log.failure;
  await scan.applyCommitted(log);
}
