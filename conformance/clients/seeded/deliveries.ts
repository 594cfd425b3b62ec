// The deliveries of a seeded run's group, and the rules that a worker must follow with each.
import type { Prng } from '../../engine/prng.ts';
import { encodeRecord } from '../../wire/batch.ts';
import type { JobEvent } from '../adapter.ts';
import type { Job } from '../server/group.ts';
import type { ClientProcess } from './process.ts';
import { labelOf, randomContent } from './records.ts';
import type { SeededRun } from './run.ts';

/** The server shortens a lease to this when its connection ends. */
const DISCONNECTED_LEASE_MS = 5_000;

export interface Worker {
  readonly process: ClientProcess;
  readonly parallel: number;
  /** The number of the command `work`. */
  readonly command: number;
  isStopping: boolean;
  /** How many of the adapter's events the model has seen. */
  seen: number;
}

/** One attempt at a record. */
export interface Delivery {
  readonly job: Job;
  readonly offeredMs: number;
  /** The worker whose handler has started. */
  worker: Worker | null;
  result: 'success' | 'failure' | null;
  /** The library has told the handler that the lease is lost. */
  isReportedLost: boolean;
  /** The model has ended the lease. */
  isRevoked: boolean;
  /** The record is done, or a later delivery has replaced this one. */
  isClosed: boolean;
}

export const isRunning = ({ worker, result }: Delivery): boolean =>
  worker?.process.isAlive === true && result === null;
export const nameOf = ({ job }: Delivery): string =>
  `${labelOf(job.value) || 'an empty job'} at ${job.offset}, attempt ${job.attempt}`;

export class Deliveries {
  readonly all: Delivery[] = [];
  readonly #run: SeededRun;

  constructor(run: SeededRun) {
    this.#run = run;
  }

  get open(): Delivery[] {
    return this.all.filter(({ isClosed }) => !isClosed);
  }

  add(random: Prng, label: string): void {
    const { value, key, headers } = randomContent(random, label);
    const text = random.below(8) === 0 ? '' : value!;
    const record = encodeRecord({ value: text, key: key ?? undefined, ...(headers[0] && { headers }) });
    this.#offer(text, { attempt: 1, record });
  }

  /** Records a worker's new events. */
  observe(worker: Worker): void {
    for (const event of worker.process.adapter.events.slice(worker.seen)) {
      worker.seen++;
      if (event.event === 'job') this.#start(worker, event);
      else this.#lose(worker, event);
    }
  }

  /** Checks the settlements, closes the finished deliveries, and redelivers the records that are not done. */
  advance(): void {
    for (const delivery of this.all) this.#checkSettlements(delivery);
    for (const delivery of this.open) {
      const { job, worker, isRevoked, isReportedLost } = delivery;
      if (job.claim === null || isRunning(delivery)) continue;
      const [first] = job.settlements;
      const mayBeLost = worker === null && !this.wasReceived(delivery);
      if (!first && !isRevoked && !isReportedLost && !mayBeLost && worker?.process.isAlive !== false)
        continue;
      delivery.isClosed = true;
      if (job.lease === 'ALREADY_SETTLED' && (first?.action === 'DONE' || first?.action === 'DEAD')) continue;
      // Adapters identify handlers by offset. Unless the last handler has certainly ended, the record therefore continues
      // at a new offset.
      const offset = first || worker?.process.isAlive === false ? job.offset : undefined;
      if (offset !== undefined) job.lease = 'TAKEN_OVER';
      this.#offer(job.value, { offset, attempt: job.attempt + 1, record: job.record });
    }
  }

  /** The response with this job is on its way, on a connection that is still open. */
  wasReceived({ job: { claim } }: Delivery): boolean {
    return claim !== null && claim.connection.endedBy === null && (claim.answer?.readUInt16BE(6) ?? 0) === 0;
  }

  #offer(value: string, options: Partial<Pick<Job, 'offset' | 'attempt' | 'record'>>): void {
    const offeredMs = performance.now();
    const job = this.#run.server.group.offer(value, options);
    const flags = { isReportedLost: false, isRevoked: false, isClosed: false };
    this.all.push({ job, offeredMs, worker: null, result: null, ...flags });
    this.#run.note(`the group offers ${nameOf(this.all.at(-1)!)}`);
  }

  #start(worker: Worker, { offset, attempt, value }: JobEvent): void {
    const run = this.#run;
    const delivery = this.all.find(({ job }) => job.offset === offset && job.attempt === attempt);
    const claim = delivery?.job.claim;
    const isClaimed = claim != null && run.processOf(claim.connection) === worker.process;
    const what = `the handler for offset ${offset}, attempt ${attempt}`;
    run.check(isClaimed, 'CLIENT-55', what, 'a job that this worker has claimed', 'another job');
    run.check(delivery!.worker === null, 'CLIENT-55', what, 'one call', 'a second call');
    run.equal(value ?? '', delivery!.job.value, 'CLIENT-55', `the value in ${what}`);
    delivery!.worker = worker;
    const running = this.all.filter((one) => one.worker === worker && isRunning(one)).length;
    run.check(
      running <= worker.parallel,
      'CLIENT-55',
      'the running handlers',
      `at most ${worker.parallel}`,
      running,
    );
  }

  #lose(worker: Worker, { offset }: JobEvent): void {
    // The event has no attempt, so it can belong to any delivery of this offset.
    const candidates = this.all.filter((one) => one.worker === worker && one.job.offset === offset);
    for (const delivery of candidates) delivery.isReportedLost = true;
    const [only, second] = candidates;
    if (
      only === undefined ||
      second !== undefined ||
      only.isRevoked ||
      only.result !== null ||
      worker.isStopping
    )
      return;
    // A slow machine only makes the event later, so it cannot fail this check.
    const ageMs = performance.now() - only.offeredMs;
    const mayHaveExpired = ageMs >= Math.min(this.#run.server.group.leaseMs, DISCONNECTED_LEASE_MS) / 2;
    this.#run.check(
      mayHaveExpired,
      'CLIENT-7',
      `the lease of ${nameOf(only)}`,
      'that the worker keeps it',
      'lost',
    );
  }

  #checkSettlements(delivery: Delivery): void {
    const { job, worker, result, isRevoked, isReportedLost } = delivery;
    const run = this.#run;
    for (const { action } of job.settlements) {
      const what = `the settlement of ${nameOf(delivery)}`;
      const state =
        result === null ? 'none before its handler has ended' : 'AGAIN, because its handler has failed';
      run.check(action !== 'DONE' || result === 'success', 'CLIENT-6', what, state, action);
      run.check(
        action !== 'RELEASE' || worker === null,
        'GROUP-26',
        what,
        'no RELEASE of a started job',
        action,
      );
      if (worker === null || isRevoked || isReportedLost || job.lease === 'TAKEN_OVER') continue;
      const isRight = result === 'failure' || action === 'DONE';
      run.check(
        isRight,
        'CLIENT-55',
        what,
        result === null ? state : 'DONE, because its handler has returned',
        action,
      );
    }
  }
}
