// A group's statistics, for DESCRIBE_GROUPS, INSPECT_GROUPS, the status page and the metrics.
import { BacklogAge } from '../../node/time/steady-ages.ts';
import type { Row } from '../../replica/modules/groups/group-rows.ts';
import { ORIGINS } from '../../replica/modules/forwards/origins.ts';
import type { StoredRecord } from '../../replica/records/chunk.ts';
import { READ_ONE_SIZE } from '../../replica/records/log-records.ts';
import { ProtocolError } from '../../wire/errors.ts';
import type { OpenRecordInfo } from '../../wire/groups/groups.ts';
import { Blocked, GROUP_BY_KEY, OPEN_SHOWN_MAX, QUEUE_GROUP, RowState } from '../../wire/groups/groups.ts';
import type { GroupDetails, WorkerInfo } from '../../wire/groups/jobs.ts';
import { WORKERS_SHOWN_MAX } from '../../wire/groups/jobs.ts';
import type { LaneInfo } from '../../wire/groups/lanes.ts';
import { NONE, U32_MAX } from '../../wire/limits.ts';
import { obstacleOf } from './blocked.ts';
import type { Dispatcher } from './dispatcher.ts';
import { LargestLanes } from './lanes/largest-lanes.ts';
import type { Leader } from './leader.ts';

/** The delay before a failed read is retried. It is long because every read that finds damage is logged. */
const READ_AGAIN_MS = 30_000;
/**
 * A message is reported as stuck once it keeps this many finished messages on disk, and has either been received
 * several times or is older than the longest visibility timeout.
 */
const STUCK = { keptMin: 10_000, attemptsMin: 3, ageMsMin: 12 * 3_600_000 };

/** Caches the append time of the most recently looked-up record, to report its age. */
class RecordAge {
  readonly #leader: Leader;
  readonly #dispatcher: Dispatcher;
  readonly #backlog = new BacklogAge();
  #known = { offset: NONE, appendTime: 0 };
  #reading: Promise<void> | null = null;
  #readAtMs = 0;

  constructor(leader: Leader, dispatcher: Dispatcher) {
    this.#leader = leader;
    this.#dispatcher = dispatcher;
  }

  /** The record's age, or 0 if there is no such record. */
  get ms(): number {
    const { appendTime } = this.#known;
    if (appendTime === 0) return 0;
    return Math.max(1, this.#seenMs(), Math.floor(this.#leader.context.clock.appendTimeMs() - appendTime));
  }

  #seenMs(): number {
    const { replica, nowMs } = this.#leader;
    return this.#backlog.atLeastMs(this.#known.offset, replica.overlay.nextOffset, nowMs);
  }

  /**
   * Looks up the record of `given` or of the first unopened job, whichever is older. Returns null if the
   * caller need not wait.
   */
  lookUp(given: Row | undefined): Promise<void> | null {
    const { group, letters } = this.#dispatcher;
    const { records, replica } = this.#leader;
    const unreached = group.nextUnopened(0);
    const row = given !== undefined && given.offset < unreached ? given : undefined;
    const offset = row?.offset ?? (unreached < replica.overlay.nextOffset ? unreached : NONE);
    if (offset === NONE) this.#known = { offset, appendTime: 0 };
    if (offset === this.#known.offset) return null;
    const note = ({ appendTime }: StoredRecord): void => {
      this.#known = { offset, appendTime };
      this.#seenMs();
    };
    const known = row === undefined ? records.peek(offset, READ_ONE_SIZE) : letters.peek(row);
    if (known !== null) {
      note(known);
      return null;
    }
    if (this.#leader.nowMs < this.#readAtMs) return null;
    this.#reading ??= (row === undefined ? records.load(offset, READ_ONE_SIZE) : letters.load(row))
      .then(note, (error: unknown) => {
        if (!(error instanceof ProtocolError)) throw error;
        this.#readAtMs = this.#leader.nowMs + READ_AGAIN_MS;
      })
      .finally(() => {
        this.#reading = null;
      });
    // Do not wait for the dead-letter log: it may be unreachable, which is when operators need the stats.
    return row === undefined || row.letterOffset === NONE ? this.#reading : null;
  }
}

export class GroupStats {
  readonly largestLanes: LargestLanes;
  readonly #leader: Leader;
  readonly #dispatcher: Dispatcher;
  /** The oldest record in the backlog, and the oldest record that has had no attempt. */
  readonly #oldest: RecordAge;
  readonly #oldestUntried: RecordAge;

  constructor(leader: Leader, dispatcher: Dispatcher) {
    this.#leader = leader;
    this.#dispatcher = dispatcher;
    this.largestLanes = new LargestLanes(leader, dispatcher);
    this.#oldest = new RecordAge(leader, dispatcher);
    this.#oldestUntried = new RecordAge(leader, dispatcher);
  }

  /**
   * Looks up the append times of the oldest records. Returns null if the caller need not wait. Never rejects.
   */
  refresh(): Promise<unknown> | null {
    if (!this.#leader.leads) return null;
    const { group } = this.#dispatcher;
    this.#dispatcher.refreshLanes();
    const reads = [
      this.#oldest.lookUp(group.rows().next().value),
      this.#oldestUntried.lookUp(this.#untried()),
    ];
    return reads.every((read) => read === null) ? null : Promise.all(reads);
  }

  /**
   * Returns true if a job needs a worker. Otherwise it restarts the time without a worker, because a job that is
   * retried or becomes due is older than its wait.
   */
  checkDemand(): boolean {
    const { group, schedule, roster } = this.#dispatcher;
    const notReady = schedule.slots.delays.size + group.counts[RowState.DYING]!;
    const hasDemand =
      !group.config.controls.paused && group.backlog(this.#leader.replica.overlay.nextOffset) > notReady;
    if (!hasDemand) roster.attendedMs = this.#leader.nowMs;
    return hasDemand;
  }

  /** Returns the stats without reading any record. */
  info(): GroupDetails {
    const { group, schedule, roster, waitingClaims } = this.#dispatcher;
    const { replica, nowMs } = this.#leader;
    const { byKey, ...settings } = group.settings;
    const { controls } = group.config;
    schedule.noticeTrims();
    const held = group.counts[RowState.HELD]!;
    const dying = group.counts[RowState.DYING]!;
    const delayed = schedule.slots.delays.size;
    const backlog = group.backlog(replica.overlay.nextOffset);
    const oldestAgeMs = backlog > 0 ? this.#oldest.ms : 0;
    const workerCount = this.#dispatcher.workerIds().size;
    const isUnattended = this.checkDemand() && workerCount === 0 && !this.#isDeadLetterQueue;
    const [blocked, blockedReason] = obstacleOf(this.#leader, this.#dispatcher) ?? [
      Blocked.NO,
      this.#stuckMessage(),
    ];
    return {
      group: group.name,
      flags: byKey ? GROUP_BY_KEY : 0,
      ...settings,
      ...controls,
      resultsMs: group.resultsMs,
      ...group.fairness,
      laneCount: group.tracksKeys ? schedule.slots.keyCount : 0,
      readAheadPause: this.#dispatcher.readAheadPause,
      lowestOffset: group.lowestOffset,
      nextOffset: group.next,
      backlog,
      waiting: group.size - held - delayed - dying,
      held,
      delayed,
      dying,
      waitingClaims,
      oldestAgeMs,
      ...group.totals,
      deadWaiting: group.letters.waiting,
      waitMs: backlog > 0 ? this.#oldestUntried.ms : 0,
      unattendedMs: isUnattended
        ? Math.max(1, Math.min(Math.floor(nowMs - roster.attendedMs), oldestAgeMs))
        : 0,
      workerCount,
      blocked,
      blockedReason,
      open: [],
      workers: [],
      labels: {},
    };
  }

  /**
   * Adds the fields that are shown only for a single group. Error texts and keys are optional because they
   * quote records.
   */
  details(withErrors: boolean, largest: LaneInfo[]): GroupDetails {
    const { labels } = this.#dispatcher.group.config;
    const lanes = withErrors ? largest : [];
    return { ...this.info(), open: this.#open(withErrors), workers: this.#workers(), labels, lanes };
  }

  /** A dead-letter queue normally has no worker, because a worker would consume the evidence. */
  get #isDeadLetterQueue(): boolean {
    const { modules } = this.#leader.replica.overlay;
    const hasSources = modules.has(ORIGINS) && modules.of(ORIGINS).sources.size > 0;
    return hasSources && this.#dispatcher.group.name === QUEUE_GROUP;
  }

  /** Describes the oldest message of a queue if it prevents drop-read from deleting many others, or returns ''. */
  #stuckMessage(): string {
    const { group } = this.#dispatcher;
    const { name, overlay } = this.#leader.replica;
    if (group.name !== QUEUE_GROUP || !overlay.stream.rules.dropRead || this.#isDeadLetterQueue) return '';
    const row = group.get(group.lowestOffset);
    const kept = group.next - group.lowestOffset - group.size - group.skipped.size;
    if (row === undefined || kept < STUCK.keptMin) return '';
    if (row.attempts < STUCK.attemptsMin && this.#oldest.ms < STUCK.ageMsMin) return '';
    const problem = `the message at offset ${row.offset}, with a receive count of ${row.attempts}, keeps ${kept} deleted messages on disk`;
    return `${problem}: set a redrive policy, or run "sidelog job cancel ${name} ${group.name} ${row.offset}"`;
  }

  #untried(): Row | undefined {
    const { group } = this.#dispatcher;
    if (group.counts[RowState.WAITING] === 0) return undefined;
    for (const row of group.rows()) if (row.claim === 0 && row.letterOffset === NONE) return row;
    return undefined;
  }

  #open(withErrors: boolean): OpenRecordInfo[] {
    const { group, schedule } = this.#dispatcher;
    return group.lowestRows(OPEN_SHOWN_MAX).map((row) => {
      const { state, leftMs, blocks } = schedule.statusOf(row, this.#leader.nowMs);
      const { offset, attempts } = row;
      return { offset, state, attempts, leftMs, blocks, error: withErrors ? row.error : '' };
    });
  }

  #workers(): WorkerInfo[] {
    const { roster, schedule } = this.#dispatcher;
    const claims = this.#dispatcher.claimsByWorker();
    const workers = [...this.#dispatcher.workerIds()].map((id) => {
      const seen = roster.get(id);
      const waitingClaims = claims.get(id) ?? 0;
      const isSilent = seen !== undefined && waitingClaims === 0;
      return {
        name: seen?.worker.name ?? '',
        identity: seen?.worker.identity ?? '',
        held: schedule.slots.holdings.countOf(id),
        waitingClaims,
        silentMs: isSilent ? Math.min(Math.floor(this.#leader.nowMs - seen.seenMs), U32_MAX) : 0,
      };
    });
    return workers.sort((a, b) => b.held - a.held || (a.name < b.name ? -1 : 1)).slice(0, WORKERS_SHOWN_MAX);
  }
}
