// What a node waits for, in addition to catching up (readiness.ts), before it first reports ready.
// Orchestrators take "ready" to mean that the next node may be stopped. A newly joined server therefore waits
// until every log, on any node, has as many in-sync replicas as it can have. A restarted server waits until
// its own damaged replicas are repaired.
//
// Invariant: a marker file identifies a server that has joined but has never been ready, so a restart does
// not end the wait.
import { hasLastingDamage } from '../../catalog/diagnosis.ts';
import { shortfalls } from '../../catalog/safety.ts';
import type { Shortfall } from '../../catalog/safety.ts';
import { judgeLog } from '../../catalog/status.ts';
import type { Id } from '../../catalog/types.ts';
import { DiskError, replaceFile, unlinkIfThere } from '../../index/disk.ts';
import type { Inspector } from './inspector.ts';
import type { ClusterParts } from './own-catalog.ts';
import { survey } from './survey.ts';
import type { Survey } from './survey.ts';
import { exponentialDelayMs } from '../../wire/backoff.ts';

export const FILLING_PATH = 'filling';

/** The delay between surveys backs off exponentially from PAUSE_MIN_MS to PAUSE_MAX_MS. */
const PAUSE_MIN_MS = 50;
const PAUSE_MAX_MS = 1_000;
/**
 * How long to wait for a log that has no leader, or that could make progress earlier but is now blocked. The
 * cause may be temporary.
 */
const OBSTACLE_MS = 60_000;
/**
 * How long to wait, without progress by its learners, for a log whose source replica is damaged. Such a
 * replica can sometimes still be copied.
 */
const STANDSTILL_MS = 5_000;

/** The observed state of a log that this node is waiting for. */
interface Wait {
  /** When the log last made progress or had no obstacle. */
  sinceMs: number;
  /** True if the log has had a leader during this wait. */
  wasLed: boolean;
  /** The total number of entries that the log's replicas lacked at the last survey. */
  behind: number;
}

export class Filling {
  /** A human-readable description of what this node is waiting for, or null once the wait is over. */
  reason: string | null = 'it has not checked the replicas of its cluster yet';
  readonly #parts: ClusterParts;
  readonly #inspector: Inspector;
  readonly #waits = new Map<Id, Wait>();
  #isNew = false;
  #nextMs = 0;
  #retries = 0;

  constructor(parts: ClusterParts, inspector: Inspector) {
    this.#parts = parts;
    this.#inspector = inspector;
  }

  /** Must be called before the node creates its replica of the catalog. Rejects with DiskError. */
  async begin(isJoining: boolean): Promise<void> {
    const { disk } = this.#parts.context;
    if (isJoining) await replaceFile(disk, FILLING_PATH, Buffer.alloc(0));
    this.#isNew = isJoining || (await disk.exists(FILLING_PATH));
  }

  /**
   * Call only after the node has caught up. `isThere` returns true for a node that is not known to be down.
   */
  tick(nowMs: number, isThere: (nodeId: Id) => boolean): void {
    if (this.reason === null || nowMs < this.#nextMs) return;
    const slots = this.#parts.replicas.slots();
    if (this.#isNew || slots.some((slot) => this.#inspector.damageOf(slot) !== null))
      void this.#look(isThere);
    else this.reason = null;
  }

  async #look(isThere: (nodeId: Id) => boolean): Promise<void> {
    const { clock, disk } = this.#parts.context;
    this.#nextMs = Infinity;
    const found = await survey(this.#parts, this.#inspector);
    const reason = this.#isNew ? this.#shortfall(found, isThere) : this.#ownDamage(found);
    if (reason === null && this.#isNew) {
      await unlinkIfThere(disk, FILLING_PATH).catch((error: unknown) => {
        // If the marker file remains, the next startup merely repeats the check.
        if (!(error instanceof DiskError)) throw error;
      });
    }
    this.reason = reason;
    this.#nextMs = clock.monotonicMs() + exponentialDelayMs(PAUSE_MIN_MS, PAUSE_MAX_MS, this.#retries++);
  }

  /** The logs whose only voter is damaged, so that their other replicas may never catch up. */
  async damagedSources(): Promise<Id[]> {
    const { catalog, sight } = await survey(this.#parts, this.#inspector);
    return [...(sight.faults?.keys() ?? [])].filter((uid) => {
      const log = catalog.logs.get(uid);
      return (
        log?.configured.voters.length === 1 && judgeLog(catalog, sight, log).replicas.some(hasLastingDamage)
      );
    });
  }

  #ownDamage({ catalog, sight }: Survey): string | null {
    const self = this.#parts.context.raft.nodeId;
    for (const uid of sight.faults?.keys() ?? []) {
      const log = catalog.logs.get(uid);
      if (log === undefined || !sight.reports.has(uid)) continue;
      const own = judgeLog(catalog, sight, log).replicas.find(({ nodeId }) => nodeId === self);
      if (own?.fault === 'damaged' && !hasLastingDamage(own))
        return `its replica of ${log.name} is being repaired`;
    }
    return null;
  }

  #shortfall(found: Survey, isThereForUs: (nodeId: Id) => boolean): string | null {
    const { catalog, sight, answers } = found;
    const self = this.#parts.context.raft.nodeId;
    if (catalog.nodes.get(self)?.role === 'forwarder') return null;
    // Require the catalog leader's report of which nodes are down. If this node were partitioned, it would
    // consider all other nodes dead, and so would not wait for their logs.
    const silences = [...answers.values()].find((answer) => answer.silences)?.silences;
    if (!silences) return 'it has joined, and does not reach the leader of its cluster';
    const own = judgeLog(catalog, sight, catalog.own).replicas.find(({ nodeId }) => nodeId === self);
    if (own?.isCurrent !== true) return 'it has not caught up with $cluster yet';
    const isThere = (nodeId: Id): boolean => isThereForUs(nodeId) || silences[nodeId]?.silentMs === 0;
    const awaited = shortfalls(catalog, sight, self, isThere).filter((one) => this.#isAwaited(one, found));
    if (awaited[0] === undefined) return null;
    const more = awaited.length > 1 ? `, and ${awaited.length - 1} more logs lack some` : '';
    return `it has joined, and ${awaited[0].reason}${more}: see sidelog cluster status`;
  }

  /**
   * Whether to keep waiting for this log. One log that cannot catch up must not keep every new server
   * unready.
   */
  #isAwaited({ log, obstacle }: Shortfall, { sight }: Survey): boolean {
    const nowMs = this.#parts.context.clock.monotonicMs();
    const report = sight.reports.get(log.uid);
    const behind = [...(report?.behind.values() ?? [])].reduce((sum, entries) => sum + entries, 0);
    const wait = this.#waits.get(log.uid) ?? { sinceMs: nowMs, wasLed: false, behind };
    this.#waits.set(log.uid, wait);
    const hasGotOn = report !== undefined && behind < wait.behind;
    if (obstacle === null || hasGotOn) wait.sinceMs = nowMs;
    wait.wasLed ||= report !== undefined;
    wait.behind = behind;
    if (obstacle === 'no majority' && !wait.wasLed) return false;
    return nowMs - wait.sinceMs < (obstacle === 'damaged source' ? STANDSTILL_MS : OBSTACLE_MS);
  }
}
