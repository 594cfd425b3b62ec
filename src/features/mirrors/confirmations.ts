// Confirms that a mirror has everything that its source had at some time, for `sidelog log wait`.
//
// Invariant: a confirmation counts from the time at which it began, because all its requests were sent after that.
import type { MirrorReadiness } from '../../replica/context.ts';
import type { NodeService } from '../../serve/service.ts';
import { ProtocolError } from '../../wire/errors.ts';
import { Alarm } from '../forwards/alarm.ts';
import { ForwardError, oneLine } from '../forwards/retries.ts';

/** A confirmation continues after its request has been answered, so a slow link needs no long request. */
const ANSWER_AFTER_MS = 1_000;

export class Confirmations {
  /** The monotonic time at which the last successful confirmation began. */
  confirmedMs = -Infinity;
  readonly #service: NodeService;
  readonly #confirm: () => Promise<void>;
  #running: Promise<void> | null = null;
  /** Why the last confirmation failed, and when it began. */
  #failure: { readonly error: ForwardError | ProtocolError; readonly beganMs: number } | null = null;
  readonly #waiters = new Set<Alarm>();

  /** `confirm` asks the source, and resolves once the mirror has all that it reported. */
  constructor(service: NodeService, confirm: () => Promise<void>) {
    this.#service = service;
    this.#confirm = confirm;
  }

  /** Says whether the mirror has everything that its source had at the monotonic time `sinceMs`. */
  async since(sinceMs: number): Promise<MirrorReadiness> {
    if (this.confirmedMs < sinceMs) await this.#awaitNext();
    if (this.confirmedMs >= sinceMs) return { lacks: '', isHeld: false };
    if (this.#failure === null || this.#failure.beganMs < sinceMs)
      return { lacks: 'it is still copying', isHeld: false };
    const { error } = this.#failure;
    return { lacks: oneLine(error.message), isHeld: error instanceof ForwardError && error.kind === 'held' };
  }

  async #awaitNext(): Promise<void> {
    const alarm = new Alarm(this.#service.parts.deadlines);
    this.#waiters.add(alarm);
    this.#running ??= this.#run().finally(() => {
      this.#running = null;
      for (const waiter of this.#waiters) waiter.ring();
    });
    await alarm.sleep(this.#service.clockMs + ANSWER_AFTER_MS);
    this.#waiters.delete(alarm);
  }

  async #run(): Promise<void> {
    const beganMs = this.#service.clockMs;
    try {
      await this.#confirm();
      this.confirmedMs = beganMs;
      this.#failure = null;
    } catch (error) {
      if (!(error instanceof ForwardError || error instanceof ProtocolError)) throw error;
      this.#failure = { error, beganMs };
    }
  }
}
