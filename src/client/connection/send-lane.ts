// The data structures of the send queue (send-queue.ts): a request's ticket, a list of tickets, and the lane of one log.
import type { ClientMachine } from './machine.ts';
import type { SendOrder } from './send-order.ts';
import type { SendWindow } from './send-window.ts';

export interface Transmitter {
  /** Writes the request. Returns false if the request has failed instead. Must not throw. */
  transmit(machine: ClientMachine): boolean;
}

/** The place of one request in the queue. Only the queue changes it. */
export class Ticket {
  readonly transmitter: Transmitter;
  readonly order: SendOrder;
  readonly log: string;
  readonly bytes: number;
  /** The position in call order. It is 0 until the ticket is submitted. */
  ordinal = 0;
  /** True during the pause before a retry. */
  isPaused = false;
  /** True if the request waited for more than a connection before it was last sent. */
  wasDelayed = false;
  /** The list in which the ticket waits, and its neighbors there. */
  list: TicketList | null = null;
  previous: Ticket | null = null;
  next: Ticket | null = null;
  lane: Lane | null = null;
  /** The window in which an append counts until its response arrives. */
  window: SendWindow | null = null;
  position = 0;
  /** True if the append is unanswered, and its caller no longer waits. */
  isAbandoned = false;

  constructor(transmitter: Transmitter, order: SendOrder, log: string, bytes: number) {
    this.transmitter = transmitter;
    this.order = order;
    this.log = log;
    this.bytes = bytes;
  }
}

/** A linked list in call order. */
export class TicketList {
  first: Ticket | null = null;
  #last: Ticket | null = null;
  /** Retries return in call order, so the search for a place starts at the previous insertion. */
  #inserted: Ticket | null = null;

  add(ticket: Ticket): void {
    const previous = this.#predecessorOf(ticket.ordinal);
    const next = previous === null ? this.first : previous.next;
    this.#join(previous, ticket);
    this.#join(ticket, next);
    ticket.list = this;
    this.#inserted = ticket;
  }

  delete(ticket: Ticket): void {
    this.#join(ticket.previous, ticket.next);
    if (this.#inserted === ticket) this.#inserted = ticket.previous;
    ticket.list = ticket.previous = ticket.next = null;
  }

  #predecessorOf(ordinal: number): Ticket | null {
    if (this.#last === null || this.#last.ordinal < ordinal) return this.#last;
    let previous = this.#inserted !== null && this.#inserted.ordinal < ordinal ? this.#inserted : null;
    let next = previous === null ? this.first : previous.next;
    for (; next !== null && next.ordinal < ordinal; next = next.next) previous = next;
    return previous;
  }

  #join(previous: Ticket | null, next: Ticket | null): void {
    if (previous === null) this.first = next;
    else previous.next = next;
    if (next === null) this.#last = previous;
    else next.previous = previous;
  }
}

/** The queued and the unanswered requests of one log. */
export class Lane {
  readonly log: string;
  readonly unsent = new TicketList();
  /** Requests that were refused or lost. They precede the unsent ones. */
  readonly retries = new TicketList();
  /** The unanswered appends on the current connection. `abandoned` is a part of `count`. */
  count = 0;
  bytes = 0;
  abandoned = 0;
  /** The unanswered appends on earlier connections, unless they are abandoned. */
  stranded = 0;
  /** True while the lane waits for its stranded appends, which the next connection could otherwise overtake. */
  isHeld = false;

  constructor(log: string) {
    this.log = log;
  }

  get head(): Ticket | null {
    return this.retries.first ?? this.unsent.first;
  }

  /**
   * The first ticket that a later request must not overtake. A paused retry does not count, because a log without a
   * leader would then delay every settlement of the client.
   */
  get blocker(): Ticket | null {
    const retry = this.retries.first;
    return retry === null || retry.isPaused ? this.unsent.first : retry;
  }

  disconnected(): void {
    this.stranded += this.count - this.abandoned;
    this.count = this.bytes = this.abandoned = 0;
    this.isHeld = this.stranded > 0 && this.unsent.first !== null;
  }

  strandedEnded(): void {
    this.stranded -= 1;
    if (this.stranded === 0) this.isHeld = false;
  }
}
