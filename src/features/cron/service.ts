// The cron feature on one node. It registers the ops, starts a task for each log with crons that the node
// leads, and opens closed logs before their next run. See docs/internals/schedules.md.
import { DiskError, isShortage } from '../../index/disk.ts';
import type { LeaderService } from '../../node/leader-work.ts';
import type { Node } from '../../node/node.ts';
import type { LogSlot } from '../../node/logs/opener.ts';
import { CRONS, CronTable } from '../../replica/modules/schedules/crons.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { LogRequest } from '../../serve/request.ts';
import type { Handlers, NodeService } from '../../serve/service.ts';
import { ErrorCode, ignoreError, ProtocolError } from '../../wire/errors.ts';
import type { LogFields, LogOperation } from '../../wire/operation.ts';
import { DELETE_CRON, LIST_CRONS, RUN_CRON, SET_CRON } from '../../wire/operations/cron.ts';
import { Op } from '../../wire/ops.ts';
import type { Engine } from './engine.ts';
import type { CronLeader } from './leader.ts';
import type { CronCall } from './requests.ts';
import {
  type Alarm,
  atTime,
  CLOCK_ERROR_MS,
  CLOCK_NOT_SET,
  type CronStats,
  OPEN_BEFORE_MS,
  statsOf,
} from './stats.ts';

export interface LogCronStats {
  readonly log: string;
  readonly crons: readonly CronStats[];
}

/** What the node remembers of a log while it is closed. */
interface Summary {
  readonly crons: readonly CronStats[];
  /** Infinity if the log has no crons. */
  readonly nextDue: number;
  /** The latest `plannedAt` of the crons, which reveals that the clock has been corrected since. */
  readonly plannedAt: number;
}

type Work<Fields, Response> = (call: CronCall, fields: Fields) => Promise<Response>;

export class CronService implements LeaderService<CronLeader> {
  /** Set if timers are available. */
  alarm: Alarm | null = null;
  readonly #node: Node;
  #engine: Engine | null = null;
  /**
   * The committed crons of each open log, and a summary once the log is closed. A marked log without an entry
   * must be opened, because its next run is unknown.
   */
  readonly #known = new WeakMap<LogSlot, CronTable | Summary>();

  constructor(service: NodeService, node: Node) {
    this.#node = node;
    node.leaderWork.add(this);
    node.context.createDescribedCron = async (replica, name) =>
      (await this.#load()).createDescribed(this.#callOn(replica, service.deadline()), name);
    service.addHandlers({
      ...this.#handler(SET_CRON, (engine) => engine.set),
      ...this.#handler(DELETE_CRON, (engine) => engine.remove),
      ...this.#handler(RUN_CRON, (engine) => engine.run),
      ...this.#handler(LIST_CRONS, (engine) => engine.list),
    });
  }

  start(replica: LogReplica, slot: LogSlot): CronLeader | null {
    if (!replica.overlay.modules.has(CRONS)) return null;
    this.#remember(replica, slot);
    if (this.#engine === null) {
      void this.#load();
      return null;
    }
    const { dueClock } = this.#node.context;
    return new this.#engine.CronLeader({ alarm: this.alarm, nowMs: () => dueClock.nowMs() }, replica);
  }

  watch(replica: LogReplica, slot: LogSlot): void {
    if (slot.descriptor.hasCrons === true) {
      this.#remember(replica, slot);
    } else if (replica.state.modules.has(CRONS) && slot.changing === null) {
      // Mark the log to be opened at startup, even on a follower, which may later become the only replica. If
      // the write fails, the next call retries it.
      this.#mark(slot).catch(ignoreError(ProtocolError));
    }
  }

  needsOpen(slot: LogSlot): boolean {
    if (slot.descriptor.hasCrons !== true) return false;
    const summary = this.#summaryOf(slot);
    if (summary === undefined) return true;
    const nowMs = this.#node.context.dueClock.nowMs();
    if (nowMs === null) return false;
    return summary.nextDue - nowMs < OPEN_BEFORE_MS || summary.plannedAt > nowMs + CLOCK_ERROR_MS;
  }

  /** Returns the crons of the logs that this node leads, sorted by log. Never waits. */
  stats(): LogCronStats[] {
    const all: LogCronStats[] = [];
    for (const slot of this.#node.replicas.slots()) {
      const crons = slot.descriptor.hasCrons === true ? this.#statsOf(slot) : [];
      if (crons.length > 0) all.push({ log: slot.name, crons });
    }
    return all.sort((a, b) => (a.log < b.log ? -1 : 1));
  }

  #statsOf(slot: LogSlot): CronStats[] {
    if (slot.replica === null) {
      const nowMs = this.#node.context.dueClock.nowMs();
      return this.#summaryOf(slot)?.crons.map((stats) => atTime(stats, nowMs)) ?? [];
    }
    const leader = this.#node.leaderWork.taskOf(this, slot);
    if (leader === null) return [];
    return Array.from(slot.replica.state.modules.of(CRONS).rows(), (row) => leader.statsOf(row));
  }

  /**
   * Caches a log's crons for use while the log is closed. This is safe only for a sole replica, because
   * otherwise another leader could change them.
   */
  #remember({ state, group, condition }: LogReplica, slot: LogSlot): void {
    if (group.core.isAlone && condition.writes === 0) this.#known.set(slot, state.modules.of(CRONS));
    else this.#known.delete(slot);
  }

  /** The log must be closed. The summary replaces its table, which frees the memory of the records. */
  #summaryOf(slot: LogSlot): Summary | undefined {
    const known = this.#known.get(slot);
    if (!(known instanceof CronTable)) return known;
    const rows = [...known.rows()];
    const summary = {
      crons: rows.map((row) => statsOf(row, 0)),
      nextDue: Math.min(...rows.map(({ nextDue }) => nextDue)),
      plannedAt: Math.max(0, ...rows.map(({ plannedAt }) => plannedAt)),
    };
    this.#known.set(slot, summary);
    return summary;
  }

  async #load(): Promise<Engine> {
    if (this.#engine !== null) return this.#engine;
    this.#engine = (await import('./engine.ts')).ENGINE;
    this.#node.leaderWork.sweepSoon();
    return this.#engine;
  }

  /** Rejects with ProtocolError. */
  async #mark(slot: LogSlot): Promise<void> {
    try {
      await this.#node.replicas.mark(slot, 'hasCrons');
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      const code = isShortage(error) ? ErrorCode.STORAGE_FULL : ErrorCode.INTERNAL;
      throw new ProtocolError(code, { message: `the cron cannot be stored: ${error.message}` });
    }
  }

  #handler<Fields extends LogFields, Response>(
    operation: LogOperation<Fields, Response>,
    pick: (engine: Engine) => Work<Fields, Response>,
  ): Handlers {
    const { op } = operation;
    const appends = op === Op.SET_CRON || op === Op.RUN_CRON;
    const handle: Handlers[Op] = (service, client, id, payload) => {
      const request = new LogRequest({ service, client, id, payload }, operation);
      const { fields } = request;
      if (appends && request.isAdmin && !service.allow(client, op, id, fields.log, 'produce')) return;
      if (!request.checkVersion()) return;
      request.atReplica(async (replica, deadlineMs) => {
        replica.pin();
        try {
          return await pick(await this.#load())(this.#callOn(replica, deadlineMs), fields);
        } finally {
          replica.unpin();
        }
      });
    };
    return { [op]: handle };
  }

  #callOn(replica: LogReplica, deadlineMs: number): CronCall {
    const { replicas, leaderWork, context } = this.#node;
    const slot = replicas.get(replica.descriptor.uid);
    if (slot?.replica !== replica) throw new ProtocolError(ErrorCode.NO_LEADER);
    return {
      replica,
      deadlineMs,
      leader: () => {
        const leader = leaderWork.taskOf(this, slot);
        // The task is missing during shutdown. The change may still commit, so report an unknown outcome.
        if (leader === null) throw new ProtocolError(ErrorCode.LEADERSHIP_LOST);
        return leader;
      },
      nowMs: () => {
        const nowMs = context.dueClock.nowMs();
        if (nowMs === null) throw new ProtocolError(ErrorCode.BEHIND, { message: CLOCK_NOT_SET });
        return nowMs;
      },
      markLog: () => this.#mark(slot),
    };
  }
}
