// Checks the replica that `sidelog cluster recover` would continue a log from. It reads every entry, and waits at each
// damaged range while the replica borrows it from the others (replica/catch-up/repairer.ts). A large log takes longer
// than a request may, so the check runs in the background, and callers poll.
//
// Invariant: a check is done only after every entry was either read, or requested from all reachable replicas.
import type { Id } from '../../../catalog/types.ts';
import { DiskError } from '../../../index/disk.ts';
import type { LogReplica } from '../../../replica/replica.ts';
import { DamageError, type DamageRange, describeDamage, messageOf } from '../../../segment/damage.ts';
import { ErrorCode, ProtocolError } from '../../../wire/errors.ts';
import type { LogSlot } from '../../logs/opener.ts';
import type { ClusterParts } from '../own-catalog.ts';

/** How long a result is used. It lets an operator read the preview and accept it without a second check. */
const VALID_MS = 60_000;
/** A range is given up after this many repairs that have changed nothing. */
const ATTEMPTS_MAX = 3;
/** The current round may have begun before the damage was found, so the check waits for one more. */
const ROUNDS = 2;
/** These limits keep a report within one frame. */
const LINES_MAX = 100;
const LINE_LENGTH_MAX = 1_000;

export interface SourceReport {
  readonly state: 'checking' | 'done' | 'failed';
  /** What a recovery would lose or repeat, or why the check has failed. */
  readonly lines: readonly string[];
}

export const CHECKING: SourceReport = { state: 'checking', lines: [] };

interface Result {
  readonly report: SourceReport;
  readonly validUntilMs: number;
}

export class SourceChecks {
  readonly #parts: ClusterParts;
  readonly #running = new WeakSet<LogSlot>();
  /** A later repair reopens the log, which discards its result. */
  readonly #results = new WeakMap<LogReplica, Result>();
  readonly #failures = new WeakMap<LogSlot, string>();

  constructor(parts: ClusterParts) {
    this.#parts = parts;
  }

  /** Reports on this node's replica of a log. Starts a check unless one is running or has just finished. */
  poll(uid: Id): SourceReport {
    const { replicas, context } = this.#parts;
    const slot = replicas.get(uid);
    if (slot === null) return { state: 'failed', lines: ['the node has no replica of the log'] };
    if (this.#running.has(slot)) return CHECKING;
    const failure = this.#failures.get(slot);
    this.#failures.delete(slot);
    if (failure !== undefined) return { state: 'failed', lines: [failure] };
    const result = slot.replica === null ? undefined : this.#results.get(slot.replica);
    if (result !== undefined && context.clock.monotonicMs() < result.validUntilMs) return result.report;
    void this.#run(slot);
    return CHECKING;
  }

  async #run(slot: LogSlot): Promise<void> {
    const { clock } = this.#parts.context;
    this.#running.add(slot);
    try {
      await this.#repair(slot, findMissingFiles);
      for (let from = 0; from < Infinity; ) {
        const damage = await this.#repair(slot, async (replica) => {
          const found = await findDamage(slot, replica, from);
          from = Math.max(from, found?.firstIndex ?? 0);
          return found;
        });
        from = damage === null ? Infinity : Math.max(from, damage.lastIndex) + 1;
      }
      const replica = await this.#open(slot);
      const report: SourceReport = { state: 'done', lines: await this.#describeLoss(slot) };
      this.#results.set(replica, { report, validUntilMs: clock.monotonicMs() + VALID_MS });
    } catch (error) {
      if (!(error instanceof DiskError || error instanceof ProtocolError)) throw error;
      this.#failures.set(slot, messageOf(error));
    } finally {
      this.#running.delete(slot);
    }
  }

  /** Repeats `find` after each repair. Resolves with null if it finds nothing, or with a range that stays damaged. */
  async #repair(
    slot: LogSlot,
    find: (replica: LogReplica) => Promise<DamageRange | null>,
  ): Promise<DamageRange | null> {
    const attempts = new Map<string, number>();
    for (;;) {
      const replica = await this.#open(slot);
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
      await this.#parts.own.until(() => isReopened() || isOver(), Infinity);
      if (!isReopened()) return damage;
    }
  }

  async #open(slot: LogSlot): Promise<LogReplica> {
    do await this.#parts.replicas.opener.open(slot);
    while (slot.changing !== null);
    if (slot.replica !== null) return slot.replica;
    throw new ProtocolError(ErrorCode.LOG_STOPPED, { message: slot.failure || 'the replica is not open' });
  }

  async #describeLoss({ uid, directory: folder, descriptor }: LogSlot): Promise<string[]> {
    const { disk, yieldTurn } = this.#parts.context;
    const { checkLog } = await import('../../offline.ts');
    const options = { disk, yieldTurn, repairIndex: false, progress: () => {} };
    const { report, effects } = await checkLog({ folder, uid, descriptor }, options);
    return limited([...effects, ...(report?.damage ?? []).map(describeDamage)]);
  }
}

function limited(lines: readonly string[]): string[] {
  const rest = lines.length > LINES_MAX ? [`${lines.length - LINES_MAX} more lines are omitted`] : [];
  return [...lines.slice(0, LINES_MAX).map((line) => line.slice(0, LINE_LENGTH_MAX)), ...rest];
}

/** Makes the missing files of a replica known to its repairer, and returns the range of one of them. */
async function findMissingFiles({ log, group, logStart }: LogReplica): Promise<DamageRange | null> {
  const { missingSegments } = log;
  await missingSegments.noteDeleted();
  group.repairs.repairer.oldestRange = missingSegments.beforeOldest(logStart);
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
