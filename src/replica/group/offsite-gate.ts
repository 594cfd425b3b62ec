// Connects the Raft group of a sole voter to the node's bucket. If acks wait for the bucket, the bucket acts
// as the majority: entries are durable once the bucket has them. The bucket also confirms linearizable reads,
// because a sole voter would not notice that another node has taken over.
import type { OffsiteLog } from '../offsite.ts';
import type { RaftReads } from './feed.ts';

interface GateEvents {
  stored(index: number, term: number): void;
  confirmed(ticket: number): void;
  refusalChanged(): void;
  /** Called when nothing more can be committed. */
  ended(reason: string): void;
}

export class OffsiteGate {
  readonly holdsAcks: boolean;
  /**
   * The bucket's refusal as of the last tick, so that the group's condition does not change within a turn.
   */
  refusal: string;
  readonly #log: OffsiteLog;
  readonly #reads: RaftReads;
  readonly #events: GateEvents;
  /** The latest check that this node still owns the bucket, and the newest read that waits for it. */
  #asked: { readonly confirmation: Promise<void>; ticket: number } | null = null;
  #isClosed = false;

  constructor(log: OffsiteLog, reads: RaftReads, events: GateEvents) {
    this.holdsAcks = log.offsite.holdsAcks;
    this.refusal = log.offsite.refusal;
    this.#log = log;
    this.#reads = reads;
    this.#events = events;
  }

  /** Starts watching the bucket. Call this once the replica is ready for events. */
  begin(): void {
    this.#log.watch({ stored: this.#events.stored, ended: () => this.#end() });
  }

  close(): void {
    this.#isClosed = true;
    this.#log.close();
  }

  tick(): void {
    const { refusal } = this.#log.offsite;
    if (refusal === this.refusal) return;
    this.refusal = refusal;
    this.#events.refusalChanged();
  }

  requestRead(): number {
    const ticket = this.#reads.takeUnconfirmed();
    const confirmation = this.#log.offsite.confirm();
    if (this.#asked?.confirmation === confirmation) {
      this.#asked.ticket = ticket;
      return ticket;
    }
    const asked = { confirmation, ticket };
    this.#asked = asked;
    // If the confirmation fails, the group has ended, and that fails the waiting reads.
    confirmation.then(
      () => this.#confirm(asked.ticket),
      () => {},
    );
    return ticket;
  }

  #confirm(ticket: number): void {
    if (this.#isClosed || ticket <= this.#reads.confirmed) return;
    this.#reads.confirmed = ticket;
    this.#events.confirmed(ticket);
  }

  #end(): void {
    this.refusal = this.#log.offsite.refusal;
    this.#events.ended(this.refusal);
  }
}
