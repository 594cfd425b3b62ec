// Inspects individual jobs of a group and applies operator actions to them. Runs on the leader.
import type { Row } from '../../replica/modules/groups/group-rows.ts';
import { Ending } from '../../replica/modules/groups/group-rows.ts';
import { Writer } from '../../wire/bytes.ts';
import { JOB_STATE_NAMES } from '../../wire/groups/described-groups.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { RowState } from '../../wire/groups/groups.ts';
import { JobOutcome } from '../../wire/groups/job-outcomes.ts';
import type { JobInfo, ListJobsResponse } from '../../wire/groups/jobs.ts';
import { JobAction, JobState, jobInfo, OUT_OF_TURN_MAX, outcomeOfState } from '../../wire/groups/jobs.ts';
import { NONE } from '../../wire/limits.ts';
import type { Dispatcher } from './dispatcher.ts';
import type { Leader } from './leader.ts';
import { locateLetter } from './dead-letters/letter-search.ts';
import type { OwnLetter } from './dead-letters/letters.ts';
import { ReadQueue } from './read-queue.ts';
import { hasRedrivePolicy, withRedrive } from './dead-letters/redrive.ts';
import { Results } from './results/results.ts';
import type { Progress } from './search/progress.ts';
import { StatusWaits } from './status-wait.ts';
import { wrongState } from './dead-letters/waiting-letters.ts';

/** The maximum size of the jobs in one response. It fits the smallest frame that a client may request. */
export const PAGE_SIZE_MAX = 60 * 1024;

const BLANK = {
  attempts: 0,
  leftMs: 0,
  blocks: 0,
  worker: '',
  time: 0,
  letterOffset: NONE,
  reason: '',
  error: '',
};

const ONLY: Readonly<Record<JobAction, string>> = {
  [JobAction.RUN]: 'only a delayed job can be run now',
  [JobAction.CANCEL]: 'only a job that is still to be done can be canceled',
  [JobAction.RETRY]: 'only a dead job can be retried',
  [JobAction.DISCARD]: 'only a dead job can be discarded',
};

const CANCEL_LIMIT =
  `${OUT_OF_TURN_MAX} jobs are canceled that the group has not reached, which is the limit: ` +
  'let the workers catch up, or purge the group';

interface StateFilter {
  hasState(state: JobState): boolean;
  /** True to omit the jobs that have no row, which cannot have failed. */
  readonly needsFailure: boolean;
}

/** Methods reject with ProtocolError. After a read-only method, the caller must confirm leadership. */
export class Jobs {
  readonly waits = new StatusWaits();
  readonly results: Results;
  readonly searches: ReadQueue;
  readonly #leader: Leader;
  readonly #dispatcher: Dispatcher;

  constructor(leader: Leader, dispatcher: Dispatcher) {
    this.#leader = leader;
    this.#dispatcher = dispatcher;
    this.results = new Results(leader, dispatcher);
    this.searches = new ReadQueue(leader, dispatcher.group, 'the group has too many searches: try again');
  }

  async list(state: JobState, from: number, limit: number): Promise<ListJobsResponse> {
    const { waitingLetters } = this.#dispatcher;
    const jobs: JobInfo[] = [];
    const page = new Writer();
    const take = (job: JobInfo): boolean => {
      jobInfo.write(page, job);
      const fits = jobs.length < limit && page.length <= PAGE_SIZE_MAX;
      if (fits) jobs.push(job);
      return fits;
    };
    if (state === JobState.DEAD) {
      const next = await waitingLetters.list(from, (letter) => take(deadJob(letter)));
      return { jobs, next };
    }
    const filter = { hasState: (other: JobState) => other === state, needsFailure: false };
    const offsets = this.unfinishedOffsets({ from, end: Infinity }, limit + 1, filter);
    return { jobs, next: offsets.find((offset) => !take(this.byState(offset))) ?? NONE };
  }

  /** Returns, in order, the lowest `count` offsets in a range whose jobs are in one of the filter's states. */
  unfinishedOffsets(
    { from, end }: { from: number; end: number },
    count: number,
    filter: StateFilter,
  ): number[] {
    const { group, schedule } = this.#dispatcher;
    const { nowMs } = this.#leader;
    const offsets: number[] = [];
    schedule.noticeTrims();
    if (!filter.needsFailure) {
      if (this.#leader.leads) this.#dispatcher.refreshLanes();
      const reached = this.#reachedBelow;
      const first = filter.hasState(JobState.WAITING) ? from : Math.max(from, reached);
      const below = filter.hasState(JobState.NOT_REACHED) ? end : Math.min(end, reached);
      for (let at = group.nextUnopened(first); at < below && offsets.length < count;) {
        offsets.push(at);
        at = group.nextUnopened(at + 1);
      }
    }
    for (const row of group.rows()) {
      const isInRange = row.offset >= from && row.offset < end;
      if (isInRange && filter.hasState(schedule.statusOf(row, nowMs).state)) offsets.push(row.offset);
    }
    return offsets.sort((a, b) => a - b).slice(0, count);
  }

  async describe(offset: number, hint: number): Promise<JobInfo> {
    return (await this.status(offset, hint)).job;
  }

  async status(offset: number, hint: number): Promise<{ job: JobInfo; outcome: JobOutcome }> {
    await this.#checkExists(offset);
    const letter = this.#mayHaveLetter(offset) ? await this.#findLetter(offset, hint) : null;
    const job = letter === null ? this.byState(offset) : deadJob(letter);
    return {
      job,
      outcome: job.state === JobState.FINISHED ? this.#outcomeOf(offset) : outcomeOfState(job.state),
    };
  }

  /** Whether the job exists and has no outcome yet. */
  isUnfinished(offset: number): boolean {
    return offset < this.#leader.replica.overlay.nextOffset && !this.#dispatcher.group.isFinished(offset);
  }

  /** The job must be finished. */
  #outcomeOf(offset: number): JobOutcome {
    const { canceledAhead, outcomes } = this.#dispatcher.group;
    if (canceledAhead.has(offset)) return JobOutcome.CANCELED;
    return outcomes?.outcomeOf(offset) ?? JobOutcome.UNKNOWN;
  }

  #mayHaveLetter(offset: number): boolean {
    if (this.isUnfinished(offset)) return false;
    const outcome = this.#outcomeOf(offset);
    return outcome === JobOutcome.DEAD || outcome === JobOutcome.UNKNOWN;
  }

  async #findLetter(offset: number, hint: number): Promise<OwnLetter | null> {
    const located = await this.#locate(offset, hint);
    return located === null ? null : this.#dispatcher.waitingLetters.find(offset, located);
  }

  /** Returns the likely offset of a job's dead letter, NONE if that is unknown, or null if none is waiting. */
  async #locate(offset: number, hint: number): Promise<number | null> {
    const death = this.#dispatcher.group.outcomes?.deathOf(offset) ?? null;
    if (death === null || this.isUnfinished(offset)) return hint;
    return locateLetter(this.#dispatcher, death).catch((error: unknown) => {
      // This lookup only speeds up the caller's search for the dead letter, so fall back to `hint`. If the
      // lookup was canceled because this node lost leadership, that search reports the loss.
      if (error instanceof ProtocolError && !error.retriable) return hint;
      throw error;
    });
  }

  /** Resolves once the change is committed. */
  async change(action: JobAction, offset: number, hint: number): Promise<void> {
    const leader = this.#leader;
    if (offset >= leader.replica.overlay.nextOffset) await this.#checkExists(offset);
    const isOfLetter = concernsDeadLetter(action);
    if (!isOfLetter && this.#changeOpen(action, offset)) {
      const { modules } = leader.replica;
      const deadlineMs = leader.service.deadline();
      await (modules.hasStaged ? modules.committed(deadlineMs) : modules.confirmed(deadlineMs));
      return;
    }
    if (action === JobAction.DISCARD && (await this.#dispatcher.letters.discardTooLarge(offset))) return;
    const { state: before } = this.byState(offset);
    const mayHaveLetter = before === JobState.FINISHED || before === JobState.DYING;
    if (isOfLetter && mayHaveLetter && (await this.#changeDead(action, offset, hint))) return;
    await this.#refuse(action, offset, hint);
  }

  /** Runs or cancels the jobs at the given offsets. Resolves once the changes are committed. */
  changeSelected(action: JobAction, progress: Progress): Promise<void> {
    const { replica, service } = this.#leader;
    for (let offset = progress.current; offset !== null; offset = progress.current) {
      const isAffected =
        action === JobAction.RUN
          ? this.byState(offset).state === JobState.DELAYED
          : this.isUnfinished(offset) && this.#dispatcher.group.get(offset)?.ending !== Ending.CANCELED;
      if (isAffected && !this.#makeRoomToCancel(offset)) progress.blocked = CANCEL_LIMIT;
      else if (isAffected && this.#changeOpen(action, offset)) progress.changed++;
      else progress.skipped++;
    }
    const deadlineMs = service.deadline();
    return progress.changed > 0
      ? replica.modules.committed(deadlineMs)
      : replica.modules.confirmed(deadlineMs);
  }

  async #refuse(action: JobAction, offset: number, hint: number): Promise<void> {
    const { state } = concernsDeadLetter(action) ? this.byState(offset) : await this.describe(offset, hint);
    const words = JOB_STATE_NAMES[state].replace('held', 'running').replace('-', ' ');
    await this.#leader.refuseByState(wrongState(`job ${offset} is ${words}: ${ONLY[action]}`));
  }

  /** Cancels the backlog below `before`, which the group must not have passed. Returns the number of canceled jobs. */
  purge(before = Infinity): number {
    const { group, schedule } = this.#dispatcher;
    const nextOffset = Math.min(before, this.#leader.replica.overlay.nextOffset);
    const isSpared = ({ state, ending }: Row): boolean =>
      state === RowState.DYING || ending === Ending.CANCELED;
    const count = group.backlog(nextOffset) - [...group.rows()].filter(isSpared).length;
    schedule.purge(nextOffset);
    return count;
  }

  /** Resolves with false if the job has no dead letter. */
  async #changeDead(action: JobAction, offset: number, given: number): Promise<boolean> {
    const { waitingLetters } = this.#dispatcher;
    const hint = (await this.#locate(offset, given)) ?? given;
    if (action === JobAction.DISCARD) return waitingLetters.handleOne('discard', offset, hint);
    const isMoved = hasRedrivePolicy(this.#leader, this.#dispatcher)
      ? await withRedrive(this.#leader, this.#dispatcher, (redrive) => redrive.moveJob(offset, hint))
      : null;
    return isMoved ?? waitingLetters.handleOne('retry', offset, hint);
  }

  /** Runs or cancels an open job. Returns false if the job's state does not allow the action. */
  #changeOpen(action: JobAction, offset: number): boolean {
    const { group, schedule } = this.#dispatcher;
    const { state } = this.byState(offset);
    if (state === JobState.FINISHED || state === JobState.DYING) return false;
    if (action === JobAction.RUN) {
      const row = group.get(offset);
      if (row !== undefined) schedule.wake(row);
      return state !== JobState.HELD;
    }
    if (!this.#makeRoomToCancel(offset)) throw wrongState(CANCEL_LIMIT);
    schedule.cancel(offset);
    return true;
  }

  /** Returns false if the job is ahead of the group, and too many such jobs are already canceled. */
  #makeRoomToCancel(offset: number): boolean {
    const { group, schedule } = this.#dispatcher;
    if (group.canceledAhead.size >= OUT_OF_TURN_MAX) schedule.skipCanceled();
    return offset < group.next || group.canceledAhead.size < OUT_OF_TURN_MAX;
  }

  async #checkExists(offset: number): Promise<void> {
    const { name, overlay } = this.#leader.replica;
    const { logStart, nextOffset } = overlay;
    if (offset < nextOffset) return;
    const message = `the log ${name} has no offset ${offset}: its next record gets ${nextOffset}`;
    const range = { logStart, committedEnd: nextOffset };
    await this.#leader.refuseByState(new ProtocolError(ErrorCode.OFFSET_OUT_OF_RANGE, { message, range }));
  }

  /** Describes a job without reading the dead-letter log, so a dead job is reported as finished. */
  byState(offset: number): JobInfo {
    const { group, schedule } = this.#dispatcher;
    schedule.noticeTrims();
    const row = group.get(offset);
    if (row !== undefined) return this.#openJob(row);
    if (group.isFinished(offset)) return { ...BLANK, offset, state: JobState.FINISHED };
    // Clients cannot tell a job that is skipped or in a lane from a waiting job that has a row.
    const state = offset < this.#reachedBelow ? JobState.WAITING : JobState.NOT_REACHED;
    return { ...BLANK, offset, state };
  }

  /** The group has opened, skipped or read ahead all jobs below this offset. */
  get #reachedBelow(): number {
    const { group, schedule } = this.#dispatcher;
    return Math.max(group.next, schedule.slots.lanes?.readTo ?? 0);
  }

  #openJob(row: Row): JobInfo {
    const { schedule, roster } = this.#dispatcher;
    const { offset, attempts, letterOffset, error } = row;
    const { state, leftMs, blocks, worker, heldMs } = schedule.statusOf(row, this.#leader.nowMs);
    const holder = roster.get(worker)?.worker;
    const fromNowMs = state === RowState.DELAYED ? leftMs : heldMs === null ? null : -heldMs;
    const wallMs = this.#leader.context.dueClock.nowMs();
    const time = fromNowMs === null || wallMs === null ? 0 : Math.round(wallMs + fromNowMs);
    const name = holder === undefined ? '' : holder.name || holder.identity;
    return { offset, state, attempts, leftMs, blocks, worker: name, time, letterOffset, reason: '', error };
  }
}

export function concernsDeadLetter(action: JobAction): boolean {
  return action === JobAction.RETRY || action === JobAction.DISCARD;
}

export function deadJob({ offset, attempts, diedAt, letterOffset, reason, error }: OwnLetter): JobInfo {
  return { ...BLANK, offset, state: JobState.DEAD, attempts, time: diedAt, letterOffset, reason, error };
}
