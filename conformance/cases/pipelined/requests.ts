// Sends one log's requests while the server may fail, and classifies each outcome.
import type { Context } from '../../engine/context.ts';
import { TimingFailure, UnexpectedStatus } from '../../engine/failure.ts';
import type { Client } from '../../net/client.ts';
import { OUTCOME_UNKNOWN, RETRIABLE } from '../../wire/errors.ts';
import type { InputOf, OpName, ResponseOf } from '../../wire/layouts.ts';

/** A refused request must have no effect (SL-ERR-5). One with an unknown outcome may have one. */
export type Outcome<K extends OpName> = ResponseOf<K> | 'refused' | 'unknown';

/** The state of one round, which all logs share. */
export interface Load {
  readonly syncMs: number;
  /** A fault or the crash has begun, so any request may fail. */
  isDisturbed: boolean;
  isOver: boolean;
  /** Resolves when the case begins to end the server. */
  readonly ending: Promise<void>;
}

export class Requests {
  readonly load: Load;
  readonly #t: Context;
  readonly #client: Client;
  #error: unknown = null;
  /** Appends behind a refused one can get SEQ_GAP or OFFSET_MISMATCH. */
  #hasRefusal = false;

  constructor(t: Context, client: Client, load: Load) {
    this.#t = t;
    this.#client = client;
    this.load = load;
  }

  get isOpen(): boolean {
    return this.#client.conn.ended === null;
  }

  /** Never rejects, so the caller can await it later. `finishBurst` throws instead. */
  async untilCrash<T>(steps: (client: Client) => Promise<T>): Promise<T | 'unknown'> {
    try {
      return await steps(this.#client);
    } catch (error) {
      const isCrash = error instanceof TimingFailure && !this.isOpen && this.load.isDisturbed;
      if (!isCrash) this.#error ??= error;
      return 'unknown';
    }
  }

  /** `allowed` is an error that needs no fault. */
  send<K extends OpName>(op: K, input: InputOf<K>, allowed?: string): Promise<Outcome<K>> {
    return this.untilCrash(async (client): Promise<Outcome<K>> => {
      const { error, fields, status } = await client.call(op, input);
      if (error === null) return fields;
      this.#hasRefusal ||= this.load.isDisturbed || (error.class & RETRIABLE) !== 0;
      if (!this.#hasRefusal && status !== allowed) {
        throw new UnexpectedStatus(`the response to ${op}`, 'OK', `${status}: ${error.message}`, status);
      }
      return (error.class & OUTCOME_UNKNOWN) === 0 ? 'refused' : 'unknown';
    });
  }

  async finishBurst(): Promise<void> {
    if (this.#error !== null) throw this.#error;
    if (this.#hasRefusal) await this.#t.pause(50);
    this.#hasRefusal = false;
  }

  close(): void {
    this.#client.conn.destroy();
  }
}
