// Carries out three kinds of effects of the core: storing term and vote, changing the log, and sending messages. The
// loop (loop.ts) calls them in order. None of them decides what may be sent before a sync: such messages wait in the
// core (raft/send.ts).
import { assert } from '../../wire/assert.ts';
import { encodeMessage, sizeOf } from '../codec.ts';
import type { AppendOp, LogOp } from '../effects.ts';
import { MessageKind } from '../types.ts';
import type { Append, HardState, Index, Message, NodeId } from '../types.ts';
import type { EndTurn, HardStatePort, LogPort, Transport } from './ports.ts';

export interface HardStateEvents {
  hardStateStored(sequence: number): void;
  hardStateFailed(full: boolean): void;
}

/**
 * Stores term and vote: one write at a time, and then the newest that is wanted.
 *
 * Invariant: a sequence is reported as stored only when its value, or a later one, is on disk.
 */
export class HardStateWriter {
  readonly #port: HardStatePort;
  readonly #events: HardStateEvents;
  #wanted: HardState | null = null;
  #storedSequence = 0;
  #busy = false;
  /** A write has failed for ever, or the loop was closed. */
  #ended = false;

  constructor(port: HardStatePort, events: HardStateEvents) {
    this.#port = port;
    this.#events = events;
  }

  store(state: HardState): void {
    this.#wanted = state;
    this.retry();
  }

  /** Writes again what a full disk did not take. */
  retry(): void {
    if (this.#busy || this.#ended || !this.missing) return;
    this.#busy = true;
    void this.#write();
  }

  /** Whether the newest term and vote are not on disk yet. */
  get missing(): boolean {
    return this.#wanted !== null && this.#wanted.sequence > this.#storedSequence;
  }

  end(): void {
    this.#ended = true;
  }

  async #write(): Promise<void> {
    const { term, vote, sequence } = this.#wanted!;
    const result = await this.#port.put(term, vote);
    this.#busy = false;
    if (this.#ended) return;
    if (result !== 'stored') {
      if (result === 'failed') this.#ended = true;
      this.#events.hardStateFailed(result === 'full');
      return;
    }
    this.#storedSequence = sequence;
    this.#events.hardStateStored(sequence);
    this.retry();
  }
}

/**
 * Truncates and appends as the core wants, in its order. Most of it is done at once. Operations wait here while the log
 * cannot take them: when a truncation still reads its place from disk, or while the log is truncated after a full disk.
 *
 * Invariant: `generation` is the core's number for what the log holds now. So a completion that is current for the log
 * is current for the core under this number, and under no other (the ABA problem).
 */
export class LogQueue {
  generation = 1;
  readonly #log: LogPort;
  readonly #waiting: LogOp[] = [];

  constructor(log: LogPort) {
    this.#log = log;
  }

  /** Whether nothing waits, so that the log is as the core knows it. */
  get empty(): boolean {
    return this.#waiting.length === 0;
  }

  take(ops: readonly LogOp[]): void {
    for (let i = 0; i < ops.length; i++) this.#waiting.push(ops[i]!);
    if (this.#waiting.length > 0) this.go();
  }

  /** Does what the log can take now. */
  go(): void {
    while (this.#waiting.length > 0) {
      const op = this.#waiting[0]!;
      const nothingToCut = op.kind === 'truncate' && op.afterIndex >= this.#log.lastIndex;
      if (!this.#log.ready && !nothingToCut) return;
      if (op.kind === 'truncate') this.#truncate(op.afterIndex, nothingToCut);
      else this.#append(op);
      // It stays first until the log is truncated; only then does its generation count.
      if (!this.#log.ready && !nothingToCut) return;
      this.generation = op.generation;
      this.#waiting.shift();
    }
  }

  #truncate(afterIndex: Index, nothingToCut: boolean): void {
    if (!nothingToCut) this.#log.truncateAfter(afterIndex);
  }

  #append(op: AppendOp): void {
    const log = this.#log;
    assert(op.from === log.lastIndex + 1, 'entries follow each other without a gap');
    if (op.source === 'noop') log.appendNoop(op.term);
    else if (op.source === 'config') log.appendConfig(op.term, op.config!);
    else log.appendFrom(op.message!, op.from, op.to);
    assert(log.lastIndex === op.to, 'the log holds what the core believes');
  }

  /** Drops what waits, because the log has truncated itself. Returns the lowest end of the truncations among it. */
  drop(): Index {
    let lowest = Infinity;
    for (const op of this.#waiting) if (op.kind === 'truncate') lowest = Math.min(lowest, op.afterIndex);
    this.#waiting.length = 0;
    return lowest;
  }
}

/** Is told of an Append that was sent after a read. The next one to its node waits for the promise, if there is one. */
type Pause = (sent: Append, bytes: number) => Promise<void> | undefined;

/**
 * Gives messages to the transport, and Appends their bytes: at once if these are in memory, else after a read. Appends
 * to one node leave in order, because one that overtook another would look like a gap. While too much is under way to a
 * node, they wait as ranges, without their bytes.
 *
 * Invariant: the bytes sent are the entries that the message names, of the log as it was when the core made the
 * message. If the log was truncated during a read, the message is dropped; the core sends again.
 */
export class Sender {
  /** Highest entry that any other node may have been sent. */
  sentIndex: Index = 0;
  readonly #log: LogPort;
  readonly #transport: Transport;
  readonly #pause: Pause;
  /** Appends that wait for a read or for their turn, by the node they are for. */
  readonly #lanes = new Map<NodeId, Append[]>();
  #ended = false;

  constructor(log: LogPort, transport: Transport, pause: Pause) {
    this.#pause = pause;
    this.#log = log;
    this.#transport = transport;
  }

  send(messages: readonly Message[]): void {
    for (let i = 0; i < messages.length; i++) this.#sendOne(messages[i]!);
  }

  /** Stops sending. */
  end(): void {
    this.#ended = true;
  }

  #sendOne(message: Message): void {
    const { toNode } = message;
    const isEmpty = message.kind !== MessageKind.Append || message.toIndex < message.fromIndex;
    const lane = message.kind === MessageKind.Append ? this.#lanes.get(toNode) : undefined;
    if (isEmpty) {
      // If it overtook those that wait here, it would look like a gap, and all of them would be sent again.
      if (lane === undefined) this.#transport.send(toNode, encodeMessage(message));
      return;
    }
    // These entries still wait for a truncation. The next heartbeat finds out that the follower lacks them.
    if (message.toIndex > this.#log.lastIndex) return;
    if (lane !== undefined) {
      // The core retransmits, so it counts the waiting Appends as lost. Sending them too would only delay this one.
      if (message.fromIndex <= (lane.at(-1)?.toIndex ?? 0)) lane.length = 0;
      lane.push(message);
      return;
    }
    const turn = this.#transport.turn?.(toNode) ?? null;
    const body = turn === null ? this.#log.read(message.fromIndex, message.toIndex) : null;
    if (body !== null) this.#sendAppend(message, body);
    else void this.#sendInTurn(message, turn);
  }

  #sendAppend(message: Append, body: readonly Buffer[]): void {
    this.sentIndex = Math.max(this.sentIndex, message.toIndex);
    this.#transport.send(message.toNode, encodeMessage(message, body));
  }

  async #sendInTurn(first: Append, firstTurn: Promise<EndTurn | null> | null): Promise<void> {
    const node = first.toNode;
    const lane = [first];
    this.#lanes.set(node, lane);
    const { generation } = this.#log;
    let turn = firstTurn;
    while (lane.length > 0) {
      const end = turn === null ? noTurn : await turn;
      if (end === null) break;
      const message = lane.shift()!;
      const bytes = await this.#loadAndSend(message, generation);
      end();
      // After a gap the follower would reject the rest.
      if (bytes === 0) break;
      const pause = this.#pause(message, bytes);
      if (pause !== undefined) await pause;
      // A turn that was taken must be ended, so none is taken without a message to send.
      turn = lane.length === 0 ? null : (this.#transport.turn?.(node) ?? null);
    }
    this.#lanes.delete(node);
  }

  /** Resolves with the bytes of entries that were sent. */
  async #loadAndSend(message: Append, generation: number): Promise<number> {
    // After a truncation those indexes hold other entries.
    const isCurrent = (): boolean => !this.#ended && this.#log.generation === generation;
    const body = isCurrent() ? await this.#log.load(message.fromIndex, message.toIndex) : null;
    if (body === null || !isCurrent()) return 0;
    this.#sendAppend(message, body);
    return sizeOf(body);
  }
}

function noTurn(): void {}
