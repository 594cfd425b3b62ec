// A connection to one incarnation of a queue's log.
//
// Invariant: every request about a job carries the uid that the session first saw. When the log is recreated or
// restored, the queue opens a new session, so that a request in progress never reaches another job.
import { randomUUID } from 'node:crypto';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { encodeJobId } from '../../wire/groups/job-id.ts';
import { EXPIRED_BEFORE_KEY, journalLogOf, NONCE_HEADER } from '../../wire/groups/task-format.ts';
import type { Client } from '../client.ts';
import { asUnrepeatable, withOutcome } from '../errors.ts';
import { sleep } from '../groups/timeout.ts';
import { TIMER_MS_MAX } from '../options.ts';
import type { Producer } from '../producer/producer.ts';
import { clearInterval, performance, setInterval } from '../timers.ts';
import type { ConnectionState, ConnectOptions, LogDescription } from '../types.ts';
import type { QueueDefinition, Submission, TaskRecord } from './backend.ts';
import type { JournalStore, StoredRecord } from './history.ts';
import { permanentId } from './runner.ts';
import { createJournal, createQueue, isError } from './setup.ts';
import type { EnqueuedJob } from './types.ts';

const ENQUEUE_TIMEOUT_MS_DEFAULT = 40_000;
const CREATION_RETRY_MS = 100;

export class Session {
  readonly client: Client;
  readonly queue: QueueDefinition;
  /** Keeps the process alive while the session is in use. The connection itself does not. */
  readonly #keepAlive: NodeJS.Timeout;
  readonly #timeoutMs: number;
  /** The uid of the queue's log, or null until the session has seen the log. */
  logUid: string | null = null;
  #users = 0;
  /** The users that wait for the application, and therefore do not keep the process alive. */
  #suspendedUsers = 0;
  #isRetired = false;
  #isJournalForbidden = false;
  #producer: Producer | null = null;

  constructor(queue: QueueDefinition) {
    this.queue = queue;
    const { connection } = queue;
    const isOptions = typeof connection === 'object' && !Array.isArray(connection);
    const options = (isOptions ? connection : { address: connection }) as ConnectOptions;
    this.client = queue.connect({ onState: (state) => this.#warnIfUnreachable(state), ...options });
    this.client.unref();
    this.client.followNewCluster();
    this.#timeoutMs = options.requestTimeoutMs ?? ENQUEUE_TIMEOUT_MS_DEFAULT;
    this.#keepAlive = setInterval(() => undefined, TIMER_MS_MAX).unref();
  }

  /** Describes the queue's log. Rejects with LOG_CHANGED if it is not the one that the session first saw. */
  async describe(): Promise<LogDescription> {
    const log = await this.client.logs.describe(this.queue.name);
    this.logUid ??= log.logUid;
    if (log.logUid === this.logUid) return log;
    throw new ProtocolError(ErrorCode.LOG_CHANGED, {
      message: `the log ${log.log} was recreated or restored`,
    });
  }

  /** Creates what is missing, and returns the uid of the queue's log. */
  readonly prepare: () => Promise<string> = untilSuccess(async () => {
    await this.client.opened();
    const untilMs = performance.now() + this.#timeoutMs;
    for (;;) {
      try {
        return await createQueue(this);
      } catch (error) {
        if (!(error instanceof ProtocolError)) throw error;
        // The client does not repeat a CREATE_LOG whose response was lost. No job has been sent at this point.
        if (!error.retriable || performance.now() >= untilMs) throw withOutcome(error, 'none');
        await sleep(CREATION_RETRY_MS, undefined);
      }
    }
  });

  acquire(): void {
    this.#users++;
    this.#updateKeepAlive();
  }

  /** Yields a value on behalf of a user. An application that never asks for the next one can still exit. */
  *yieldSuspended<Value>(value: Value): Generator<Value> {
    this.#suspendedUsers++;
    this.#updateKeepAlive();
    try {
      yield value;
    } finally {
      this.#suspendedUsers--;
      this.#updateKeepAlive();
    }
  }

  #updateKeepAlive(): void {
    if (this.#users > this.#suspendedUsers) this.#keepAlive.ref();
    else this.#keepAlive.unref();
  }

  release(): void {
    this.#users--;
    this.#updateKeepAlive();
    if (this.#users === 0 && this.#isRetired) void this.close();
  }

  /** Closes the session when its last user has released it. */
  retire(): void {
    this.#isRetired = true;
  }

  async close(): Promise<void> {
    this.acquire();
    // Each failed write has already rejected its own call.
    await this.client.close().catch(() => undefined);
    clearInterval(this.#keepAlive);
  }

  async enqueue(
    record: TaskRecord,
    { afterMs, at, idempotencyKey, debounce }: Submission,
  ): Promise<EnqueuedJob> {
    const logUid = await this.prepare();
    const { client, queue } = this;
    if (afterMs !== undefined || at !== undefined) {
      const options = { afterMs, at, debounce, logUid, idempotencyKey: idempotencyKey ?? randomUUID() };
      const headers = [...record.headers, [NONCE_HEADER, randomUUID()] as const];
      const scheduling = client.schedule(queue.name, { ...record, headers }, options);
      const { firstId, duplicate } = await scheduling.catch((error: ProtocolError) => {
        if (debounce !== undefined && error.code === 'UNSUPPORTED_FEATURE') {
          const message = `${error.message} (release 0.11 added debounce)`;
          throw new ProtocolError(error.status, { message, cause: error });
        }
        throw idempotencyKey === undefined ? asUnrepeatable(error) : error;
      });
      const id = encodeJobId({ kind: 'delayed', logUid, scheduleId: firstId });
      return { id, duplicate: duplicate && idempotencyKey !== undefined };
    }
    if (idempotencyKey !== undefined) {
      const { baseOffset, duplicate } = await client.produce(queue.name, record, { logUid, idempotencyKey });
      return { id: permanentId(logUid, baseOffset), duplicate };
    }
    // A named producer batches and deduplicates without evicting the application's idempotency keys.
    this.#producer ??= client.producer(queue.name, {
      name: `tasks-${randomUUID()}`,
      logUid,
      deliveryTimeoutMs: this.#timeoutMs,
    });
    const producer = this.#producer;
    try {
      return { id: permanentId(logUid, (await producer.send(record)).offset), duplicate: false };
    } catch (error) {
      // `drained` rejects if the producer has ended. Refusing an oversized record does not end it.
      if (!isError(error, 'BUFFER_FULL')) await producer.drained().catch(() => this.#discard(producer));
      if (!isError(error, 'PRODUCER_FAILED')) throw error;
      const cause = error.cause as ProtocolError;
      throw asUnrepeatable(withOutcome(cause, error.outcomeUnknown ? 'unknown' : 'none'));
    }
  }

  /** A wrong address or a server that was never started would otherwise go unnoticed until a timeout. */
  #warnIfUnreachable(state: ConnectionState): void {
    if (state.event !== 'failed' || this.client.server !== null) return;
    if (!(state.error as ProtocolError).retriable) return;
    const problem = `the queue ${this.queue.name} cannot connect to ${state.address}`;
    this.queue.warnOnce(`${problem}, and keeps trying: ${state.error.message}`);
  }

  #discard(producer: Producer): void {
    if (this.#producer !== producer) return;
    this.#producer = null;
    producer.close().catch(() => undefined);
  }

  /** Returns the store for one attempt. Its first read fixes the uid of the journal log. */
  openStore(): JournalStore {
    const { client, queue } = this;
    const log = journalLogOf(queue.name);
    let logUid: string | undefined;
    return {
      read: async (key, from, maxRecords) => {
        const read = () =>
          client.fetchKey(log, key, { from: from ?? 'earliest', maxRecords, linearizable: true, logUid });
        const page = await read().catch(async (error) => {
          if (logUid !== undefined || !isError(error, 'LOG_NOT_FOUND', 'LOG_CHANGED', 'NO_KEY_INDEX'))
            throw error;
          // After a restore, an attempt from the old log must stop here. This request then fails with LOG_CHANGED.
          await client.groups.list(queue.name);
          client.forget(log);
          await createJournal(client, queue);
          return read();
        });
        logUid = page.logUid;
        return page;
      },
      readLast: (key) => this.#readLast(log, key),
      append: (records, unchangedSince) => client.produce(log, records, { unchangedSince, logUid }),
      hasExpired: async (appendTime) => {
        const { retainMs } = await client.logs.describe(log);
        if (retainMs > 0 && Date.now() - appendTime >= retainMs) return true;
        const { records } = await client.fetchKey(log, EXPIRED_BEFORE_KEY, {
          from: 'earliest',
          linearizable: true,
        });
        return records.some(({ value }) => appendTime <= Number(String(value)));
      },
      nowMs: () => performance.now(),
    };
  }

  /** A worker whose tasks have no steps needs no permission on the journal log, so it is refused only once. */
  async #readLast(log: string, key: string): Promise<StoredRecord | null> {
    if (this.#isJournalForbidden) return null;
    try {
      const options = { from: 'earliest', last: true, linearizable: true } as const;
      return (await this.client.fetchKey(log, key, options)).records[0] ?? null;
    } catch (error) {
      this.#isJournalForbidden = isError(error, 'FORBIDDEN');
      if (isError(error, 'LOG_CHANGED')) this.client.forget(log);
      throw error;
    }
  }
}

/** Shares one call of `action` among all callers, and calls it again only after it has failed. */
function untilSuccess<T>(action: () => Promise<T>): () => Promise<T> {
  let result: Promise<T> | null = null;
  return () => {
    result ??= action().catch((error) => {
      result = null;
      throw error;
    });
    return result;
  };
}
