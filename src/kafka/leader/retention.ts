// Expires the offsets of unused groups in the logs that this node leads. It is loaded only with
// `--kafka-offsets-retention`.
//
// The age of a commit does not show whether a group is in use, because clients do not commit in an idle topic. A leader
// therefore marks a position when the coordinator reports that no member subscribes to its topic. A commit or a
// member's OffsetFetch clears the mark on any leader, with or without the setting.
//
// Invariant: a position is deleted only if its mark is older than the retention, the coordinator has just reported no
// subscriber, and the position has not changed since before that request.
import type { LeaderService } from '../../node/leader-work.ts';
import type { LogSlot } from '../../node/logs/opener.ts';
import { CLOCK_SET_MS } from '../../node/time/clock.ts';
import type { LogReplica } from '../../replica/replica.ts';
import type { NodeService } from '../../serve/service.ts';
import { ignoreError, ProtocolError } from '../../wire/errors.ts';
import { KAFKA_GROUPS_LOG } from '../../wire/hidden-logs.ts';
import { NONE } from '../../wire/limits.ts';
import { CALLS, decodeMessage } from '../coordinator/messages.ts';
import { NO_BYTES } from '../protocol/schema.ts';
import { partitionOf } from '../topics/partitions.ts';
import { setUnusedSince } from './details.ts';
import { CallOutcome, KAFKA_COORDINATE } from './operations.ts';

const CHECKS_PER_RETENTION = 8;
const INTERVAL_MS_MAX = 3_600_000;
/** The number of groups about which the coordinator is asked at a time. */
const CONCURRENCY = 128;

interface Schedule {
  /** After a restart or a restore, the consumers have until this time to return. */
  readonly graceEndMs: number;
  dueMs: number;
  /** When the log was last seen open. */
  openMs: number;
}

/** One check of one log. */
interface LogCheck {
  readonly replica: LogReplica;
  readonly topic: string;
  readonly mayDelete: boolean;
  expiredCount: number;
}

export class OffsetRetention implements LeaderService {
  readonly #service: NodeService;
  readonly #retentionMs: number;
  readonly #intervalMs: number;
  /** The logs that have offsets which can expire. */
  readonly #schedules = new WeakMap<LogSlot, Schedule>();
  readonly #queued: LogCheck[] = [];
  #isChecking = false;

  constructor(service: NodeService, retentionMs: number) {
    this.#service = service;
    this.#retentionMs = retentionMs;
    this.#intervalMs = Math.min(INTERVAL_MS_MAX, retentionMs / CHECKS_PER_RETENTION);
  }

  start(): null {
    return null;
  }

  needsOpen(slot: LogSlot): boolean {
    return this.#service.clockMs >= (this.#schedules.get(slot)?.openMs ?? Infinity) + this.#intervalMs;
  }

  watch(replica: LogReplica, slot: LogSlot): void {
    const { positions, stream } = replica.state;
    // In a drop-read log, deleting a position would delete the records that its group has not read.
    if (positions.detailsCount === 0 || stream.rules.dropRead) {
      this.#schedules.delete(slot);
      return;
    }
    const { clockMs, parts } = this.#service;
    const { ages, clock } = parts.context;
    ages.noteWork(slot.uid, clock.passedMsMax());
    const schedule = this.#schedules.get(slot) ?? {
      graceEndMs: clockMs + this.#intervalMs,
      dueMs: clockMs,
      openMs: clockMs,
    };
    schedule.openMs = clockMs;
    this.#schedules.set(slot, schedule);
    if (clockMs < schedule.dueMs || this.#isChecking || replica.condition.writes !== 0) return;
    // All logs are due at the same time, so that they share the requests about their groups.
    schedule.dueMs = (Math.floor(clockMs / this.#intervalMs) + 1) * this.#intervalMs;
    const topic = partitionOf(parts.directory, slot.name)?.topic;
    if (topic === undefined) return;
    const mayDelete = clockMs >= schedule.graceEndMs || positions.size >= positions.limit;
    if (this.#queued.length === 0) parts.context.defer(() => void this.#checkQueued());
    this.#queued.push({ replica, topic, mayDelete, expiredCount: 0 });
  }

  async #checkQueued(): Promise<void> {
    const { context } = this.#service.parts;
    const checks = this.#queued.splice(0);
    this.#isChecking = true;
    const checksByGroup = new Map<string, LogCheck[]>();
    for (const check of checks) {
      for (const { name, details } of check.replica.state.positions.values()) {
        if (details === undefined) continue;
        if (!checksByGroup.has(name)) checksByGroup.set(name, []);
        checksByGroup.get(name)!.push(check);
      }
      await context.yieldTurn();
    }
    const groups = [...checksByGroup];
    while (groups.length > 0) {
      await Promise.all(groups.splice(-CONCURRENCY).map(([group, logs]) => this.#checkGroup(group, logs)));
      await context.yieldTurn();
    }
    for (const { replica, expiredCount: count } of checks)
      if (count > 0) context.logEvent('info', 'kafka offsets expired', { log: replica.name, count });
    this.#isChecking = false;
  }

  async #checkGroup(group: string, checks: readonly LogCheck[]): Promise<void> {
    const leading = checks.filter(({ replica }) => replica.condition.writes === 0);
    if (leading.length === 0) return;
    const before = leading.map(({ replica }) => replica.state.positions.get(group)?.details);
    const topics = await this.#subscribedTopics(group);
    if (topics === null) return;
    for (const [i, check] of leading.entries()) {
      const { condition, overlay } = check.replica;
      const details = before[i];
      if (details === undefined || overlay.positions.detailsOf(group) !== details) continue;
      if (condition.writes !== 0 || overlay.stream.rules.dropRead) continue;
      if (topics.has(check.topic)) setUnusedSince(check.replica, group, NONE);
      else this.#markOrDelete(check, group, details.unusedSinceMs);
    }
  }

  #markOrDelete(check: LogCheck, group: string, unusedSinceMs: number): void {
    const { replica } = check;
    const { clock } = this.#service.parts.context;
    if (unusedSinceMs === NONE) {
      // A mark from a clock that is about to be corrected could seem old afterwards.
      const isSettled = clock.unconfirmedJumpMs() === 0 && clock.nowMs() >= CLOCK_SET_MS;
      if (isSettled) setUnusedSince(replica, group, clock.stampMs());
    } else if (check.mayDelete && clock.ageMs(unusedSinceMs) >= this.#retentionMs) {
      if (replica.writes.maintainPosition(group, NONE)) check.expiredCount++;
    }
  }

  /** Resolves with null if the coordinator is unavailable. */
  async #subscribedTopics(group: string): Promise<ReadonlySet<string> | null> {
    const request = { log: KAFKA_GROUPS_LOG, group, identity: '', call: 'fence', body: NO_BYTES };
    const call = this.#service.asServer((logs) => logs.invoke(KAFKA_COORDINATE, request));
    const response = await call.catch(ignoreError(ProtocolError, null));
    if (response?.outcome !== CallOutcome.DONE) return null;
    return new Set(decodeMessage(CALLS.fence.response, response.body).topics);
  }
}
