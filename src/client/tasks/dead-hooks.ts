// Runs the `onDead` hooks of a queue. Each hook is a group on the queue's dead-letter log, so it has its own workers,
// leases and retries (docs/internals/groups.md).
//
// Invariant: a hook's position is stored before its group is deleted, so that a worker which still declares the hook
// can continue there.
import { randomUUID } from 'node:crypto';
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
import { createJournal, isError } from './setup.ts';

/** With the default backoff, a failing hook is retried for about 80 minutes. */
const HOOK_SETTINGS = { maxAttempts: 25, timeoutMs: 600_000 };
/** A hook that is declared again within this time, as after a rollback, misses no death. */
const RESUME_MS = 3_600_000;
const CHECK_INTERVAL_MS = 10_000;
const RESTART_MS = 500;

type Options = WorkOptions & { signal: AbortSignal };

/** The log for the dead letters whose hook has failed on its last attempt. It also marks the groups of a queue. */
function failedHooksLogOf(queue: string): string {
  return `${queue}.${TASK_GROUP}.hooks`;
}

/** Several queues can share a dead-letter log, and a task's name can be as long as a group's. */
function groupOf(queue: string, task: string): string {
  return `${HOOK_GROUP_PREFIX}${task.slice(0, 150)}.${digestOf(`${queue}/${task}`).toString('hex', 0, 4)}`;
}

function tasksWithHooks({ tasks }: QueueDefinition): string[] {
  return [...tasks].filter(([, { onDead }]) => onDead !== undefined).map(([name]) => name);
}

export class DeadHooks {
  readonly #queue: QueueDefinition;
  readonly #client: Client;
  readonly #logUid: string;
  readonly #deadLog: string;
  readonly #tasks: readonly string[];
  /** The uid that the dead-letter log had when the hooks were first registered. */
  #deadLogUid: string | undefined;
  #hasUndeclared = false;

  private constructor({ queue, client, logUid }: Session, deadLog: string) {
    this.#queue = queue;
    this.#client = client;
    this.#logUid = logUid!;
    this.#deadLog = deadLog;
    this.#tasks = tasksWithHooks(queue);
  }

  /** Creates the groups of the declared hooks, and deletes those of other hooks that have no worker. */
  static async apply(session: Session): Promise<DeadHooks> {
    const { client, queue } = session;
    const hooks = new DeadHooks(session, (await client.groups.describe(queue.name, TASK_GROUP)).deadLog);
    for (const task of hooks.#tasks) await hooks.#register(client, task);
    await hooks.#removeUndeclared();
    return hooks;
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

  /** Deletes the groups of undeclared hooks once the workers of the previous release have stopped. */
  async watchUndeclared(signal: AbortSignal): Promise<void> {
    while (this.#hasUndeclared) {
      await sleep(CHECK_INTERVAL_MS, signal);
      if (signal.aborted) return;
      await this.#removeUndeclared().catch(() => undefined);
    }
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
        if (failures > 0) {
          // A server that is down must not delay the shutdown.
          const leave = whenAborted(signal, () => void session.close());
          await this.#register(client, task).finally(leave);
        }
        const group = groupOf(this.#queue.name, task);
        return await client.work(this.#deadLog, group, handler, { ...options, onError: report });
      } catch (error) {
        client.forget(this.#deadLog);
        if (!signal.aborted && !isError(error, 'GROUP_NOT_FOUND', 'LOG_NOT_FOUND', 'LOG_CHANGED'))
          report(error);
        if (options.untilEmpty && isError(error, 'FORBIDDEN')) throw error;
        await sleep(isError(error, 'FORBIDDEN') ? CHECK_INTERVAL_MS : RESTART_MS, signal);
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
    const [log, group] = [this.#deadLog, groupOf(this.#queue.name, task)];
    try {
      const existing = await client.logs.describe(log).catch(nullIf('LOG_NOT_FOUND'));
      // The server would recreate a deleted dead-letter log only with its next dead letter.
      if (existing === null) await client.logs.create(log).catch(nullIf('LOG_EXISTS'));
      const description = existing ?? (await client.logs.describe(log));
      this.#deadLogUid ??= description.logUid;
      if ((await client.groups.describe(log, group).catch(nullIf('GROUP_NOT_FOUND'))) !== null) return;
      const from = await this.#startOf(client, description, group);
      const options = { ...HOOK_SETTINGS, deadLog: failedHooksLogOf(this.#queue.name), from };
      await client.groups.create(log, group, options).catch(nullIf('GROUP_EXISTS'));
    } catch (error) {
      if (!isError(error, 'FORBIDDEN')) throw error;
      const problem = `the hook onDead of the task ${task} cannot be registered: ${error.message}`;
      const advice = `call queue.setup() once with the permission admin, and give workers consume on ${log}`;
      throw new ProtocolError(error.status, { message: `${problem}; ${advice}`, cause: error });
    }
  }

  async #startOf(
    client: Client,
    { logUid, logStart }: LogDescription,
    group: string,
  ): Promise<GroupOptions['from']> {
    if (logUid !== this.#deadLogUid) return 'earliest';
    const page = await client
      .fetchKey(journalLogOf(this.#queue.name), `hook/${logUid}/${group}`, {
        from: 'earliest',
        last: true,
        linearizable: true,
      })
      .catch(nullIf('LOG_NOT_FOUND', 'NO_KEY_INDEX'));
    const [removal] = page?.records ?? [];
    if (removal === undefined || Date.now() - removal.appendTime >= RESUME_MS) return 'next';
    return { offset: Math.max(logStart, Number(String(removal.value))) };
  }

  async #removeUndeclared(): Promise<void> {
    const [client, queue, log] = [this.#client, this.#queue, this.#deadLog];
    const declared = this.#tasks.map((task) => groupOf(queue.name, task));
    const groups = await client.groups.list(log).catch(nullIf('FORBIDDEN', 'LOG_NOT_FOUND'));
    const undeclared = (groups ?? []).filter(
      ({ group, deadLog }) => deadLog === failedHooksLogOf(queue.name) && !declared.includes(group),
    );
    try {
      for (const { group, lowestOffset } of undeclared.filter(({ workerCount }) => workerCount === 0)) {
        const journal = await createJournal(client, queue);
        const key = `hook/${(await client.logs.describe(log)).logUid}/${group}`;
        await client.produce(
          journal.log,
          { key, value: String(lowestOffset) },
          { idempotencyKey: randomUUID() },
        );
        await client.groups.delete(log, group).catch(nullIf('GROUP_NOT_FOUND'));
      }
      this.#hasUndeclared = undeclared.some(({ workerCount }) => workerCount > 0);
    } catch (error) {
      if (!isError(error, 'FORBIDDEN')) throw error;
      this.#hasUndeclared = false;
      queue.warnOnce(
        `the queue ${queue.name} cannot delete the group of a removed hook onDead: ${error.message}`,
      );
    }
  }
}
