// Runs a queue's operations on a server, and continues with a new session when the queue's log is replaced.
import { nullIf, ProtocolError } from '../../wire/errors.ts';
import { headerText, TASK_GROUP } from '../../wire/groups/task-format.ts';
import { callBack } from '../errors.ts';
import { errorText } from '../groups/error-text.ts';
import { leaseOf } from '../groups/leases.ts';
import type { LimitedHandler } from '../groups/limits.ts';
import { whenAborted } from '../groups/shared-signal.ts';
import { sleep } from '../groups/timeout.ts';
import type { Job, WaitForJobOptions, WorkOptions } from '../groups/types.ts';
import type { LogRecord } from '../types.ts';
import { warn } from '../warnings.ts';
import type { Backend, QueueDefinition, Submission, TaskRecord } from './backend.ts';
import { keepCrons } from './crons.ts';
import { DeadHooks } from './dead-hooks.ts';
import { cancelJob, locate, statusOf } from './jobs.ts';
import { refuseExhausted } from './limits.ts';
import { followOutput } from './output.ts';
import { RemovedHooks } from './removed-hooks.ts';
import { RetiredRuns } from './retired-runs.ts';
import { permanentId, runJob } from './runner.ts';
import { Session } from './session.ts';
import { applySettings, isError, warnOfOmittedOptions } from './setup.ts';
import type { EnqueuedJob, OutputEvent, TaskStatus } from './types.ts';

const RESTART_MS = 500;

export class ServerBackend implements Backend {
  readonly #queue: QueueDefinition;
  #session: Session | null = null;

  constructor(queue: QueueDefinition) {
    this.#queue = queue;
  }

  enqueue(record: TaskRecord, options: Submission): Promise<EnqueuedJob> {
    return this.#use((session) => session.enqueue(record, options));
  }

  status(id: string, options: WaitForJobOptions): Promise<TaskStatus | null> {
    return this.#use((session) => statusOf(session, id, options)).catch(nullIf('GROUP_NOT_FOUND'));
  }

  cancel(id: string): Promise<boolean> {
    return this.#use((session) => cancelJob(session, id));
  }

  async *output(id: string, signal: AbortSignal): AsyncGenerator<OutputEvent> {
    // This replaces a session that is older than the job's log.
    await this.#use((session) => locate(session, id, 0, signal));
    const session = this.#acquire();
    try {
      for await (const event of followOutput(session, id, signal)) yield* session.yieldSuspended(event);
    } finally {
      session.release();
    }
  }

  setup(): Promise<void> {
    return this.#use(async (session) => {
      await session.prepare();
      await applySettings(session);
      await (await DeadHooks.open(session)).register(session.client);
    });
  }

  /** Each worker has its own session, so that waits for results and bulk enqueues do not delay its claims. */
  async work(options: WorkOptions & { signal: AbortSignal }): Promise<void> {
    const { signal, onError } = options;
    while (!signal.aborted) {
      const session = new Session(this.#queue);
      session.acquire();
      try {
        return await this.#workOn(session, options);
      } catch (error) {
        const mayRestart = error instanceof ProtocolError && (error.retriable || isReplaced(error));
        if (!mayRestart || signal.aborted) throw error;
        if (onError !== undefined) callBack(() => onError(error));
        else warn(`the worker of the queue ${this.#queue.name} will reconnect: ${error.message}`);
      } finally {
        await session.close();
      }
      await sleep(RESTART_MS, signal);
    }
  }

  async close(): Promise<void> {
    const session = this.#session;
    this.#session = null;
    await session?.close();
  }

  async #workOn(session: Session, options: WorkOptions & { signal: AbortSignal }): Promise<void> {
    const { client, queue } = session;
    const unsubscribe = whenAborted(options.signal, () => void session.close());
    let hooks: DeadHooks | undefined;
    try {
      await session.prepare();
      await applySettings(session);
      await warnOfOmittedOptions(client, queue);
      hooks = await DeadHooks.open(session);
      await hooks.registerBeforeJobs(options.signal);
    } catch (error) {
      if (!options.signal.aborted) throw error;
    } finally {
      unsubscribe();
    }
    if (hooks === undefined || options.signal.aborted) return;
    const { onError = warnOfError.bind(null, session) } = options;
    const ended = new AbortController();
    void keepCrons(client, queue, ended.signal);
    void new RemovedHooks(session, hooks).watch(ended.signal);
    const stopHooks = new AbortController();
    const leaveSignal = whenAborted(options.signal, () => stopHooks.abort());
    const hooksEnded = hooks.work({ ...options, untilEmpty: false, signal: stopHooks.signal });
    try {
      await client.work(queue.name, TASK_GROUP, handlerFor(session), {
        ...options,
        onError: (error, record, claim) =>
          claim !== undefined && leaseOf(claim).isCancellation(error)
            ? undefined
            : onError(error, record, claim),
      });
    } finally {
      ended.abort();
      leaveSignal();
      stopHooks.abort();
      await hooksEnded;
    }
    if (options.untilEmpty && !options.signal.aborted) await hooks.work(options);
  }

  #acquire(): Session {
    this.#session ??= new Session(this.#queue);
    this.#session.acquire();
    return this.#session;
  }

  async #use<T>(action: (session: Session) => Promise<T>, mayRepeat = true): Promise<T> {
    const session = this.#acquire();
    try {
      return await action(session);
    } catch (error) {
      if (!(error instanceof ProtocolError && isReplaced(error))) throw error;
      if (this.#session === session) this.#session = null;
      session.retire();
      // A restored log may contain a job whose acknowledgment was lost, so repeating that write could duplicate it.
      if (!mayRepeat || error.outcomeUnknown) throw error;
      return this.#use(action, false);
    } finally {
      session.release();
    }
  }
}

function handlerFor(session: Session): LimitedHandler {
  const { client, queue } = session;
  const source = { logUid: session.logUid!, openStore: () => session.openStore(), leaseOf };
  const retiredRuns = new RetiredRuns(session);
  const handler: LimitedHandler = (record, claim) => {
    const lease = leaseOf(claim);
    // The journal reads the signal too, so only the runner knows whether the task has read it.
    lease.judgesOwnAbort = true;
    if (lease.limits !== null && claim.attempt > lease.limits.maxAttempts)
      return refuseExhausted(client, record.offset, claim);
    const run = (): Promise<unknown> => runJob(queue, source, record, claim);
    const cron = retiredRuns.undeclaredCronOf(record);
    return cron === null ? run() : retiredRuns.admit(cron, record, claim.attempt).then(run);
  };
  handler.limitsOf = ({ headers }) =>
    queue.hasTaskLimits ? (queue.tasks.get(headerText(headers, 'task') ?? '')?.limits ?? null) : null;
  return handler;
}

function warnOfError({ queue, logUid }: Session, error: unknown, record?: LogRecord, claim?: Job): void {
  const subject = [`queue ${queue.name}`];
  if (record !== undefined && claim !== undefined) {
    const task = JSON.stringify(headerText(record.headers, 'task'));
    subject.push(`task ${task}`, permanentId(logUid!, record.offset), `attempt ${claim.attempt}`);
  }
  warn(`${subject.join(', ')}: ${errorText(error)}`);
}

function isReplaced(error: ProtocolError): boolean {
  return isError(error, 'LOG_CHANGED', 'LOG_NOT_FOUND', 'GROUP_NOT_FOUND');
}
