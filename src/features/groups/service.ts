// The groups feature on one node. Starts a task for each log that the node leads, tracks which connections
// are workers, and provides stats for status pages. The request handlers are in handlers.ts.
import type { LeaderService } from '../../node/leader-work.ts';
import type { Node } from '../../node/node.ts';
import type { LogSlot } from '../../node/logs/opener.ts';
import { GROUPS } from '../../replica/modules/groups/groups.ts';
import type { LogReplica } from '../../replica/replica.ts';
import type { Client } from '../../serve/client.ts';
import { Errand } from '../../serve/client.ts';
import { SERVER_IDENTITY } from '../../serve/permissions/policy.ts';
import type { NodeService } from '../../serve/service.ts';
import { ErrorCode, ignoreError, ProtocolError } from '../../wire/errors.ts';
import type { GroupDetails } from '../../wire/groups/jobs.ts';
import { WORKER_GONE } from '../../wire/operations/groups.ts';
import { Exchange } from '../../wire/session/exchange.ts';
import { groupHandlers } from './handlers.ts';
import { LaneMemory } from './lanes/lane-memory.ts';
import { Leader } from './leader.ts';
import { LogGroups } from './log-groups.ts';
import { UNKNOWN_WORKER } from './workers.ts';

/** The groups of one log, for status pages and metrics. */
export interface LogGroupStats {
  readonly log: string;
  readonly logUid: Buffer;
  /** The log's next offset, up to which the groups count their backlogs. */
  readonly end: number;
  readonly groups: readonly GroupDetails[];
}

/** A connection to this node that has sent CLAIM or EXTEND. */
interface Worker {
  /** The id is random, so that it is unique across the cluster. */
  readonly id: number;
  readonly logs: Set<string>;
}

export class GroupService implements LeaderService<LogGroups> {
  /** The number of claims from this node's clients that are waiting on other nodes. */
  waitsElsewhere = 0;
  readonly service: NodeService;
  readonly #node: Node;
  readonly #workers = new WeakMap<Client, Worker>();
  /** The tail of each log's `inTurn` queue. */
  readonly #lastInTurn = new WeakMap<LogReplica, Promise<unknown>>();
  /** The groups of each log that has been open since startup. */
  readonly #names = new WeakMap<LogSlot, string[]>();
  /**
   * The last stats of logs that were closed as idle, and when they closed. Only the ages change afterwards.
   */
  readonly #closed = new WeakMap<LogSlot, { groups: GroupDetails[]; atMs: number }>();
  #waitsEndMs = Infinity;
  #laneMemory: LaneMemory | null = null;

  constructor(service: NodeService, node: Node) {
    this.service = service;
    this.#node = node;
    node.leaderWork.add(this);
    service.addHandlers(groupHandlers(this), (client) => this.closed(client));
  }

  /** After `withinMs`, settlements stop waiting for a stalled results log, so that their jobs are still done. */
  beginShutdown(withinMs: number): void {
    this.#waitsEndMs = this.service.clockMs + withinMs;
  }

  get mustEndWaits(): boolean {
    return this.service.clockMs >= this.#waitsEndMs;
  }

  // LeaderService implementation

  start(replica: LogReplica, slot: LogSlot): LogGroups | null {
    if (!replica.overlay.modules.has(GROUPS)) return null;
    const { ages, clock } = this.#node.context;
    ages.noteWork(slot.uid, clock.passedMsMax());
    const before = this.#statsOfClosed(slot);
    this.#laneMemory ??= new LaneMemory(this.#node.context.memoryBudget);
    return new LogGroups(new Leader(this.service, replica, this.#laneMemory), before, (groups) => {
      if (replica.group.core.isAlone) this.#closed.set(slot, { groups, atMs: clock.monotonicMs() });
      else this.#closed.delete(slot);
    });
  }

  watch({ state: { modules } }: LogReplica, slot: LogSlot): void {
    this.#names.set(
      slot,
      modules.has(GROUPS) ? Array.from(modules.of(GROUPS).groups(), ({ name }) => name) : [],
    );
  }

  /** Returns the names of the groups of each log for which this node knows them, also as a follower. */
  names(): Map<string, string[]> {
    const byLog = new Map<string, string[]>();
    for (const slot of this.#node.replicas.slots()) {
      if (slot.replica !== null) this.watch(slot.replica, slot);
      const isKnown = this.#names.has(slot) || (this.#node.cluster === null && !this.needsOpen(slot));
      if (isKnown) byLog.set(slot.name, this.#names.get(slot) ?? []);
    }
    return byLog;
  }

  /**
   * A log is opened once after startup, so that leases run, dead letters are written and stats are available.
   */
  needsOpen(slot: LogSlot): boolean {
    return this.#node.context.ages.mayHaveWork(slot.uid) && !this.#names.has(slot);
  }

  /** Null if the log has never had a group, or this node does not lead it. */
  of(replica: LogReplica): LogGroups | null {
    const slot = this.service.find(replica.name, replica.descriptor.uid)?.here;
    return slot?.replica === replica ? this.#node.leaderWork.taskOf(this, slot) : null;
  }

  /**
   * Serializes the operations that create dead-letter logs for one log, so that each can count the earlier
   * ones.
   */
  inTurn<T>(replica: LogReplica, work: () => Promise<T>): Promise<T> {
    const deadlineMs = this.service.deadline();
    replica.pin();
    const result = (this.#lastInTurn.get(replica) ?? Promise.resolve())
      .then(() => {
        if (this.service.clockMs < deadlineMs) return work();
        const message = `other groups of ${replica.name} are still being created or changed: try again`;
        throw new ProtocolError(ErrorCode.OVERLOADED, { message });
      })
      .finally(() => replica.unpin());
    const ended = result.catch(() => {});
    this.#lastInTurn.set(replica, ended);
    return result;
  }

  /** Returns stats for the groups of the logs that this node leads, sorted by log and name. Never waits. */
  stats(): LogGroupStats[] {
    const stats: LogGroupStats[] = [];
    for (const slot of this.#node.replicas.slots()) {
      const groups = slot.replica === null ? this.#statsOfClosed(slot) : this.#statsOfOpen(slot);
      if (groups.length === 0) continue;
      const end = slot.replica?.overlay.nextOffset ?? slot.figures?.committedEnd ?? 0;
      stats.push({ log: slot.name, logUid: Buffer.from(slot.uid, 'hex'), end, groups });
    }
    return stats.sort((a, b) => (a.log < b.log ? -1 : 1));
  }

  #statsOfOpen(slot: LogSlot): GroupDetails[] {
    const groups = this.#node.leaderWork.taskOf(this, slot)?.all() ?? [];
    return groups.map(({ stats }) => {
      void stats.refresh();
      return stats.info();
    });
  }

  #statsOfClosed(slot: LogSlot): GroupDetails[] {
    const closed = this.#closed.get(slot);
    if (closed === undefined || slot.sleep !== null) return [];
    const passedMs = Math.floor(this.service.clockMs - closed.atMs);
    return closed.groups.map((info) => ({
      ...info,
      oldestAgeMs: info.oldestAgeMs && info.oldestAgeMs + passedMs,
      waitMs: info.waitMs && info.waitMs + passedMs,
      // A closed log has no workers, because a log stays open while a worker holds or waits for a record.
      workerCount: 0,
      unattendedMs: info.backlog > 0 && !info.paused ? Math.max(1, info.unattendedMs + passedMs) : 0,
    }));
  }

  // Workers

  /**
   * Returns the id of the requesting worker. `named` is the id in the request, which is trusted only if the
   * request comes from this node or another node.
   */
  workerOf(client: Client, log: string, named: number | undefined): number {
    const { session } = client;
    if (session.isForwarded || session instanceof Errand) return named ?? UNKNOWN_WORKER;
    if (session instanceof Exchange) return UNKNOWN_WORKER;
    let worker = this.#workers.get(client);
    if (worker === undefined) {
      worker = { id: 1 + this.#node.context.randomBytes(6).readUIntBE(0, 6), logs: new Set() };
      this.#workers.set(client, worker);
    }
    worker.logs.add(log);
    return worker.id;
  }

  /**
   * Called when a connection has ended. If the peer ended it, tells the leaders to shorten the worker's
   * leases. If this node ended it, the worker may be healthy and busy, so its leases run their full time.
   * They also do if a leader misses the notification.
   */
  closed(client: Client): void {
    const worker = this.#workers.get(client);
    if (worker === undefined || client.session.isEndedByPeer !== true) return;
    for (const log of worker.logs) {
      const errand = new Errand(this.service, SERVER_IDENTITY);
      errand
        .invoke(WORKER_GONE, { log, worker: worker.id })
        .catch(ignoreError(ProtocolError))
        .finally(() => errand.end());
    }
  }
}
