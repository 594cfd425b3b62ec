// A push: an ordinary worker of one group, whose handler POSTs each job to an HTTP endpoint. Retries, rate
// limits and dead letters are the group's.
import { type ClientContext, LogPins } from '../../client/call.ts';
import { sleep } from '../../client/groups/timeout.ts';
import type { Job } from '../../client/groups/types.ts';
import { Worker } from '../../client/groups/worker.ts';
import type { Link } from '../../client/connection/link.ts';
import type { LogRecord } from '../../client/types.ts';
import type { LogFields, LogLevel } from '../../text/logger.ts';
import { exponentialDelayMs } from '../../wire/backoff.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { Breaker } from './breaker.ts';
import { GatedRequests, type Gates } from './claims.ts';
import { Concurrency } from './concurrency.ts';
import type { Endpoint } from './endpoint.ts';
import { FailureLog } from './failure-log.ts';
import { JobMemory, PushMemory } from './memory.ts';
import { Sender } from './sender.ts';
import { applyFairness, checkGroup, createMissing, type Fairness } from './setup.ts';
import type { PushState, PushStatus } from './status.ts';
import { parsePartitionName } from '../../wire/partitions.ts';

const GROUP_REQUEST_MS = 40_000;
const RETRY_MS_FIRST = 100;
const RETRY_MS_MAX = 2_000;
/** An application that starts after its sidecar, or restarts, is back within this time, so nothing is logged. */
const WARN_AFTER_MS = 5_000;

/** An application that alternates between overload and recovery causes one warning per interval. */
const BACKOFF_WARNING_EVERY_MS = 10_000;
const NO_BUDGET = { plan: { bufferBytes: Infinity }, availableBytes: Infinity, check: (): void => undefined };

const JOBS_WAIT = 'writes continue; jobs wait in the log and use no attempts';
const WARNINGS = {
  blocked: {
    event: 'push is blocked',
    effect: JOBS_WAIT,
    remedy:
      'create the log and the group if they are missing, follow the advice in the reason, or remove the push from the settings',
  },
  unreachable: {
    event: 'push is unreachable',
    effect: JOBS_WAIT,
    remedy: "start the application, or correct the push's settings",
  },
  'backing-off': {
    event: 'push is backing off',
    effect:
      'writes continue; the push sends single jobs, up to 30 s apart, until the application handles one; a fair push slows only the failing keys if it can',
    remedy:
      "check the application; if it is only slow, lower the push's parallel or raise the group's timeout",
  },
} as const;

export interface PushSettings extends Fairness {
  readonly log: string;
  readonly group: string;
  /** The endpoint as status shows it. */
  readonly target: string;
  readonly parallel: number;
}

interface PushPorts {
  /** A connection to this node. The push closes it. */
  readonly link: Link;
  readonly endpoint: Endpoint;
  /** Shared by the pushes of a node. By default, memory is not limited. */
  readonly memory?: PushMemory;
  readonly workerName: string;
  /** How long open requests may continue after `finish`. */
  readonly shutdownTimeoutMs: number;
  logEvent(level: LogLevel, event: string, fields: LogFields): void;
}

export class Push {
  /** While this is true, the push sends no further jobs, and a request that breaks uses no attempt. */
  isPaused = false;
  readonly #settings: PushSettings;
  readonly #ports: PushPorts;
  readonly #breaker: Breaker;
  readonly #stopping = new AbortController();
  readonly #gates: Gates;
  readonly #sender: Sender;
  readonly #failures = new FailureLog((fields) => this.#logFailures(fields));
  #running: Promise<void> = Promise.resolve();
  #worker: Worker | null = null;
  /** Why the group cannot be created or used; null if it can. */
  #blockedReason: string | null = null;
  /** When the push stopped being active; null while it is. */
  #troubleSinceMs: number | null = null;
  #warnedState: PushState | null = null;
  #warnedMs = -Infinity;

  constructor(settings: PushSettings, ports: PushPorts) {
    this.#settings = settings;
    this.#ports = ports;
    this.#breaker = new Breaker(ports.endpoint, () => this.#logChange());
    const concurrency = new Concurrency(settings.parallel);
    this.#gates = {
      breaker: this.#breaker,
      concurrency,
      memory: new JobMemory(ports.memory ?? new PushMemory(NO_BUDGET)),
      stopping: this.#stopping.signal,
      isPaused: () => this.isPaused,
      emptied: () => {
        concurrency.endBackoff();
        this.#logChange();
      },
    };
    this.#sender = new Sender(ports.endpoint, this.#gates, {
      failed: (failure) => this.#failures.add(failure),
      changed: () => this.#logChange(),
    });
  }

  get openRequests(): number {
    return this.#sender.openRequests;
  }

  /** Like `status.lastError`, but with the start of the response body, which may quote a job. */
  get fullError(): string {
    return this.#problem ?? this.#sender.lastFailure?.message ?? '';
  }

  get status(): PushStatus {
    const { log, group, target } = this.#settings;
    const lastError = this.#problem ?? this.#sender.lastFailure?.summary ?? '';
    return {
      log,
      group,
      target,
      state: this.#state,
      openRequests: this.openRequests,
      concurrency: this.#gates.concurrency.limit,
      ...this.#sender.results,
      lastError,
    };
  }

  /** Resolves after the first try to create the log and the group. Never rejects. */
  begin(): Promise<void> {
    void this.#breaker.probe();
    return new Promise((tried) => {
      this.#running = this.#run(tried);
    });
  }

  /** Checks now whether the endpoint still accepts connections. */
  probe(): Promise<void> {
    return this.#breaker.probe();
  }

  /** Stops claiming. Resolves when the open requests have ended and their jobs are settled. */
  finish(): Promise<void> {
    this.#stopping.abort();
    this.#breaker.stop();
    return this.#worker === null ? Promise.resolve() : this.#running;
  }

  /** Aborts what is left. Those jobs are retried when their leases end. */
  close(): void {
    void this.finish();
    this.#worker?.abandon(new ProtocolError(ErrorCode.SHUTTING_DOWN));
    this.#failures.flush();
    this.#ports.endpoint.close();
    void this.#ports.link.close();
  }

  get #problem(): string | undefined {
    return this.#blockedReason ?? this.#breaker.problem?.message;
  }

  get #state(): PushState {
    if (this.#blockedReason !== null) return 'blocked';
    if (this.#breaker.problem !== null) return 'unreachable';
    if (this.#gates.concurrency.isBackingOff) return 'backing-off';
    return this.#worker === null || this.#breaker.untilTripped === null ? 'starting' : 'active';
  }

  async #run(tried: () => void): Promise<void> {
    const { log, group } = this.#settings;
    const { signal } = this.#stopping;
    const checkName = (): void => {
      if (parsePartitionName(log) !== null)
        this.#ports.logEvent('warn', 'log has the name of a partition', { log });
    };
    let isCreated = false;
    for (let failures = 0; !signal.aborted; failures++) {
      // Forget the cached log uids on each attempt, so that the push follows a log that was recreated.
      const context = { link: this.#ports.link, pins: new LogPins(), requestTimeoutMs: GROUP_REQUEST_MS };
      try {
        // Create the log and the group only once, so that a group that an operator deletes stays deleted.
        await (isCreated ? checkGroup(context, log, group) : createMissing(context, log, group, checkName));
        isCreated = true;
        await applyFairness(context, log, group, this.#settings);
        failures = 0;
        tried();
        await this.#work(context);
      } catch (error) {
        if (!(error instanceof ProtocolError)) throw error;
        tried();
        if (signal.aborted) return;
        this.#blockedReason = error.message;
        this.#logChange();
        await sleep(exponentialDelayMs(RETRY_MS_FIRST, RETRY_MS_MAX, failures), signal);
      }
    }
  }

  /** Resolves after `finish`. Rejects with the ProtocolError that has stopped the worker. */
  async #work(context: ClientContext): Promise<void> {
    const { log, group, parallel } = this.#settings;
    const { link, workerName, shutdownTimeoutMs } = this.#ports;
    const requests = new GatedRequests(context, log, group, workerName, this.#gates);
    const handler = (record: LogRecord, job: Job): Promise<unknown> =>
      this.#sender.send(record, job, requests);
    const onError = (error: unknown, record?: LogRecord): void => {
      const reason = (error as Error).message;
      this.#ports.logEvent('debug', 'push error', {
        log,
        group,
        ...(record && { offset: record.offset }),
        reason,
      });
    };
    const { signal } = this.#stopping;
    this.#worker = new Worker(link, [requests], handler, { parallel, signal, shutdownTimeoutMs, onError });
    this.#blockedReason = null;
    this.#logChange();
    await this.#worker.ended.finally(() => {
      this.#worker = null;
      requests.close();
    });
  }

  #logFailures(fields: LogFields): void {
    const { log, group } = this.#settings;
    const effect = 'writes continue; a job becomes a dead letter after its last attempt';
    const remedy = `check the application's log and the push's url; "sidelog job show" has the response`;
    this.#ports.logEvent('warn', 'pushed job failed', { log, group, ...fields, effect, remedy });
  }

  /** Logs one warning for a problem that lasts, and one line when it ends. */
  #logChange(): void {
    const { log, group, state, lastError: reason } = this.status;
    if (state === 'starting') return;
    if (state === 'active') {
      if (this.#warnedState !== null) this.#ports.logEvent('info', 'push resumed', { log, group });
      this.#troubleSinceMs = null;
      this.#warnedState = null;
      return;
    }
    const nowMs = performance.now();
    this.#troubleSinceMs ??= nowMs;
    const dueMs =
      state === 'backing-off'
        ? this.#warnedMs + BACKOFF_WARNING_EVERY_MS
        : this.#troubleSinceMs + WARN_AFTER_MS;
    if (state === this.#warnedState || nowMs < dueMs) return;
    this.#warnedState = state;
    this.#warnedMs = nowMs;
    const { event, effect, remedy } = WARNINGS[state];
    this.#ports.logEvent('warn', event, { log, group, reason, effect, remedy });
  }
}
