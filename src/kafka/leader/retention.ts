// Expires the offsets of unused groups in the logs that this node leads. By default it does so only to make room,
// because the records outlive the offsets, and a group without its offset skips or repeats them.
//
// The age of a commit does not show whether a group is in use, because clients do not commit in an idle topic. A leader
// therefore marks a position when the coordinator reports that no member subscribes to its topic. A commit or a
// member's OffsetFetch clears the mark on any leader, with or without the setting.
//
// Invariant: a position is deleted only if its mark is older than the retention, the same check has found no
// subscriber, and the position has not changed since before that request to the coordinator.
import type { LeaderService } from '../../node/leader-work.ts';
import type { LogSlot } from '../../node/logs/opener.ts';
import { CLOCK_SET_MS } from '../../node/time/clock.ts';
import { type CommitDetails, LOG_METADATA_SIZE_MAX } from '../../replica/commit-details.ts';
import type { LogReplica } from '../../replica/replica.ts';
import type { NodeService } from '../../serve/service.ts';
import { ignoreError, ProtocolError } from '../../wire/errors.ts';
import { KAFKA_GROUPS_LOG } from '../../wire/hidden-logs.ts';
import { NONE } from '../../wire/limits.ts';
import { CALLS, decodeMessage } from '../coordinator/messages.ts';
import { NO_BYTES } from '../../kafka-wire/schema.ts';
import { partitionOf } from '../topics/partitions.ts';
import { setUnusedSince } from './details.ts';
import { CallOutcome, KAFKA_COORDINATE } from './operations.ts';

const RETENTION_MS_DEFAULT = 7 * 24 * 3_600_000;
/**
 * By default, offsets expire only while a log's positions or their metadata exceed this share of their limit. It is
 * below the share at which status warns.
 */
const NEARLY_FULL = 0.75;
/** A log that is nearly full and has gained positions is checked this often, so that it does not fill up in between. */
const CROWDED_INTERVAL_MS = 10_000;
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
  /** The time of the last check, and the lowest number of positions since then. */
  checkedMs: number;
  sizeMin: number;
}

/** One check of one log. */
interface LogCheck {
  readonly replica: LogReplica;
  readonly topic: string;
  readonly mayDelete: boolean;
  readonly unused: UnusedOffset[];
}

/** An offset whose group has been unused for the retention. */
interface UnusedOffset {
  readonly group: string;
  readonly details: CommitDetails;
}

export class OffsetRetention implements LeaderService {
  readonly #service: NodeService;
  readonly #retentionMs: number;
  readonly #onlyMakesRoom: boolean;
  readonly #intervalMs: number;
  /** The logs that have offsets which can expire. */
  readonly #schedules = new WeakMap<LogSlot, Schedule>();
  readonly #queued: LogCheck[] = [];
  #isChecking = false;

  /** `retentionMs` is null for the default. */
  constructor(service: NodeService, retentionMs: number | null) {
    this.#service = service;
    this.#retentionMs = retentionMs ?? RETENTION_MS_DEFAULT;
    this.#onlyMakesRoom = retentionMs === null;
    this.#intervalMs = Math.min(INTERVAL_MS_MAX, this.#retentionMs / CHECKS_PER_RETENTION);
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
      checkedMs: clockMs,
      sizeMin: positions.size,
    };
    schedule.openMs = clockMs;
    this.#schedules.set(slot, schedule);
    schedule.sizeMin = Math.min(schedule.sizeMin, positions.size);
    // A check asks about every group, so it waits until a tenth of the remaining room is used.
    const hasGrown =
      positions.size - schedule.sizeMin >= Math.max(1, (positions.limit - positions.size) / 10);
    const isCrowded =
      hasGrown && isNearlyFull(replica) && clockMs >= schedule.checkedMs + CROWDED_INTERVAL_MS;
    if ((clockMs < schedule.dueMs && !isCrowded) || this.#isChecking || replica.condition.writes !== 0)
      return;
    schedule.checkedMs = clockMs;
    schedule.sizeMin = positions.size;
    // All logs are due at the same time, so that they share the requests about their groups.
    schedule.dueMs = (Math.floor(clockMs / this.#intervalMs) + 1) * this.#intervalMs;
    const topic = partitionOf(parts.directory, slot.name)?.topic;
    if (topic === undefined) return;
    const mayDelete = clockMs >= schedule.graceEndMs || positions.size >= positions.limit;
    if (this.#queued.length === 0) parts.context.defer(() => void this.#checkQueued());
    this.#queued.push({ replica, topic, mayDelete, unused: [] });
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
    for (const check of checks) this.#expire(check);
    this.#isChecking = false;
  }

  async #checkGroup(group: string, checks: readonly LogCheck[]): Promise<void> {
    const leading = checks.filter(({ replica }) => replica.condition.writes === 0);
    if (leading.length === 0) return;
    const before = leading.map(({ replica }) => replica.state.positions.get(group)?.details);
    const topics = await this.#subscribedTopics(group);
    if (topics === null) return;
    for (const [i, check] of leading.entries()) {
      const details = before[i];
      if (details === undefined || !mayMaintain(check.replica, { group, details })) continue;
      if (topics.has(check.topic)) setUnusedSince(check.replica, group, NONE);
      else this.#noteUnused(check, { group, details });
    }
  }

  #noteUnused(check: LogCheck, offset: UnusedOffset): void {
    const { unusedSinceMs } = offset.details;
    const { clock } = this.#service.parts.context;
    if (unusedSinceMs === NONE) {
      // A mark from a clock that is about to be corrected could seem old afterwards.
      const isSettled = clock.unconfirmedJumpMs() === 0 && clock.nowMs() >= CLOCK_SET_MS;
      if (isSettled) setUnusedSince(check.replica, offset.group, clock.stampMs());
    } else if (check.mayDelete && clock.ageMs(unusedSinceMs) >= this.#retentionMs) {
      check.unused.push(offset);
    }
  }

  #expire({ replica, unused }: LogCheck): void {
    let count = 0;
    for (const offset of unused.sort(leastNeededFirst)) {
      if (!mayMaintain(replica, offset)) continue;
      if (this.#onlyMakesRoom && !isNearlyFull(replica, offset.details.metadata !== '')) continue;
      if (replica.writes.maintainPosition(offset.group, NONE)) count++;
    }
    if (count > 0) replica.context.logEvent('info', 'kafka offsets expired', { log: replica.name, count });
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

/** Whether the leader may still change an offset that had these details before the coordinator was asked. */
function mayMaintain({ condition, overlay }: LogReplica, { group, details }: UnusedOffset): boolean {
  return (
    condition.writes === 0 && !overlay.stream.rules.dropRead && overlay.positions.detailsOf(group) === details
  );
}

function isNearlyFull({ overlay: { positions }, state }: LogReplica, countsMetadata = true): boolean {
  if (positions.size > NEARLY_FULL * state.positions.limit) return true;
  return countsMetadata && positions.metadataBytes > NEARLY_FULL * LOG_METADATA_SIZE_MAX;
}

/** Groups that ran once come first, and among equals the one that has been unused for longest. */
function leastNeededFirst({ details: a }: UnusedOffset, { details: b }: UnusedOffset): number {
  return Number(a.isResumed === true) - Number(b.isResumed === true) || a.unusedSinceMs - b.unusedSinceMs;
}
