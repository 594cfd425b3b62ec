// Checks and repairs the replica that `sidelog cluster recover` would continue a log from, and reports what stays lost.
// A large log takes longer than a request may, so the check runs in the background, and callers poll.
import type { Id } from '../../../catalog/types.ts';
import { DiskError } from '../../../index/disk.ts';
import type { LogReplica } from '../../../replica/replica.ts';
import { describeDamage, messageOf } from '../../../segment/damage.ts';
import { ProtocolError } from '../../../wire/errors.ts';
import type { LogSlot } from '../../logs/opener.ts';
import type { ClusterParts } from '../own-catalog.ts';
import { repairEveryEntry } from './full-repair.ts';

/** How long a result is used. It lets an operator read the preview and accept it without a second check. */
const VALID_MS = 60_000;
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
      const replica = await repairEveryEntry(this.#parts, slot);
      const report: SourceReport = { state: 'done', lines: await this.#describeLoss(slot) };
      this.#results.set(replica, { report, validUntilMs: clock.monotonicMs() + VALID_MS });
    } catch (error) {
      if (!(error instanceof DiskError || error instanceof ProtocolError)) throw error;
      this.#failures.set(slot, messageOf(error));
    } finally {
      this.#running.delete(slot);
    }
  }

  async #describeLoss({ uid, directory: folder, descriptor }: LogSlot): Promise<string[]> {
    const { disk, yieldTurn } = this.#parts.context;
    const { checkLog } = await import('../../offline.ts');
    const { JournalOverlay } = await import('../../../segment/write-journal/overlay.ts');
    const options = { disk: new JournalOverlay(disk), yieldTurn, repairIndex: false, progress: () => {} };
    const { report, effects, faults } = await checkLog({ folder, uid, descriptor }, options);
    // An empty list would say that nothing is lost.
    if (report === null)
      return limited([`the effects are unknown; run the command again: ${faults.join('; ')}`]);
    return limited([...effects, ...report.damage.map(describeDamage)]);
  }
}

function limited(lines: readonly string[]): string[] {
  const rest = lines.length > LINES_MAX ? [`${lines.length - LINES_MAX} more lines are omitted`] : [];
  return [...lines.slice(0, LINES_MAX).map((line) => line.slice(0, LINE_LENGTH_MAX)), ...rest];
}
