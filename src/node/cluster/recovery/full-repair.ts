// Repairs a replica before other replicas are given up. It reads every entry, and waits at each damaged range while
// the replica borrows it from the others (replica/catch-up/repairer.ts).
//
// Invariant: a repair is done only after every entry was either read, or requested from all reachable replicas.
import { DiskError } from '../../../index/disk.ts';
import type { LogReplica } from '../../../replica/replica.ts';
import { DamageError, type DamageRange } from '../../../segment/damage.ts';
import { ErrorCode, ProtocolError } from '../../../wire/errors.ts';
import type { LogSlot } from '../../logs/opener.ts';
import type { ClusterParts } from '../own-catalog.ts';

/** A range is given up after this many repairs that have changed nothing. */
const ATTEMPTS_MAX = 3;
/** The current round may have begun before the damage was found, so the check waits for one more. */
const ROUNDS = 2;

/** Resolves with the replica, which may still be damaged. Rejects with DiskError or ProtocolError. */
export async function repairEveryEntry(parts: ClusterParts, slot: LogSlot): Promise<LogReplica> {
  await repair(parts, slot, findMissingFiles);
  for (let from = 0; from < Infinity;) {
    const damage = await repair(parts, slot, async (replica) => {
      const found = await findDamage(slot, replica, from);
      from = Math.max(from, found?.firstIndex ?? 0);
      return found;
    });
    from = damage === null ? Infinity : Math.max(from, damage.lastIndex) + 1;
  }
  return open(parts, slot);
}

/** Repeats `find` after each repair. Resolves with null if it finds nothing, or with a range that stays damaged. */
async function repair(
  parts: ClusterParts,
  slot: LogSlot,
  find: (replica: LogReplica) => Promise<DamageRange | null>,
): Promise<DamageRange | null> {
  const attempts = new Map<string, number>();
  for (;;) {
    const replica = await open(parts, slot);
    const { group, log } = replica;
    const isReopened = (): boolean => slot.replica !== replica;
    const damage = await find(replica);
    if (isReopened()) continue;
    if (damage === null || group.core.isAlone) return damage;
    const progress = [damage.firstIndex, damage.lastIndex, log.damage.length, log.sizeBytes].join();
    const attempt = (attempts.get(progress) ?? 0) + 1;
    attempts.set(progress, attempt);
    if (attempt > ATTEMPTS_MAX) return damage;
    const lastRound = group.repairs.repairer.idleRounds + ROUNDS;
    const isOver = (): boolean => group.repairs.repairer.idleRounds >= lastRound || group.core.asleep;
    await parts.own.until(() => isReopened() || isOver(), Infinity);
    if (!isReopened()) return damage;
  }
}

async function open(parts: ClusterParts, slot: LogSlot): Promise<LogReplica> {
  do await parts.replicas.opener.open(slot);
  while (slot.changing !== null);
  if (slot.replica !== null) return slot.replica;
  throw new ProtocolError(ErrorCode.LOG_STOPPED, { message: slot.failure || 'the replica is not open' });
}

/** Makes the missing files of a replica known to its repairer, and returns the range of one of them. */
async function findMissingFiles(replica: LogReplica): Promise<DamageRange | null> {
  const { log, group } = replica;
  const { missingSegments } = log;
  await missingSegments.noteDeleted();
  group.repairs.repairer.oldestRange = missingSegments.beforeOldest(replica.logStart);
  return (
    group.repairs.repairer.oldestRange ?? log.damage.find((range) => missingSegments.covers(range)) ?? null
  );
}

/** Returns the first damaged range from `fromIndex` on. The result is meaningless if the log is closed meanwhile. */
async function findDamage(
  slot: LogSlot,
  replica: LogReplica,
  fromIndex: number,
): Promise<DamageRange | null> {
  const { log } = replica;
  const { durableIndex, generation } = log;
  replica.pin();
  try {
    await log.check(durableIndex, () => slot.replica === replica && log.generation === generation, fromIndex);
    if (log.generation === generation) return null;
    throw new ProtocolError(ErrorCode.LOG_CHANGED, { message: 'a leader has changed the log' });
  } catch (error) {
    if (error instanceof DamageError) return error;
    if (error instanceof DiskError && slot.replica !== replica) return null;
    throw error;
  } finally {
    replica.unpin();
  }
}
