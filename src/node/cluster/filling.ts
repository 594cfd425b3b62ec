// What a node waits for before it is first ready, beyond having caught up (readiness.ts). Orchestrators take
// "ready" for "the next node may go". So a server that has joined waits until every log has as many whole
// replicas as it can have, wherever they lie, and a restarted one until its own damage is repaired.
//
// Invariant: a file marks a server that has joined and was never ready, so a restart does not end its wait.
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

export const FILLING_PATH = 'filling';

/** The pause between two surveys doubles from the first to the second of these. */
const PAUSE_MIN_MS = 50;
const PAUSE_MAX_MS = 1_000;
/** For so long a log is waited for that could be filled before, or has no leader: the cause may pass. */
const OBSTACLE_MS = 60_000;
/** A damaged source may still be copied, so it is waited for while its learners make progress. */
const STANDSTILL_MS = 5_000;

/** What was seen of a log that is waited for. */
interface Wait {
  /** When it last got on, or had nothing in its way. */
  sinceMs: number;
  /** It has had a leader during this wait. */
  wasLed: boolean;
  /** How many entries its replicas lacked. */
  behind: number;
}

export class Filling {
  /** What this node waits for, for people; null = nothing any more. */
  reason: string | null = 'it has not checked the replicas of its cluster yet';
  readonly #parts: ClusterParts;
  readonly #inspector: Inspector;
  readonly #waits = new Map<Id, Wait>();
  #isNew = false;
  #nextMs = 0;
  #pauseMs = PAUSE_MIN_MS;

  constructor(parts: ClusterParts, inspector: Inspector) {
    this.#parts = parts;
    this.#inspector = inspector;
  }

  /** To be called before the node makes its replica of the catalog. Rejects with DiskError. */
  async begin(isJoining: boolean): Promise<void> {
    const { disk } = this.#parts.context;
    if (isJoining) await replaceFile(disk, FILLING_PATH, Buffer.alloc(0));
    this.#isNew = isJoining || (await disk.exists(FILLING_PATH));
  }

  /** To be called once the node has caught up. `isThere` tells the nodes that are not known to be down. */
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
        // The next start then checks once more.
        if (!(error instanceof DiskError)) throw error;
      });
    }
    this.reason = reason;
    this.#nextMs = clock.monotonicMs() + this.#pauseMs;
    this.#pauseMs = Math.min(PAUSE_MAX_MS, 2 * this.#pauseMs);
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
      if (own?.fault === 'damaged') return `its replica of ${log.name} is being repaired`;
    }
    return null;
  }

  #shortfall(found: Survey, isThereForUs: (nodeId: Id) => boolean): string | null {
    const { catalog, sight, answers } = found;
    const self = this.#parts.context.raft.nodeId;
    if (catalog.nodes.get(self)?.role === 'forwarder') return null;
    // A node that is cut off takes all others for dead, and all logs for lost. So the leader must agree.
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

  /** One log that cannot be filled must not keep every new server unready. */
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
