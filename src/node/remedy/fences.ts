// Raises the fences of a log that continues from an older copy of itself. The lost entries may have had claims, whose
// fences other systems have stored.
//
// Invariant: the raised counter is stored like an accepted loss, so every later replica starts from its snapshot.
import { type Disk, DiskError } from '../../index/disk.ts';
import { ACCEPTED_LOSS, acceptedRangesOf } from '../../replica/modules/accepted-loss.ts';
import { GROUPS } from '../../replica/modules/groups/groups.ts';
import { storeReplayStart } from '../../replica/salvage/replay-start.ts';
import { SnapshotStore } from '../../replica/snapshot-store.ts';
import { DamageError } from '../../segment/damage.ts';
import { assert } from '../../wire/assert.ts';
import { ignoreError } from '../../wire/errors.ts';
import { type FoundLog, LogFiles } from '../logs/files.ts';
import { RestoreError } from '../logs/restore.ts';
import { isUnbegun } from '../logs/unbegun.ts';
import { stateAt } from '../offline.ts';

/** Exceeds the number of claims that the lost entries can have made. */
const LOST_CLAIMS = 2 ** 32;
/** Exceeds the rate of claims, so that a second restore of the same backup is ahead of the first. */
const CLAIMS_PER_MS = 1_024;
/** A clock beyond the year 2109 is wrong, and must not use up the range of fences. */
const BY_TIME_MAX = 2 ** 52;
/** About 18 hours. By then the clock has overtaken the counter, even after several restores in a row. */
const BY_AGE_MAX = 2 ** 36;

export interface FencePorts {
  readonly disk: Disk;
  readonly yieldTurn: () => Promise<void>;
  readonly nowMs: number;
}

/** `ageMs` is the age of the copy's last entry. It separates two restores of a counter that is ahead of the clock. */
export function raisedClaim(lastClaim: number, nowMs: number, ageMs = 0): number {
  const byAge = Math.min(Math.max(0, Math.floor(ageMs)) * CLAIMS_PER_MS, BY_AGE_MAX);
  const raised = Math.max(
    lastClaim + LOST_CLAIMS + byAge,
    Math.min(Math.floor(nowMs) * CLAIMS_PER_MS, BY_TIME_MAX),
  );
  assert(raised < 2 ** 53, 'a fence is exact in a double');
  return raised;
}

/**
 * Call this before the log gets its new log_uid, while it is closed. A log that cannot be opened stays as it is,
 * because it makes no claim until its loss is accepted. Rejects with DiskError if the snapshot cannot be stored.
 */
export async function raiseFences(found: FoundLog, { disk, yieldTurn, nowMs }: FencePorts): Promise<void> {
  const read = async () => {
    if (await isUnbegun(disk, found)) return null;
    const directory = await new LogFiles(disk).generationFolder(found.folder);
    return { directory, ...(await stateAt(disk, directory, Buffer.from(found.uid, 'hex'), '', yieldTurn)) };
  };
  const log = await read().catch(ignoreError([DamageError, RestoreError, DiskError], null));
  if (log === null || log.fault !== '' || log.aheadOfLog || log.isEndUnknown) return;
  const { state, directory } = log;
  if (!state.modules.has(GROUPS)) return;
  const table = state.modules.of(GROUPS);
  table.lastClaim = raisedClaim(table.lastClaim, nowMs, nowMs - state.appliedTime);
  state.modules
    .of(ACCEPTED_LOSS)
    .apply({ index: state.appliedIndex, ranges: [...acceptedRangesOf(state.modules)] });
  await new SnapshotStore(disk, directory, yieldTurn).write(state);
  await storeReplayStart(disk, directory, state);
}
