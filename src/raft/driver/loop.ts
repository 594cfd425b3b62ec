// Runs the core of one replica: gives it inputs one at a time, and carries out their effects in the order that
// effects.ts states: store, send, tell. Only src/raft/driver has promises; the rest of src/raft has none.
//
// The loop decides nothing and remembers nothing about leadership. The core knows who leads and what is committed, and
// the group (replica/group/group.ts) knows what follows from that.
//
// Proposals are counted, not passed on one by one. The log gives each its index at once. The core is told of the range
// before any other input, or at the end of the turn, so a proposal costs one addition.
//
// Invariants: I3, because promises wait inside the core until the loop reports what is durable; a completion counts
// only for the log on which it was begun.
import { assert } from '../../wire/assert.ts';
import { decodeMessage } from '../codec.ts';
import type { Effects } from '../effects.ts';
import { RaftNode } from '../node.ts';
import type { RaftOptions } from '../state.ts';
import { MessageKind } from '../types.ts';
import type { Index, Message, ReplicaId, Term } from '../types.ts';
import { HardStateWriter, LogQueue, Sender } from './outputs.ts';
import type { LogPort, LoopPorts, LoopSink } from './ports.ts';

export type LoopOptions = Omit<RaftOptions, 'view'>;

/** Messages and completions that could not be used. */
export interface LoopCounters {
  malformed: number;
  staleCompletions: number;
}

export class RaftLoop {
  readonly core: RaftNode;
  readonly counters: LoopCounters = { malformed: 0, staleCompletions: 0 };
  /** After `close` the loop does nothing more and tells nobody. */
  closed = false;

  readonly #log: LogPort;
  readonly #sink: LoopSink;
  readonly #defer: (task: () => void) => void;
  readonly #hardState: HardStateWriter;
  readonly #queue: LogQueue;
  readonly #sender: Sender;
  /** Proposals that are in the log, and that the core does not know of yet. */
  #unannounced = 0;
  #running = false;
  #deferred = false;
  /** Replicas that failed to catch up. The core is told at the next tick, and tries again. */
  #failedCatchUps: ReplicaId[] = [];
  readonly #deferredRun: () => void;

  constructor(options: LoopOptions, ports: LoopPorts) {
    const { log, sink, defer } = ports;
    this.#log = log;
    this.#sink = sink;
    this.#defer = defer;
    this.#queue = new LogQueue(log);
    this.#sender = new Sender(log, ports.transport, ({ to, toIndex }, bytes) => {
      const isPaced = (): boolean => !this.closed && this.core.isBacklog(to, toIndex);
      return isPaced() ? ports.pace?.after(bytes, isPaced) : undefined;
    });
    this.#hardState = new HardStateWriter(ports.hardState, {
      hardStateStored: (sequence) => void this.input((core) => core.hardStatePersisted(sequence)),
      hardStateFailed: (full) => {
        this.#sink.notStored(full);
        if (!full) this.stop();
      },
    });
    this.#deferredRun = () => {
      this.#deferred = false;
      this.#run();
    };
    this.core = new RaftNode({ ...options, view: log });
  }

  /** Carries out the effects of the start. Called once, when the sink is ready. */
  start(): void {
    this.#run();
  }

  /** Stops the loop. A write under way ends by itself. */
  close(): void {
    this.closed = true;
    this.#hardState.end();
    this.#sender.end();
  }

  /** Whether an entry may be appended now: this replica leads, and the core knows the whole log. */
  get accepts(): boolean {
    const { core } = this;
    // If the core has made entries that are not in the log yet, they have the next indexes.
    const inStep = this.#queue.empty && core.lastIndex + this.#unannounced === this.#log.lastIndex;
    return core.takesProposals && inStep && this.#log.ready && !this.closed;
  }

  /** Highest entry that any other node may have seen. */
  get sentIndex(): Index {
    return this.#sender.sentIndex;
  }

  // Inputs

  /** One entry was appended to the log in the core's term. Called only while `accepts`. */
  proposed(): void {
    this.#unannounced++;
    // A replica that is alone has nobody to send it to, so the core is told with the completion of the write.
    if (!this.#deferred && !this.core.isAlone) this.#runLater();
  }

  #announce(): void {
    const count = this.#unannounced;
    if (count === 0) return;
    this.#unannounced = 0;
    const from = this.core.propose(count);
    assert(from > 0 && from + count - 1 === this.#log.lastIndex, 'the core counts what the log holds');
  }

  /**
   * Gives the core an input. Its effects are carried out at once, or at the end of the turn together with those of
   * other inputs. Null when the loop is closed; then nothing happens.
   */
  input<T>(give: (core: RaftNode) => T, carryOut: 'now' | 'endOfTurn' = 'now'): T | null {
    if (this.closed) return null;
    this.#announce();
    const result = give(this.core);
    this.#ended(carryOut === 'now');
    return result;
  }

  /** One message that fills buffer[start, end), as a peer sent it. The buffer is kept until it is written. */
  receive(buffer: Buffer, start = 0, end = buffer.length): void {
    if (this.closed) return;
    const message = this.#verified(decodeMessage(buffer, start, end));
    if (message === null) this.counters.malformed++;
    else this.input((core) => core.receive(message), 'endOfTurn');
  }

  #verified(message: Message | null): Message | null {
    if (message === null || message.kind !== MessageKind.Append || message.toIndex < message.fromIndex) return message;
    const configs = this.#log.inspect(message);
    if (configs === null) return null;
    return configs.length === 0 ? message : { ...message, configs };
  }

  /** `elapsedMs`: real time since the last tick. The caller reads waiting messages first. */
  tick(elapsedMs: number): void {
    const { core } = this;
    // A leader that is alone sends no heartbeats, so its idle log costs nothing.
    if (core.isAlone && core.role === 'leader') return;
    // While it sleeps its clock may stand still: the input that wakes it says how long the peer was silent.
    if (core.asleep && this.#unannounced === 0) return;
    this.input(() => {
      for (const replicaId of this.#failedCatchUps.splice(0)) core.catchUpFailed(replicaId);
      core.tick(elapsedMs);
    });
  }

  /**
   * Returns the sequence that `reads` or `readsFailedTo` of the effects will name; 0 = no leader is known. Tells the
   * sink nothing.
   */
  requestRead(): number {
    if (this.closed) return 0;
    this.#announce();
    const sequence = this.core.requestRead();
    if (!this.#deferred) this.#runLater();
    return sequence;
  }

  catchUpFailed(replicaId: ReplicaId): void {
    this.#failedCatchUps.push(replicaId);
  }

  /**
   * Makes a sole voter campaign now. Not while a term waits to be stored, because each attempt would raise the term.
   */
  campaign(): void {
    if (!this.#hardState.missing) this.input((core) => core.campaign());
  }

  /** Tries again to store the term and vote that a full disk did not take. */
  retry(): void {
    this.#hardState.retry();
  }

  /** A write or a sync has failed, so this replica makes no more promises. */
  stop(): void {
    this.input((core) => {
      this.#queue.drop();
      core.setServing('stopped');
    });
  }

  // What the log says

  /** Everything up to (index, term) is on disk, as of the log's generation `generation`. */
  logDurable(index: Index, term: Term, generation: number): void {
    if (this.closed) return;
    this.#announce();
    // A completion of an older generation is about other entries. The log reports again what is durable after a
    // truncation.
    const current = generation === this.#log.generation && this.core.persisted(index, term, this.#queue.generation);
    if (!current) this.counters.staleCompletions++;
    this.#ended(true);
  }

  /** `LogPort.ready` has become true again. */
  logReady(): void {
    if (this.closed) return;
    this.#queue.go();
    this.#ended(true);
  }

  /** The disk is full: the log has dropped what is not durable, and is not `ready` until that is synced. */
  logCut(): void {
    if (this.closed) return;
    // The dropped proposals were never sent.
    this.#unannounced = 0;
    // Effects that the core has ready refer to the log as it was, so they are carried out first.
    this.#run();
    const waitingCut = this.#queue.drop();
    this.core.tailCut(Math.min(this.#log.lastIndex, this.core.lastIndex, waitingCut));
    this.#ended(true);
  }

  // The loop

  /** Tells the sink of an input, and runs the loop now or at the end of the turn. */
  #ended(now: boolean): void {
    this.#sink.changed();
    if (now) this.#run();
    else if (!this.#deferred) this.#runLater();
  }

  #runLater(): void {
    this.#deferred = true;
    this.#defer(this.#deferredRun);
  }

  #run(): void {
    // The sink may give an input while it is told something. The effects of that come in the next round.
    if (this.#running) {
      if (!this.#deferred) this.#runLater();
      return;
    }
    if (this.closed) return;
    this.#running = true;
    try {
      this.#announce();
      this.#carryOut(this.core.flush());
    } finally {
      this.#running = false;
    }
  }

  #carryOut(effects: Effects): void {
    if (effects.role !== null && effects.role.role === 'leader') this.#sender.sentIndex = 0;
    if (effects.hardState !== null) this.#hardState.store(effects.hardState);
    if (effects.log.length > 0) {
      this.#queue.take(effects.log);
      this.#sink.changed();
    }
    this.#sender.send(effects.messages);
    this.#sink.decided(effects);
  }
}
