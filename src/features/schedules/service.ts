// The scheduled records feature on one node. Starts a task for each schedule log that the node leads, tracks
// the closed ones, and provides stats for status pages. See docs/internals/schedules.md for the design.
import type { LeaderService } from '../../node/leader-work.ts';
import type { Node } from '../../node/node.ts';
import type { LogSlot } from '../../node/logs/opener.ts';
import { SCHEDULE } from '../../replica/modules/schedules/schedule.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { Errand } from '../../serve/client.ts';
import { SERVER_IDENTITY } from '../../serve/permissions/policy.ts';
import type { NodeService } from '../../serve/service.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import type { Operation } from '../../wire/operation.ts';
import { isScheduleLog, seriesPrefix, targetOf } from '../../wire/schedules/schedule-log.ts';
import type { ScheduleStats } from '../../wire/schedules/schedules.ts';
import { erasureRetainMs } from './erasure-target.ts';
import { scheduleHandlers } from './handlers.ts';
import type { LeaderPorts, ScheduleLeader } from './leader.ts';
import { ScheduleLogs } from './life.ts';
import { ENTER_SCHEDULED, ENTER_SCHEDULED_IDS } from './operations.ts';
import type { IdleSummary } from './idle-summary.ts';
import { DUE_SOON_MS, statsOf, targetUidOf } from './idle-summary.ts';
import { requireWritable } from '../../replica/admission.ts';

export interface LogScheduleStats extends ScheduleStats {
  /** The name of the target log. */
  readonly log: string;
}

export class ScheduleService implements LeaderService<ScheduleLeader> {
  readonly service: NodeService;
  readonly logs: ScheduleLogs;
  /** Set if timers are available. Otherwise a record is released at the first tick after its due time. */
  alarm: LeaderPorts['alarm'] = null;
  readonly #node: Node;
  /** Loaded when this node first leads a schedule log. */
  #Leader: typeof ScheduleLeader | null = null;
  /** Summaries of the schedule logs that may be closed as idle, and that no other node has led since. */
  readonly #rests = new WeakMap<LogSlot, IdleSummary>();

  constructor(service: NodeService, node: Node) {
    this.service = service;
    this.logs = new ScheduleLogs(node);
    this.#node = node;
    node.leaderWork.add(this);
    service.addHandlers(scheduleHandlers(this));
  }

  start(replica: LogReplica, slot: LogSlot): ScheduleLeader | null {
    if (!isScheduleLog(slot.name)) return null;
    if (this.#Leader === null) {
      void this.#loadLeader();
      return null;
    }
    const ports: LeaderPorts = {
      service: this.service,
      alarm: this.alarm,
      enter: ({ runs, ...request }) =>
        runs === undefined
          ? this.ask(ENTER_SCHEDULED, request)
          : this.ask(ENTER_SCHEDULED_IDS, { ...request, runs }),
      deleteOrphan: (orphan) => this.logs.deleteOrphan(orphan),
      markForErasure: () => this.#node.replicas.mark(slot, 'feedsCompacted'),
      rests: (rest) => (rest === null ? this.#rests.delete(slot) : this.#rests.set(slot, rest)),
    };
    return new this.#Leader(ports, replica);
  }

  watch(replica: LogReplica, slot: LogSlot): void {
    if (!isScheduleLog(slot.name)) this.logs.watch(replica, slot);
    else if (!replica.group.core.isAlone) this.#rests.delete(slot);
  }

  needsOpen(slot: LogSlot): boolean {
    if (!isScheduleLog(slot.name)) return this.logs.mustLookAt(slot);
    const rest = this.#rests.get(slot);
    if (rest === undefined || rest.targetUid !== targetUidOf(this.service, slot.name)) return true;
    if (!slot.descriptor.feedsCompacted && erasureRetainMs(this.service, slot) > 0) return true;
    return rest.nextDue - (this.#node.context.dueClock.nowMs() ?? 0) < DUE_SOON_MS;
  }

  /** Returns the task of a schedule log. Rejects with ProtocolError unless this node leads the log. */
  async leaderOf(replica: LogReplica): Promise<ScheduleLeader> {
    if (this.#Leader === null) await this.#loadLeader();
    requireWritable(replica);
    const slot = this.#node.replicas.get(replica.descriptor.uid);
    const leader = slot?.replica === replica ? this.#node.leaderWork.taskOf(this, slot) : null;
    if (leader === null) throw new ProtocolError(ErrorCode.NO_LEADER);
    return leader;
  }

  /** Sends a request as the server itself to the leader of the log named in the request. */
  async ask<Fields, Response>(
    operation: Operation<Fields, Response>,
    fields: NoInfer<Fields>,
  ): Promise<Response> {
    const errand = new Errand(this.service, SERVER_IDENTITY);
    try {
      return await errand.invoke(operation, fields);
    } finally {
      errand.end();
    }
  }

  /** Returns stats for the schedule logs that this node leads, sorted by target name. Never waits. */
  stats(): LogScheduleStats[] {
    // Deduplicate by name: a deleted log's schedule log can still exist alongside that of its successor.
    const all = new Map<string, LogScheduleStats>();
    for (const slot of this.#node.replicas.slots()) {
      const stats = isScheduleLog(slot.name) ? this.#statsOf(slot) : null;
      if (stats !== null) all.set(targetOf(slot.name), { log: targetOf(slot.name), ...stats });
    }
    return [...all.values()].sort((a, b) => (a.log < b.log ? -1 : 1));
  }

  /** Returns the name of the target's schedule log if this node leads it, and has not erased its records in time. */
  lateScheduleLogOf({ descriptor: { name }, state: { modules } }: LogReplica): string | null {
    if (!modules.has(SCHEDULE)) return null;
    const slot = this.#node.directory.find(seriesPrefix(modules.of(SCHEDULE).series) + name)?.here;
    return slot != null && this.#node.leaderWork.taskOf(this, slot)?.isErasureLate ? slot.name : null;
  }

  async #loadLeader(): Promise<void> {
    this.#Leader = (await import('./leader.ts')).ScheduleLeader;
    this.#node.leaderWork.sweepSoon();
  }

  #statsOf(slot: LogSlot): ScheduleStats | null {
    const rest = this.#rests.get(slot);
    if (slot.replica === null) return rest === undefined ? null : statsOf(this.service, rest);
    return this.#node.leaderWork.taskOf(this, slot)?.stats ?? null;
  }
}
