// Keeps a burst of appends in the library, where it delays no EXTEND and its outcome stays known. Each log has a lane in
// call order, and the lanes take turns in the connection's window (send-window.ts). The queue outlives connections.
//
// Invariant: a request is first sent only after the earlier requests that it must follow (send-order.ts) were sent or
// have failed. A request that has nothing to wait for is written before `submit` returns.
import { ping } from '../../wire/messages.ts';
import { Op } from '../../wire/ops.ts';
import { performance, queueMicrotask, setImmediate } from '../timers.ts';
import type { ClientMachine } from './machine.ts';
import type { AnswerSink } from './pending.ts';
import { Lane, type Ticket, TicketList } from './send-lane.ts';
import { SendWindow } from './send-window.ts';

const NO_BYTES = Buffer.alloc(0);
/**
 * The end of a burst can fail all at once, because its deadline is near. Rejecting it in one turn of the event loop would
 * delay the appends in transit beyond their own deadlines.
 */
const FAILURES_PER_TURN_MAX = 100;

interface Outlet {
  readonly machine: ClientMachine;
  readonly window: SendWindow;
}

export class SendQueue {
  #outlet: Outlet | null = null;
  /** The logs that have a queued or an unanswered request. */
  readonly #lanes = new Map<string, Lane>();
  /** The lanes that have a queued request. */
  readonly #backlog = new Set<Lane>();
  /** The lanes that may be able to send, in the order of their turns. */
  readonly #turns = new Set<Lane>();
  /** The queued settlements and positions, and the claims behind them. */
  readonly #progress = new TicketList();
  #lastOrdinal = 0;
  #isDrainScheduled = false;
  /** How many queued requests have failed instead of being sent, in this turn of the event loop. */
  #failures = 0;

  /** True while a settlement or a position waits for appends. */
  get delaysProgress(): boolean {
    return this.#outlet !== null && this.#progress.first !== null;
  }

  /** How long an append has recently taken to reach the server, or 0 if the window was never full. */
  get transitMs(): number {
    return this.#outlet?.window.transitMs ?? 0;
  }

  connected(machine: ClientMachine, handshakeMs: number): void {
    this.#outlet = { machine, window: new SendWindow(machine.server!.maxInflight, handshakeMs) };
    for (const lane of this.#backlog) this.#turns.add(lane);
    this.#drain(false);
  }

  disconnected(): void {
    this.#outlet = null;
    for (const lane of this.#lanes.values()) {
      lane.disconnected();
      this.#update(lane);
    }
  }

  /** Sends a request now or later. A ticket that is submitted again keeps its place in call order. */
  submit(ticket: Ticket): void {
    if (ticket.ordinal === 0) this.#submitLast(ticket);
    else this.#requeue(ticket, false);
  }

  /** Reserves the place of a refused append until it is submitted again. */
  pause(ticket: Ticket): void {
    this.#requeue(ticket, true);
  }

  /** Makes the next `submit` of a refused append count as a new call. */
  forfeitPlace(ticket: Ticket): void {
    ticket.ordinal = 0;
  }

  /** Must be called when a sent request gets its last response or is lost, even after `withdraw`. */
  answered(ticket: Ticket): void {
    const { window, lane } = ticket;
    if (window === null || lane === null) return;
    ticket.window = null;
    if (window === this.#outlet?.window) {
      window.answered(ticket.position, performance.now());
      lane.count -= 1;
      lane.bytes -= ticket.bytes;
      if (ticket.isAbandoned) lane.abandoned -= 1;
    } else if (ticket.isAbandoned) return;
    else lane.strandedEnded();
    this.#changed(lane);
  }

  /** Ends a request. An unanswered append stays in the window, because the server still counts it. */
  withdraw(ticket: Ticket): void {
    const { list, window, lane } = ticket;
    if (list !== null) list.delete(ticket);
    else if (window === null || lane === null || ticket.isAbandoned) return;
    else {
      ticket.isAbandoned = true;
      if (window === this.#outlet?.window) lane.abandoned += 1;
      else lane.strandedEnded();
    }
    this.#changed(lane);
  }

  #submitLast(ticket: Ticket): void {
    ticket.ordinal = ++this.#lastOrdinal;
    const outlet = this.#outlet;
    const lane = this.#assignLane(ticket);
    if (outlet !== null && this.#maySkipQueue(ticket, outlet.window)) {
      this.#send(ticket, outlet);
      if (lane !== null && ticket.window === null) this.#update(lane);
      return;
    }
    (lane?.unsent ?? this.#progress).add(ticket);
    this.#changed(lane);
  }

  #maySkipQueue(ticket: Ticket, window: SendWindow): boolean {
    const { lane, order } = ticket;
    if (lane === null) return this.#progress.first === null && !this.#followsAppends(ticket);
    if (lane.blocker !== null) return false;
    return order === 'change' || (this.#turns.size === 0 && !window.isFull && window.admits(lane));
  }

  #requeue(ticket: Ticket, isPaused: boolean): void {
    ticket.isPaused = isPaused;
    const lane = this.#assignLane(ticket);
    if (ticket.list === null) (lane?.retries ?? this.#progress).add(ticket);
    this.#changed(lane);
  }

  #assignLane(ticket: Ticket): Lane | null {
    if (ticket.order === 'progress' || ticket.order === 'claim') return null;
    let lane = this.#lanes.get(ticket.log);
    if (lane === undefined) {
      lane = new Lane(ticket.log);
      this.#lanes.set(lane.log, lane);
    }
    ticket.lane = lane;
    return lane;
  }

  #followsAppends({ order, ordinal }: Ticket): boolean {
    if (order === 'claim') return false;
    for (const { blocker } of this.#backlog) if (blocker !== null && blocker.ordinal < ordinal) return true;
    return false;
  }

  /** Drains in a microtask, so that a refused append is back in its lane before the next one is sent. */
  #changed(lane: Lane | null): void {
    if (lane !== null) this.#update(lane);
    if (this.#isDrainScheduled || (this.#turns.size === 0 && this.#progress.first === null)) return;
    this.#isDrainScheduled = true;
    queueMicrotask(() => {
      this.#isDrainScheduled = false;
      this.#drain(true);
    });
  }

  #update(lane: Lane): void {
    if (lane.head !== null) {
      this.#backlog.add(lane);
      this.#turns.add(lane);
      return;
    }
    lane.isHeld = false;
    if (this.#backlog.delete(lane)) this.#turns.delete(lane);
    const isUnused = lane.count === 0 && lane.stranded === 0;
    if (isUnused && this.#lanes.get(lane.log) === lane) this.#lanes.delete(lane.log);
  }

  #drain(isDelayed: boolean): void {
    this.#sendProgress(isDelayed);
    // The loop also visits a lane that is added again.
    for (const lane of this.#turns) {
      if (!this.#takeTurn(lane, isDelayed)) return;
      if (this.#turns.delete(lane)) this.#turns.add(lane);
    }
  }

  /** Sends the lane's first request, and more if no other lane waits. Returns false if no lane can continue now. */
  #takeTurn(lane: Lane, isDelayed: boolean): boolean {
    do {
      const outlet = this.#outlet;
      if (outlet === null || this.#failures >= FAILURES_PER_TURN_MAX) return false;
      const ticket = lane.head!;
      const isAppend = ticket.order === 'append';
      if (isAppend && outlet.window.isFull) {
        this.#probe(outlet);
        return false;
      }
      if (lane.isHeld || ticket.isPaused || (isAppend && !outlet.window.admits(lane))) {
        // The response or the retry that the lane waits for gives it another turn.
        this.#turns.delete(lane);
        return true;
      }
      this.#sendQueued(ticket, outlet, isDelayed);
      if (lane.head === null) this.#update(lane);
      this.#sendProgress(isDelayed);
    } while (this.#turns.size === 1 && this.#turns.has(lane));
    return true;
  }

  #sendProgress(isDelayed: boolean): void {
    for (let ticket = this.#progress.first; ticket !== null; ticket = this.#progress.first) {
      if (this.#outlet === null || this.#followsAppends(ticket)) return;
      this.#sendQueued(ticket, this.#outlet, isDelayed);
    }
  }

  #sendQueued(ticket: Ticket, outlet: Outlet, isDelayed: boolean): void {
    ticket.list!.delete(ticket);
    ticket.wasDelayed = isDelayed;
    if (this.#send(ticket, outlet) || ++this.#failures > 1) return;
    setImmediate(() => {
      this.#failures = 0;
      this.#changed(null);
    });
  }

  #send(ticket: Ticket, { machine, window }: Outlet): boolean {
    if (!ticket.transmitter.transmit(machine)) return false;
    if (ticket.order !== 'append') return true;
    const lane = ticket.lane!;
    ticket.window = window;
    ticket.position = window.sent(ticket.bytes, performance.now());
    lane.count += 1;
    lane.bytes += ticket.bytes;
    return true;
  }

  #probe({ machine, window }: Outlet): void {
    if (!window.needsProbe) return;
    window.probeSent();
    const answer: AnswerSink['answer'] = (_tag, _frame, more) => {
      if (more) return;
      window.probeAnswered(performance.now());
      this.#changed(null);
    };
    const sink = { answer, lost: () => undefined, resends: true };
    machine.request(Op.PING, sink, 0, (w) => ping.write(w, { data: NO_BYTES }));
  }
}
