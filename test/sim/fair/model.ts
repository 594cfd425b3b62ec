// The reference model of one group. It knows the exact state of every job, and checks each claim against the
// rules of delivery. It has no rows, pages or lanes, and shares no code with the server.
import { JobOutcome } from '../../../src/wire/groups/job-outcomes.ts';
import { demand } from '../core/failure.ts';

/** Of this many consecutive picks, one may serve a key that does not have the fewest running jobs. */
const PICKS_PER_EXCEPTION = 10;
/** An SQS message lets others go first once it has been received this often. */
const REPEATED_FROM_ATTEMPT = 3;
/** A suspect job needs an idle worker from this attempt on. After this wait for one, it may go out of turn. */
const ISOLATED_FROM_ATTEMPT = 3;
const ISOLATED_WAIT_MS = 55_000;

export interface Settings {
  fair: boolean;
  maxHeldPerKey: number;
}

export class Job {
  readonly offset: number;
  /** Empty if the job has no key. */
  readonly key: string;
  state: 'waiting' | 'running' | 'delayed' | 'finished' = 'waiting';
  outcome: JobOutcome = JobOutcome.NONE;
  /** The outcome of a running job that was canceled or trimmed, unless its attempt succeeds. */
  ending: JobOutcome = JobOutcome.NONE;
  attempts = 0;
  token: Buffer | null = null;
  result = '';
  hasStarted = false;
  /** False if the job had started at a time when the group ignored keys. It may then count toward no key. */
  isCounted = true;
  /** True if a later job started first, while this one had no row. */
  wasSkipped = false;
  /** A group without lanes opens the rows of waiting jobs in order, instead of skipping them. */
  mayHaveRow = false;
  /** True if the job was retried from the dead-letter log, so that trims do not affect it. */
  isRetried = false;
  /** True if the job's last failure was an expired lease. */
  isSuspect = false;

  constructor(offset: number, key: string) {
    this.offset = offset;
    this.key = key;
  }

  finish(outcome: JobOutcome): void {
    this.state = 'finished';
    this.outcome = outcome;
    this.ending = JobOutcome.NONE;
  }

  cancel(): void {
    if (this.state === 'running') this.ending = JobOutcome.CANCELED;
    else this.finish(JobOutcome.CANCELED);
  }

  /** Ends an attempt that did not succeed. */
  stop(state: 'waiting' | 'delayed'): void {
    if (this.ending === JobOutcome.NONE) this.state = state;
    else this.finish(this.ending);
  }

  toString(): string {
    return `job ${this.offset} (key "${this.key}", ${this.state})`;
  }
}

export class GroupModel {
  readonly jobs: Job[] = [];
  readonly firstOffset: number;
  readonly byKey: boolean;
  readonly isQueue: boolean;
  readonly settings: Settings;
  /** The leader has had time to read the jobs below this offset. Only those jobs have a right to go first. */
  knownBelow = 0;
  #picksSinceException = Infinity;
  #lastIsolatedMs = 0;

  constructor(firstOffset: number, kind: { byKey: boolean; isQueue: boolean }, settings: Settings) {
    this.firstOffset = firstOffset;
    this.byKey = kind.byKey;
    this.isQueue = kind.isQueue;
    this.settings = settings;
  }

  get nextOffset(): number {
    return this.firstOffset + this.jobs.length;
  }

  get unfinished(): Job[] {
    return this.jobs.filter(({ state }) => state !== 'finished');
  }

  /** The lowest offset that the group still needs from its log. */
  get lowestOffset(): number {
    return this.unfinished.find(({ isRetried }) => !isRetried)?.offset ?? this.nextOffset;
  }

  get usesKeys(): boolean {
    return this.byKey || this.settings.fair || this.settings.maxHeldPerKey > 0;
  }

  inState(state: Job['state']): Job[] {
    return this.jobs.filter((job) => job.state === state);
  }

  alter(changes: Partial<Settings>): void {
    Object.assign(this.settings, changes);
    if (!this.usesKeys) for (const job of this.jobs) job.isCounted &&= !job.hasStarted;
    this.forgetReadAhead();
  }

  forgetReadAhead(): void {
    this.knownBelow = 0;
    this.#picksSinceException = Infinity;
  }

  retry(job: Job): void {
    job.state = 'waiting';
    job.outcome = JobOutcome.NONE;
    job.attempts = 0;
    job.isRetried = true;
    job.isCounted = this.usesKeys;
  }

  /** The jobs that may certainly start, in offset order. */
  eligible(): Job[] {
    const running = countByKey(this.inState('running'));
    const limit = this.byKey ? 1 : this.settings.maxHeldPerKey || Infinity;
    const seen = new Set<string>();
    return this.unfinished.filter(({ key, state }) => {
      const isBlocked = (this.byKey && seen.has(key)) || (running.get(key) ?? 0) >= limit;
      seen.add(key);
      return state === 'waiting' && (key === '' || !isBlocked);
    });
  }

  /** Checks the jobs of one claim, in the order of the response, and marks them as running. */
  claimed(jobs: readonly Job[], nowMs: number): void {
    const hasLanes = this.settings.fair || this.settings.maxHeldPerKey > 0;
    if (!hasLanes) for (const job of this.unfinished) job.mayHaveRow = true;
    if (jobs.length === 0) {
      const [first] = this.eligible();
      demand(first === undefined, 'idle claim', () => `a claim got nothing, although ${first} may start`);
    }
    for (const job of jobs) {
      demand(job.state === 'waiting', 'done', () => `${job} was delivered`);
      this.#checkKey(job, this.isQueue ? jobs : []);
      const isAlone = !job.isSuspect || this.isQueue || jobs.length === 1;
      demand(isAlone, 'isolation', () => `${job} is suspect, but shares its claim`);
      this.#checkTurn(job, this.#mayBeOverdue(job, nowMs));
      for (const other of this.unfinished)
        other.wasSkipped ||= other.offset < job.offset && !other.hasStarted && !other.mayHaveRow;
      job.state = 'running';
      job.attempts++;
      job.hasStarted = true;
      job.isCounted &&= this.usesKeys;
    }
  }

  /** One FIFO receive may take consecutive jobs of a key. `receive` holds the jobs of that receive. */
  #checkKey(job: Job, receive: readonly Job[]): void {
    if (job.key === '' || !job.isCounted) return;
    const others = this.unfinished.filter((other) => other !== job && other.key === job.key);
    const running = others.filter(({ state, isCounted }) => state === 'running' && isCounted);
    const limit = this.settings.maxHeldPerKey || Infinity;
    demand(
      running.length < limit,
      'key limit',
      () => `${job} starts beside ${running}; the limit is ${limit}`,
    );
    const blocker = others.find((other) => {
      if (!this.byKey) return other.offset < job.offset && !other.hasStarted && !job.hasStarted;
      return other.state === 'running' ? !receive.includes(other) : other.offset < job.offset;
    });
    demand(blocker === undefined, 'key order', () => `${job} overtakes ${blocker}`);
  }

  #mayBeOverdue({ isSuspect, attempts }: Job, nowMs: number): boolean {
    if (!isSuspect || attempts + 1 < ISOLATED_FROM_ATTEMPT) return false;
    const waitedMs = nowMs - this.#lastIsolatedMs;
    this.#lastIsolatedMs = nowMs;
    return waitedMs >= ISOLATED_WAIT_MS;
  }

  #checkTurn(job: Job, mayBeOverdue: boolean): void {
    this.#picksSinceException++;
    if (mayBeOverdue) return;
    const running = countByKey(this.inState('running'));
    const runningOf = ({ key }: Job): number => running.get(key) ?? 0;
    const isInFifoBatch = this.byKey && job.key !== '' && runningOf(job) > 0;
    if (isInFifoBatch || this.#hasOwnRule(job) || this.unfinished.some(({ isCounted }) => !isCounted)) return;
    const rivals = this.eligible().filter(
      (other) => other.offset < this.knownBelow && !other.isSuspect && !this.#hasOwnRule(other),
    );
    if (!this.settings.fair) {
      // A retry may go before an earlier job that has not started.
      const earlier = rivals.find((other) => other.offset < job.offset && (this.byKey || !job.hasStarted));
      demand(earlier === undefined, 'log order', () => `${job} starts before ${earlier} without fairness`);
      return;
    }
    const quieter = rivals.find((other) => runningOf(other) < runningOf(job));
    if (quieter === undefined) return;
    demand(
      this.#picksSinceException >= PICKS_PER_EXCEPTION,
      'fairness',
      () => `${job} starts before ${quieter}, whose key has fewer running jobs`,
    );
    this.#picksSinceException = 0;
  }

  /** Suspect jobs go first unless the group is fair, and repeatedly received SQS messages go last. */
  #hasOwnRule({ isSuspect, attempts }: Job): boolean {
    return (isSuspect && !this.settings.fair) || (this.isQueue && attempts >= REPEATED_FROM_ATTEMPT);
  }
}

function countByKey(jobs: readonly Job[]): Map<string, number> {
  const counts = new Map<string, number>();
  for (const { key } of jobs) counts.set(key, (counts.get(key) ?? 0) + 1);
  return counts;
}
