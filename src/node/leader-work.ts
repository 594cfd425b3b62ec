// Runs all background work that belongs on a log's leader: expiry, forwards and group leases. A service
// decides which logs need it. This file starts the service's task for each such log that this node leads,
// ticks it, and stops it.
//
// Invariant: a task belongs to one term of one open replica. Its in-memory state is discarded when that term
// ends.
import type { LogReplica } from '../replica/replica.ts';
import type { LogOpener, LogSlot } from './logs/opener.ts';

export interface LeaderTask {
  /**
   * True while one tick per second is enough. A task that omits this property keeps the node from ever
   * becoming idle.
   */
  readonly isIdle?: boolean;
  /** Called about every 50 ms. Writes may be paused meanwhile: see `replica.condition.writes`. */
  tick(nowMs: number): void;
  /** Called once, when leadership ends, the log is closed or the node shuts down. */
  stop(): void;
}

export interface LeaderService<Task extends LeaderTask = LeaderTask> {
  /**
   * Called for a log that accepts writes on this node. Returns null if the log needs no task now; it is then
   * called again within a second. A task that needs the log to stay open must pin it.
   */
  start(replica: LogReplica, slot: LogSlot): Task | null;
  /** Whether a closed log must be opened for this service. */
  needsOpen?(slot: LogSlot): boolean;
  /** Called about once a second for every open log, including logs for which this node is a follower. */
  watch?(replica: LogReplica, slot: LogSlot): void;
}

interface Running {
  readonly task: LeaderTask;
  readonly slot: LogSlot;
  readonly term: number;
}

const SWEEP_EVERY_MS = 1_000;
/** The maximum number of closed logs that one sweep opens. */
const OPENS_MAX = 8;

export class LeaderWork {
  readonly #slots: () => readonly LogSlot[];
  readonly #opener: LogOpener;
  readonly #running = new Map<LeaderService, Map<LogReplica, Running>>();
  #sweptMs = -Infinity;
  #isStopped = false;

  constructor(slots: () => readonly LogSlot[], opener: LogOpener) {
    this.#slots = slots;
    this.#opener = opener;
  }

  add(service: LeaderService): void {
    this.#running.set(service, new Map());
    this.sweepSoon();
  }

  /**
   * Returns the service's task for this log, starting it if necessary. Returns null if this node does not
   * lead the log.
   */
  taskOf<Task extends LeaderTask>(service: LeaderService<Task>, slot: LogSlot): Task | null {
    const { replica } = slot;
    const tasks = this.#running.get(service);
    if (replica === null || tasks === undefined || this.#isStopped) return null;
    const running = tasks.get(replica);
    if (running !== undefined && isCurrent(replica, running)) return running.task as Task;
    tasks.delete(replica);
    running?.task.stop();
    const task = replica.condition.writes === 0 ? service.start(replica, slot) : null;
    if (task !== null) tasks.set(replica, { task, slot, term: replica.group.term });
    return task;
  }

  /** Makes the next tick check all logs. Call it when a log has a new leader or starts to need a service. */
  sweepSoon(): void {
    this.#sweptMs = -Infinity;
  }

  get isBusy(): boolean {
    if (this.#sweptMs === -Infinity) return true;
    for (const tasks of this.#running.values()) {
      for (const { task } of tasks.values()) if (task.isIdle !== true) return true;
    }
    return false;
  }

  tick(nowMs: number): void {
    if (nowMs - this.#sweptMs >= SWEEP_EVERY_MS) {
      this.#sweptMs = nowMs;
      this.#sweep();
    }
    for (const tasks of this.#running.values()) {
      for (const [replica, running] of tasks) {
        if (isCurrent(replica, running)) {
          running.task.tick(nowMs);
        } else {
          tasks.delete(replica);
          running.task.stop();
        }
      }
    }
  }

  stop(): void {
    this.#isStopped = true;
    for (const tasks of this.#running.values()) {
      for (const { task } of tasks.values()) task.stop();
      tasks.clear();
    }
  }

  #sweep(): void {
    const services = [...this.#running.keys()];
    let opens = 0;
    for (const slot of this.#slots()) {
      const { replica } = slot;
      if (replica !== null) {
        for (const service of services) {
          service.watch?.(replica, slot);
          this.taskOf(service, slot);
        }
      } else if (
        opens < OPENS_MAX &&
        canOpen(slot) &&
        services.some((service) => service.needsOpen?.(slot))
      ) {
        opens++;
        void this.#opener.open(slot);
      }
    }
  }
}

function isCurrent(replica: LogReplica, { slot, term }: Running): boolean {
  return slot.replica === replica && replica.group.office === 'leading' && replica.group.term === term;
}

/**
 * Whether a sweep may open this log. A follower that was closed while asleep is skipped, because another node
 * leads its log.
 */
function canOpen({ sleep, changing, failure }: LogSlot): boolean {
  return sleep === null && changing === null && failure === '';
}
