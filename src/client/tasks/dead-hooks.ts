// Runs the `onDead` hooks of a queue. Each hook is a group on the queue's dead-letter log, so it has its own workers,
// leases and retries (docs/internals/groups.md).
import { splitDeadHeaders } from '../../wire/dead-letter.ts';
import { nullIf, ProtocolError } from '../../wire/errors.ts';
import { HOOK_GROUP_PREFIX, headerText, journalLogOf, TASK_GROUP } from '../../wire/groups/task-format.ts';
import { digestOf } from '../../wire/idempotency.ts';
import type { Client } from '../client.ts';
import { callBack } from '../errors.ts';
import { errorText } from '../groups/error-text.ts';
import { whenAborted } from '../groups/shared-signal.ts';
import { sleep } from '../groups/timeout.ts';
import type { GroupOptions, Job, WorkOptions } from '../groups/types.ts';
import type { LogDescription, LogRecord } from '../types.ts';
import { warn } from '../warnings.ts';
import type { QueueDefinition } from './backend.ts';
import { permanentId, runDeadHook } from './runner.ts';
import { Session } from './session.ts';
import { isError } from './setup.ts';

/** With the default backoff, a failing hook is retried for about 80 minutes. */
const HOOK_SETTINGS = { maxAttempts: 25, timeoutMs: 600_000 };
/** A hook that is declared again within this time, as after a rollback, misses no death. */
const RESUME_MS = 3_600_000;
/** A worker's jobs wait this long for the groups of its hooks. */
const REGISTRATION_WAIT_MS = 2_000;
const FORBIDDEN_RESTART_MS = 10_000;
const RESTART_MS = 500;

type Options = WorkOptions & { signal: AbortSignal };

/** The log for the dead letters whose hook has failed on its last attempt. It also marks the groups of a queue. */
export function failedHooksLogOf(queue: string): string {
  return `${queue}.${TASK_GROUP}.hooks`;
}

/** The key of the journal record that holds the position of a removed hook. */
export function positionKeyOf(deadLogUid: string, group: string): string {
  return `hook/${deadLogUid}/${group}`;
}

/** Several queues can share a dead-letter log, and a task's name can be as long as a group's. */
function groupOf(queue: string, task: string): string {
  return `${HOOK_GROUP_PREFIX}${task.slice(0, 150)}.${digestOf(`${queue}/${task}`).toString('hex', 0, 4)}`;
}

function tasksWithHooks({ tasks }: QueueDefinition): string[] {
  return [...tasks].filter(([, { onDead }]) => onDead !== undefined).map(([name]) => name);
}

export class DeadHooks {
  readonly deadLog: string;
  readonly #queue: QueueDefinition;
  readonly #logUid: string;
  readonly #tasks: readonly string[];
  /** The uid that the dead-letter log had when the hooks were first registered. */
  #deadLogUid: string | undefined;
  /** The tasks whose hook has not been registered yet. */
  readonly #unregistered: Set<string>;
  /** When the worker began to run jobs. */
  #jobsStartedAt: number | null = null;

  private constructor({ queue, logUid }: Session, deadLog: string) {
    this.#queue = queue;
    this.#logUid = logUid!;
    this.deadLog = deadLog;
    this.#tasks = tasksWithHooks(queue);
    this.#unregistered = new Set(this.#tasks);
  }

  static async open(session: Session): Promise<DeadHooks> {
    const { client, queue } = session;
    return new DeadHooks(session, (await client.groups.describe(queue.name, TASK_GROUP)).deadLog);
  }

  /** The groups of the declared hooks. */
  get groups(): string[] {
    return this.#tasks.map((task) => groupOf(this.#queue.name, task));
  }

  /** Creates the groups of the declared hooks. */
  async register(client: Client): Promise<void> {
    for (const task of this.#tasks) await this.#register(client, task);
  }

  /** Waits only briefly and never rejects, so that jobs run in any case. `work` retries, and reports errors. */
  async registerBeforeJobs(signal: AbortSignal): Promise<void> {
    if (this.#tasks.length === 0) return;
    // Closing a separate session ends the retries, and leaves the connection of the jobs alone.
    const session = new Session(this.#queue);
    session.acquire();
    const ended = new AbortController();
    const leave = whenAborted(signal, () => ended.abort());
    const registered = this.register(session.client).catch(() => undefined);
    await Promise.race([registered, sleep(REGISTRATION_WAIT_MS, ended.signal)]);
    ended.abort();
    leave();
    void session.close();
    this.#jobsStartedAt = Date.now();
  }

  /** Runs the hooks until the signal is aborted, or with `untilEmpty` until every death is reported. */
  async work(options: Options): Promise<void> {
    if (this.#tasks.length === 0) return;
    // A connection of their own keeps the hooks' claims and settlements from delaying those of the jobs.
    const session = new Session(this.#queue);
    session.acquire();
    await Promise.all(this.#tasks.map((task) => this.#workOn(session, task, options))).finally(() =>
      session.close(),
    );
  }

  async #workOn(session: Session, task: string, options: Options): Promise<void> {
    const { client } = session;
    const { signal, onError } = options;
    const subject = `queue ${this.#queue.name}, onDead of the task ${JSON.stringify(task)}`;
    const report = (error: unknown, letter?: LogRecord, claim?: Job): void =>
      onError ? callBack(() => onError(error, letter, claim)) : warn(`${subject}: ${errorText(error)}`);
    const handler = (letter: LogRecord): unknown => this.#handle(task, letter);
    for (let failures = 0; !signal.aborted; failures++) {
      try {
        if (failures > 0 || this.#unregistered.has(task)) {
          // A server that is down must not delay the shutdown.
          const leave = whenAborted(signal, () => void session.close());
          await this.#register(client, task).finally(leave);
        }
        const group = groupOf(this.#queue.name, task);
        return await client.work(this.deadLog, group, handler, { ...options, onError: report });
      } catch (error) {
        client.forget(this.deadLog);
        if (!signal.aborted && !isError(error, 'GROUP_NOT_FOUND', 'LOG_NOT_FOUND', 'LOG_CHANGED'))
          report(error);
        if (options.untilEmpty && isError(error, 'FORBIDDEN')) throw error;
        await sleep(isError(error, 'FORBIDDEN') ? FORBIDDEN_RESTART_MS : RESTART_MS, signal);
      }
    }
  }

  /** The group receives every dead letter of its log, and skips those of other tasks. */
  #handle(task: string, letter: LogRecord): Promise<unknown> | undefined {
    const { facts, own: headers } = splitDeadHeaders(letter.headers);
    const isOwn = facts['log'] === this.#queue.name && facts['group'] === TASK_GROUP;
    if (!isOwn || headerText(headers, 'task') !== task) return undefined;
    const death = {
      id: permanentId(facts['log-uid'] ?? this.#logUid, Number(facts['offset'])),
      error: facts['error'] || (facts['reason'] ?? ''),
      attempts: Number(facts['attempts']),
      diedAt: letter.appendTime,
    };
    return runDeadHook(this.#queue, task, { ...letter, headers }, death);
  }

  async #register(client: Client, task: string): Promise<void> {
    const [log, group] = [this.deadLog, groupOf(this.#queue.name, task)];
    try {
      const existing = await client.logs.describe(log).catch(nullIf('LOG_NOT_FOUND'));
      // The server would recreate a deleted dead-letter log only with its next dead letter.
      if (existing === null) await client.logs.create(log).catch(nullIf('LOG_EXISTS'));
      const description = existing ?? (await client.logs.describe(log));
      this.#deadLogUid ??= description.logUid;
      if ((await client.groups.describe(log, group).catch(nullIf('GROUP_NOT_FOUND'))) === null) {
        const from = await this.#startOf(client, description, task);
        const options = { ...HOOK_SETTINGS, deadLog: failedHooksLogOf(this.#queue.name), from };
        await client.groups.create(log, group, options).catch(nullIf('GROUP_EXISTS'));
      }
      this.#unregistered.delete(task);
    } catch (error) {
      if (!isError(error, 'FORBIDDEN')) throw error;
      const problem = `the hook onDead of the task ${task} cannot be registered, so it misses deaths: ${error.message}`;
      const advice = `call queue.setup() once with the permission admin, and give workers consume on ${log}`;
      throw new ProtocolError(error.status, { message: `${problem}; ${advice}`, cause: error });
    }
  }

  async #startOf(
    client: Client,
    { logUid, logStart, committedEnd }: LogDescription,
    task: string,
  ): Promise<GroupOptions['from']> {
    if (logUid !== this.#deadLogUid) return 'earliest';
    const page = await client
      .fetchKey(journalLogOf(this.#queue.name), positionKeyOf(logUid, groupOf(this.#queue.name, task)), {
        from: 'earliest',
        last: true,
        linearizable: true,
      })
      .catch(nullIf('LOG_NOT_FOUND', 'NO_KEY_INDEX'));
    const [removal] = page?.records ?? [];
    if (removal !== undefined) {
      const position = Number(String(removal.value));
      const resumes = Date.now() - removal.appendTime < RESUME_MS;
      const start = resumes ? Math.max(logStart, position) : committedEnd;
      if (start > position) {
        const skipped = `the offsets ${position} to ${start - 1} of ${this.deadLog}`;
        this.#queue.warnOnce(`the hook onDead of the task ${task} was removed, and skips ${skipped}`);
      }
      if (resumes) return { offset: start };
    }
    // A group that is created late also covers the jobs that this worker has run meanwhile.
    const time = this.#unregistered.has(task) ? this.#jobsStartedAt : null;
    return time === null ? { offset: committedEnd } : { time };
  }
}
