// Counts the consecutive records that an upstream has refused under one leader. A wrong signing key or client
// certificate gets the same response as a bad record, so only the number of refusals distinguishes the two.
import type { Rejection } from '../../replica/modules/forwards/forward-redrive.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { PARTLY_ACCEPTED } from './dead-letters/letter-format.ts';
import { type Failure, oneLine } from './retries.ts';
import { REFUSALS_IN_A_ROW } from '../../wire/forwards/forward-states.ts';
import type { ForwardSettings } from './settings.ts';

const CHECK_SETTINGS = "Check the forward's signing key, client certificate, URL and format";
const CHECK_TOPIC = "Check the topic's configs against the records' sizes, keys and times";

export class RefusalRun {
  length = 0;
  /** The time of the last refusal, in Unix ms. */
  atMs = 0;
  readonly #replica: LogReplica;
  readonly #settings: ForwardSettings;
  #last: Rejection | null = null;

  constructor(replica: LogReplica, settings: ForwardSettings) {
    this.#replica = replica;
    this.#settings = settings;
  }

  /** The problem to show in status, or null below REFUSALS_IN_A_ROW refusals. */
  get problem(): Omit<Failure, 'kind'> | null {
    if (this.length < REFUSALS_IN_A_ROW) return null;
    const { status, answer } = this.#last!;
    const refused = `${this.length} records in a row were refused${status === '' ? '' : ` with ${status}`}`;
    const retry = `"sidelog forward retry-dead ${this.#settings.name}"`;
    return {
      message: `${refused}, which points at the settings`,
      quote: answer,
      advice: `${this.#settings.kafka ? CHECK_TOPIC : CHECK_SETTINGS}, then send the dead letters again with ${retry}`,
    };
  }

  accepted(): void {
    this.length = 0;
  }

  /**
   * Returns null if the record should become a dead letter. Otherwise returns a failure that holds the
   * forward, which resends the record later. `wayOut` is the command that gives up the record anyway.
   */
  judge(rejection: Rejection, wayOut: string): Failure | null {
    if (rejection.reason === PARTLY_ACCEPTED) {
      this.accepted();
      return null;
    }
    if (this.#settings.onRefusals !== 'hold' || this.length + 1 < REFUSALS_IN_A_ROW) {
      this.count(rejection);
      return null;
    }
    this.#note(rejection, REFUSALS_IN_A_ROW);
    const problem = this.problem!;
    return { ...problem, kind: 'held', advice: `${problem.advice}. To skip this record, run "${wayOut}"` };
  }

  /** Counts a refusal whose record becomes a dead letter. */
  count(rejection: Rejection): void {
    this.#note(rejection, this.length + 1);
    if (this.length === REFUSALS_IN_A_ROW) this.#log(this.problem!);
  }

  #note(rejection: Rejection, length: number): void {
    this.length = length;
    this.#last = rejection;
    this.atMs = this.#replica.context.clock.nowMs();
  }

  #log({ message, quote = '', advice = '' }: Omit<Failure, 'kind'>): void {
    const { name: forward, log } = this.#settings;
    this.#replica.context.logEvent('error', 'forward is refused again and again', {
      forward,
      log,
      reason: message,
      answer: oneLine(quote),
      effect: 'each refused record becomes a dead letter, and writes continue',
      remedy: advice,
    });
  }
}
