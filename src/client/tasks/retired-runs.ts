// Handles the runs of a marked cron that this worker does not declare. The Python library has the same rules.
//
// Invariant: a cron is deleted only after the snoozes of one of its runs add up to an hour. The sum is stored in
// the journal log, so it survives restarts, and neither an outage nor the run's age adds to it.
import { nullIf, ProtocolError } from '../../wire/errors.ts';
import { headerText, journalLogOf, TASK_GROUP } from '../../wire/groups/task-format.ts';
import { CronHeader } from '../../wire/schedules/cron.ts';
import type { Cron } from '../cron/types.ts';
import { JobError } from '../groups/job-error.ts';
import type { LogRecord } from '../types.ts';
import { ACTIVE, CRON_MARK_HEADER, markOf, retire, retiredFrom } from './crons.ts';
import type { Session } from './session.ts';

const SNOOZED_MS_MAX = 3_600_000;
const SNOOZE_MS = 10_000;
/** A new run gets short snoozes, so that it soon reaches a worker that declares its cron. */
const NEW_RUN_SNOOZE_MS = 1_000;
const NEW_RUN_AGE_MS = 30_000;
const NO_JOURNAL = ['FORBIDDEN', 'LOG_NOT_FOUND', 'NO_KEY_INDEX'] as const;

/** The progress of one cron's retirement. */
interface Retirement {
  /** The run whose snoozes are counted. */
  readonly offset?: number | undefined;
  readonly snoozedMs?: number | undefined;
  /** The first offset of the runs to cancel, and the offset after them. */
  readonly cancel?: readonly [number, number] | undefined;
  /** The cron's mark, if a worker lacked the permission to delete the cron. */
  readonly expired?: string | undefined;
}

export class RetiredRuns {
  readonly #session: Session;
  /** Replaces the journal log if the worker cannot use it. */
  readonly #unstored = new Map<string, Retirement>();

  constructor(session: Session) {
    this.#session = session;
  }

  /** Returns the cron's name if the job is a run of a marked cron that the code does not declare. */
  undeclaredCronOf({ headers }: LogRecord): string | null {
    const name = headerText(headers, CRON_MARK_HEADER) === null ? null : headerText(headers, CronHeader.NAME);
    return name === null || this.#session.queue.crons.has(name) ? null : name;
  }

  /** Resolves if the worker should run the job. Otherwise rejects with the JobError that settles it. */
  async admit(name: string, run: LogRecord, attempt: number): Promise<void> {
    const hasTask = this.#session.queue.tasks.has(headerText(run.headers, 'task') ?? '');
    // A run that has begun may have done half of its work.
    if (hasTask && attempt > 1) return;
    const delayMs = Date.now() - run.appendTime < NEW_RUN_AGE_MS ? NEW_RUN_SNOOZE_MS : SNOOZE_MS;
    try {
      if (await this.#advance(name, run, hasTask, delayMs)) return;
    } catch (error) {
      // A failed request must not use one of the job's attempts. The next claim repeats it.
      if (!(error instanceof ProtocolError)) throw error;
    }
    throw new JobError(`this worker does not declare the cron ${name}`, { action: 'snooze', delayMs });
  }

  /** Deletes those of the retired crons that a worker was not permitted to delete. */
  async deleteExpired(crons: readonly Cron[]): Promise<void> {
    for (const cron of crons) {
      const { expired, ...rest } = await this.#read(cron.name);
      if (expired === markOf(cron) && (await this.#delete(cron.name))) await this.#write(cron.name, rest);
    }
  }

  /** Returns true if the run was enqueued before its cron was retired, and is therefore an ordinary job. */
  async #advance(name: string, run: LogRecord, hasTask: boolean, delayMs: number): Promise<boolean> {
    const { client, queue } = this.#session;
    const { offset } = run;
    let state = await this.#read(name);
    const [cancelFrom, cancelEnd] = state.cancel ?? [0, 0];
    const mayRun = hasTask && headerText(run.headers, CRON_MARK_HEADER) === ACTIVE;
    if (offset < cancelEnd) return (mayRun && offset < cancelFrom) || this.#cancel(name, offset);
    if (!mayRun && (await this.#countsAnotherRun(state, offset))) return false;

    const cron = await client.cron.get(queue.name, name, { records: true });
    const mark = markOf(cron);
    if (mark === ACTIVE) {
      // Another process has declared the cron since this worker started, so the hour starts again.
      if (await retire(client, queue, cron!, offset)) state = { cancel: state.cancel };
    } else if (mayRun && offset < (retiredFrom(mark) ?? Infinity)) return true;
    if (mayRun && (await this.#countsAnotherRun(state, offset))) return false;

    // Another worker has finished the counted run, so the cron is still in use.
    if (state.offset !== undefined && state.offset !== offset) state = { cancel: state.cancel };
    const { snoozedMs = 0 } = state;
    if (snoozedMs >= SNOOZED_MS_MAX) await this.#expire(name, mark);
    else await this.#write(name, { ...state, offset, snoozedMs: snoozedMs + delayMs });
    return false;
  }

  async #countsAnotherRun({ offset: counted }: Retirement, offset: number): Promise<boolean> {
    if (counted === undefined || counted === offset) return false;
    const { client, queue } = this.#session;
    const { state } = await client.groups.describeJob(queue.name, TASK_GROUP, counted);
    return state !== 'finished' && state !== 'dead';
  }

  /** Deletes the cron. Each of its runs is canceled at its next claim. */
  async #expire(name: string, mark: string | null): Promise<void> {
    const from = retiredFrom(mark);
    const isForbidden = from !== null && !(await this.#delete(name));
    const { committedEnd } = await this.#session.describe();
    await this.#write(name, { cancel: [from ?? 0, committedEnd], expired: isForbidden ? mark! : undefined });
  }

  /** Returns false without the permission. */
  async #delete(name: string): Promise<boolean> {
    const { client, queue } = this.#session;
    const existed = await client.cron.delete(queue.name, name).catch(nullIf('FORBIDDEN'));
    if (existed)
      queue.warnOnce(`the queue ${queue.name} deleted the cron ${name}, which no worker has run for an hour`);
    return existed !== null;
  }

  async #cancel(name: string, offset: number): Promise<false> {
    const { client, queue } = this.#session;
    if ((await client.groups.cancelJob(queue.name, TASK_GROUP, offset).catch(nullIf('FORBIDDEN'))) !== null)
      return false;
    const problem = `no worker has declared the cron ${name} for an hour, and this one may not cancel its runs`;
    throw new JobError(`${problem}; call queue.setup() with the permission admin`, { action: 'dead' });
  }

  async #read(name: string): Promise<Retirement> {
    const { client, queue } = this.#session;
    const options = { from: 'earliest', last: true, linearizable: true } as const;
    const log = journalLogOf(queue.name);
    const page = await client.fetchKey(log, this.#keyOf(name), options).catch((error) => {
      if (error.code === 'LOG_CHANGED') client.forget(log);
      return nullIf(...NO_JOURNAL)(error);
    });
    if (page === null && !this.#unstored.has(name)) this.#unstored.set(name, {});
    return this.#unstored.get(name) ?? (JSON.parse(String(page!.records[0]?.value ?? '{}')) as Retirement);
  }

  async #write(name: string, state: Retirement): Promise<void> {
    const { client, queue } = this.#session;
    const record = { key: this.#keyOf(name), value: JSON.stringify(state) };
    const isStored =
      !this.#unstored.has(name) &&
      (await client.produce(journalLogOf(queue.name), record).catch(nullIf(...NO_JOURNAL))) !== null;
    if (!isStored) this.#unstored.set(name, state);
  }

  #keyOf(name: string): string {
    return `cron/${this.#session.logUid}/${name}`;
  }
}
