// A request that waits for a change of state, such as JOB_STATUS for a job's outcome.
// The connection treats it like a long-polling FETCH.
import type { Client, Fetching } from '../../serve/client.ts';
import type { NodeService } from '../../serve/service.ts';
import { NOT_QUEUED, type Waiting } from '../../serve/tasks.ts';
import { ErrorCode, type ErrorOptions } from '../../wire/errors.ts';
import type { Op } from '../../wire/ops.ts';

export class StatusWait implements Fetching, Waiting {
  bucket = NOT_QUEUED;
  deadlineMs = 0;
  waiting = false;
  /** True if the request has failed or was dropped, so that it must get no further response. */
  isAbandoned = false;
  readonly #service: NodeService;
  readonly #client: Client;
  readonly #op: Op;
  readonly #id: number;
  #untilMs: number;
  #wake: (() => void) | null = null;

  /** The caller must call `end`. */
  constructor(
    { service, client, op, id }: { service: NodeService; client: Client; op: Op; id: number },
    waitMs: number,
    kind: 'fetch' | 'key' = 'fetch',
  ) {
    this.#service = service;
    this.#client = client;
    this.#op = op;
    this.#id = id;
    this.#untilMs = service.clockMs + waitMs;
    client.fetches.set(id, this);
    if (waitMs === 0) return;
    this.waiting = client.session.toWaiting(id, kind);
    if (!this.waiting) this.fail(ErrorCode.TOO_MANY_INFLIGHT, { limit: client.waitsMax });
  }

  get leftMs(): number {
    if (this.#client.session.draining || this.#client.gone) return 0;
    return Math.max(0, Math.ceil(this.#untilMs - this.#service.clockMs));
  }

  /** Resolves after `ms`, or earlier at `expire` or when the wait is over. */
  pause(ms: number): Promise<void> {
    if (this.leftMs === 0) return Promise.resolve();
    return new Promise((resolve) => {
      this.#wake = resolve;
      this.deadlineMs = this.#service.clockMs + Math.min(ms, this.leftMs);
      this.#client.deadlines.add(this);
    });
  }

  expire(): void {
    this.#wake?.();
  }

  hurry(): void {
    this.#untilMs = 0;
    this.expire();
  }

  drop(): void {
    this.isAbandoned = true;
    this.end();
  }

  fail(code: ErrorCode, options: ErrorOptions = {}): void {
    this.drop();
    this.#client.fail(this.#id, this.#op, code, options);
  }

  end(): void {
    if (this.#client.fetches.get(this.#id) === this) this.#client.fetches.delete(this.#id);
    this.#client.deadlines.remove(this);
    this.hurry();
  }
}

/** The requests that wait for jobs of one group, by offset. */
export class StatusWaits {
  readonly #byOffset = new Map<number, Set<StatusWait>>();

  get isEmpty(): boolean {
    return this.#byOffset.size === 0;
  }

  add(offset: number, wait: StatusWait): void {
    this.#byOffset.set(offset, (this.#byOffset.get(offset) ?? new Set<StatusWait>()).add(wait));
  }

  remove(offset: number, wait: StatusWait): void {
    const waits = this.#byOffset.get(offset)!;
    waits.delete(wait);
    if (waits.size === 0) this.#byOffset.delete(offset);
  }

  /** Makes the requests for this job check its state now. */
  wake(offset: number): void {
    for (const wait of this.#byOffset.get(offset) ?? []) wait.expire();
  }
}
