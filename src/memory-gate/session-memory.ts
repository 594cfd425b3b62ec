// Charges the connections of the binary protocol to the node's memory budget. Requests and responses have separate
// gates. A connection may hold memory for a request while it waits for memory for a response, but not the reverse.
//
// Invariants: a large request reserves its whole size at once, so half-received requests never wait for each other.
// Small requests and responses never wait. While others wait, a holder that makes no progress is evicted.
import type { MemoryBudget } from '../node/memory-budget.ts';
import type { Transfer } from '../tls/stall-timer.ts';
import type { SessionMemory } from '../wire/session/ports.ts';
import { Budget, gateSizeMin, requestBytesMax, SMALL_SIZE } from './budget.ts';
import { MemoryGate, PROGRESS_SIZE } from './gate.ts';
import { Ticket } from './ticket.ts';

/** One read from a socket returns up to this much, so a wait could save no memory for a request of this size. */
const SOCKET_READ_SIZE = 64 * 1024;
/** The largest share of the node's buffers for unsent responses. */
const RESPONSE_SHARE = 1 / 2;
/** One read takes at most this share of the room for responses, so that two fit the share of a connection. */
const READ_SHARE = 1 / 8;

/** The connection whose memory is charged. */
export interface ChargedConnection {
  readonly output: Transfer;
  /** Whether the node reads from the socket, unless the session prevents it. */
  readonly isReadable: boolean;
  /** Closes the connection, which must then call `close`. */
  evict(): void;
}

/** What all connections of the binary protocol share. */
export class SessionGates {
  readonly requests: MemoryGate;
  readonly responses: MemoryGate;
  /** Counts the small buffers, which are never refused. */
  readonly small: Budget;
  #connectionCount = 0;

  constructor(node: MemoryBudget, maxBatch: number) {
    const budget = (sizeMax: number): Budget =>
      new Budget(gateSizeMin(maxBatch, node), sizeMax, node, 'connections');
    this.requests = new MemoryGate(budget(requestBytesMax(node)));
    this.responses = new MemoryGate(budget(RESPONSE_SHARE * node.plan.bufferBytes));
    this.small = budget(0);
  }

  /** Whether the gates need frequent ticks to find the connections that have stalled. */
  get isBusy(): boolean {
    return this.requests.hasWaiters || this.responses.hasWaiters;
  }

  open(connection: ChargedConnection, onRoom: () => void): SessionMemory {
    return new ConnectionMemory(this, `connection ${++this.#connectionCount}`, connection, onRoom);
  }

  tick(nowMs: number): void {
    this.requests.tick(nowMs);
    this.responses.tick(nowMs);
  }
}

class ConnectionMemory implements SessionMemory {
  readonly #gates: SessionGates;
  readonly #onRoom: () => void;
  readonly #request: Ticket;
  readonly #response: Ticket;
  /** The received bytes that are not handled yet, and the bytes that are not sent yet. */
  #inputBytes = 0;
  #outputBytes = 0;
  /** The part of those bytes that is charged to `small`, and the part that is charged to the response ticket. */
  #smallBytes = 0;
  #responseBytes = 0;
  /** Whether a read was refused while earlier responses were unsent. It is repeated once they are sent. */
  #awaitsOutput = false;
  #isClosed = false;

  constructor(gates: SessionGates, source: string, connection: ChargedConnection, onRoom: () => void) {
    const ticket = (gate: MemoryGate, isWaiting: () => boolean, moved: () => number): Ticket =>
      new Ticket(gate, {
        source,
        isClosed: false,
        get isWaitingForPeer(): boolean {
          return isWaiting();
        },
        get bytesMoved(): number {
          return moved();
        },
        evict: (): void => connection.evict(),
      });
    const { output } = connection;
    this.#gates = gates;
    this.#onRoom = onRoom;
    this.#request = ticket(
      gates.requests,
      () => connection.isReadable && this.#inputBytes < this.#request.reservedBytes,
      () => Math.floor(this.#inputBytes / PROGRESS_SIZE),
    );
    this.#response = ticket(
      gates.responses,
      () => this.#responseBytes > 0 && output.isWaitingForPeer,
      () => output.bytesMoved,
    );
  }

  get mayReceive(): boolean {
    return !this.#request.isRefused;
  }

  get wantsData(): boolean {
    if (this.#awaitsOutput || this.#response.isRefused) return false;
    return this.#responseBytes === 0 || this.#response.hasRoom(SMALL_SIZE);
  }

  readSizeMax(): number {
    const gate = this.#gates.responses;
    const size = Math.floor(READ_SHARE * gate.budget.capacity);
    if (this.#response.reservedBytes > 0) return this.#response.reservedBytes;
    if (this.#responseBytes > 0 || this.#response.hasRoom(size)) return size;
    gate.hasRefused = true;
    return SMALL_SIZE;
  }

  setInput(bytes: number, frameSize: number): void {
    if (this.#isClosed) return;
    const ticket = this.#request;
    const isNextFrame = bytes < this.#inputBytes || frameSize !== ticket.reservedBytes + ticket.wantedBytes;
    if (isNextFrame && ticket.reservedBytes + ticket.wantedBytes > 0) this.#releaseRequest();
    this.#inputBytes = bytes;
    // A client cannot reserve memory by sending only a header.
    const isLarge = frameSize > SOCKET_READ_SIZE && bytes > SMALL_SIZE;
    if (isLarge && isNextFrame) this.#reserve(ticket, frameSize);
    this.#countSmall();
  }

  setOutput(bytes: number): void {
    if (this.#isClosed) return;
    const responseBytes = bytes > SMALL_SIZE ? bytes : 0;
    const change = responseBytes - this.#responseBytes;
    this.#outputBytes = bytes;
    this.#responseBytes = responseBytes;
    if (change > 0) this.#response.watch();
    this.#response.add(change);
    this.#countSmall();
    if (change >= 0) return;
    if (responseBytes === 0) this.#awaitsOutput = false;
    this.#onRoom();
  }

  admitData(size: number): boolean {
    const ticket = this.#response;
    if (size <= SMALL_SIZE || this.#isClosed) return true;
    if (ticket.isRefused) return false;
    if (this.#responseBytes > 0 && size > ticket.reservedBytes && !ticket.hasRoom(size)) {
      // A client that does not read must not be granted more memory.
      this.#awaitsOutput = true;
      return false;
    }
    if (size > ticket.reservedBytes && !this.#reserve(ticket, size)) return false;
    ticket.commit(0);
    return true;
  }

  releaseUnused(): void {
    if (!this.#response.isRefused) this.#response.commit(0);
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#releaseRequest();
    this.#request.unwatch();
    this.#response.unwatch();
    this.#response.cancel();
    this.#response.release(this.#responseBytes);
    this.#gates.small.release(this.#smallBytes);
  }

  /** Returns false if the ticket has to wait. `onRoom` is then called when it has the reservation. */
  #reserve(ticket: Ticket, size: number): boolean {
    ticket.watch();
    if (ticket.reserve(size)) return true;
    void this.#waitForRoom(ticket);
    return !ticket.isRefused;
  }

  async #waitForRoom(ticket: Ticket): Promise<void> {
    while (ticket.isRefused && !this.#isClosed) await ticket.wait();
    if (this.#isClosed) return;
    this.#countSmall();
    this.#onRoom();
  }

  #releaseRequest(): void {
    this.#request.cancel();
    this.#request.reserve(0);
  }

  #countSmall(): void {
    const unreserved = Math.max(0, this.#inputBytes - this.#request.reservedBytes);
    const bytes = unreserved + this.#outputBytes - this.#responseBytes;
    if (bytes !== this.#smallBytes) this.#gates.small.add(bytes - this.#smallBytes);
    this.#smallBytes = bytes;
  }
}
