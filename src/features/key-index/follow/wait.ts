// The deadline and the limits of a FETCH_KEY that may wait, on a node with or without a replica.
import { unpooled } from '../../../wire/bytes.ts';
import type { Client, Fetching } from '../../../serve/client.ts';
import { ErrorCode } from '../../../wire/errors.ts';
import type { FetchKeyRequest } from '../../../wire/keys.ts';
import { TIMEOUT_MS_MAX } from '../../../wire/limits.ts';
import { KEY_WAITS_MAX } from '../../../wire/session/open-requests.ts';

/** The limit on waiting reads bounds the memory of keys up to this size. Longer keys share a limit in bytes. */
const SHORT_KEY_SIZE = 256;
const LONG_KEY_BYTES_MAX = 8 * 1024 * 1024;

/** What the waits of one node share. */
export interface WaitContext {
  readonly clock: { monotonicMs(): number };
  longKeyBytes: number;
}

export class KeyWait {
  readonly client: Client;
  readonly id: number;
  readonly request: FetchKeyRequest;
  /** Monotonic milliseconds. */
  readonly deadlineMs: number;
  readonly #context: WaitContext;
  #isAdmitted = false;

  constructor(context: WaitContext, client: Client, id: number, request: FetchKeyRequest) {
    const { key, maxWaitMs = 0 } = request;
    this.client = client;
    this.id = id;
    this.request = { ...request, key: unpooled(key) };
    this.deadlineMs = context.clock.monotonicMs() + Math.min(maxWaitMs, TIMEOUT_MS_MAX);
    this.#context = context;
  }

  get leftMs(): number {
    if (this.client.session.draining || this.client.gone) return 0;
    return Math.max(0, Math.ceil(this.deadlineMs - this.#context.clock.monotonicMs()));
  }

  /** Counts the request as waiting until `end`. If a limit is reached, fails `read` and returns false. */
  admit(read: Fetching): boolean {
    if (this.#isAdmitted) return true;
    if (this.#context.longKeyBytes + this.#longKeySize > LONG_KEY_BYTES_MAX) {
      const message = `too many reads wait for keys of more than ${SHORT_KEY_SIZE} bytes: use shorter keys`;
      read.fail(ErrorCode.OVERLOADED, { retryAfterMs: 500, message });
    } else if (this.client.session.toWaiting(this.id, 'key')) {
      this.#isAdmitted = true;
      this.#context.longKeyBytes += this.#longKeySize;
    } else {
      read.fail(ErrorCode.TOO_MANY_INFLIGHT, { limit: KEY_WAITS_MAX });
    }
    return this.#isAdmitted;
  }

  end(): void {
    if (this.#isAdmitted) this.#context.longKeyBytes -= this.#longKeySize;
    this.#isAdmitted = false;
  }

  get #longKeySize(): number {
    const { length } = this.request.key;
    return length > SHORT_KEY_SIZE ? length : 0;
  }
}
