// The replicated state of one log: what every replica must agree on besides the records.
//
// It is a pure state machine. It changes only by the committed entry that follows the last one applied, and two
// replicas that applied the same entries have the same state, byte for byte (snapshot.ts). It admits nothing: a leader
// judges requests before it proposes them (judge.ts). So an entry that does not fit means that log and state disagree,
// and the replica stops with a StateError before anything has changed.
//
// Invariants: I6 entries are applied one by one, in order; I8 offsets are dense; I11 append_time never goes down;
// logStart ≤ nextOffset; the fence only rises.
import { unpooled } from '../wire/bytes.ts';
import { assert, unreachable } from '../wire/assert.ts';
import * as batch from '../wire/batch.ts';
import { BATCH_HEADER_SIZE, ID_SIZE, POSITIONS_MAX, PRODUCER_WINDOW, PRODUCERS_MAX } from '../wire/limits.ts';
import type { CommandMachine } from './commands.ts';
import { isNoted, noteOf } from '../wire/streams/stream.ts';
import type { StreamNote } from '../wire/streams/stream.ts';
import { ControlType, decodeControl, StateError } from './control.ts';
import type { Control, PositionUpdate } from './control.ts';
import { ModuleStates } from './modules/states.ts';
import { PositionTable } from './positions.ts';
import { ProducerTable } from './producers.ts';
import type { Producer } from './producers.ts';
import { StreamState } from './streams.ts';

/** Table sizes. All replicas of a log must have the same; they are part of a snapshot. */
export interface StateLimits {
  readonly producersMax: number;
  readonly positionsMax: number;
  /** Batches kept per producer. */
  readonly window: number;
}

export const STATE_LIMITS: StateLimits = {
  producersMax: PRODUCERS_MAX,
  positionsMax: POSITIONS_MAX,
  window: PRODUCER_WINDOW,
};

export class ReplicaState {
  readonly logUid: Buffer;
  readonly limits: StateLimits;
  readonly producers: ProducerTable;
  readonly positions: PositionTable;
  readonly stream: StreamState;
  readonly modules = new ModuleStates();
  /** The last applied entry; 0 = none. */
  appliedIndex = 0;
  appliedTerm = 0;
  /** append_time of the last applied entry. */
  appliedTime = 0;
  /** The offset that the next record gets: at appliedIndex, so of committed records only. */
  nextOffset = 0;
  #lastRecordTerm = 0;
  /** First record that is kept. */
  logStart = 0;
  /** The highest token so far, which may be lifted (modules/lifted-fence.ts); 0 = none. */
  fence = 0;
  /** The newest applied CONFIG entry and its data; 0 and null before the first. */
  configIndex = 0;
  configuration: Buffer | null = null;
  /** The log was deleted: no record, and nothing that a client asks for, comes after this. */
  isSealed = false;
  /** What a snapshot says of the log's own state machine, until one is plugged in. */
  image: Buffer | null = null;
  /** Told the outcome of each command. */
  onCommand: (index: number, outcome: unknown) => void = () => {};
  #machine: CommandMachine | null = null;

  constructor(logUid: Buffer, limits: StateLimits = STATE_LIMITS) {
    assert(logUid.length === ID_SIZE, 'a log uid has 16 bytes');
    this.logUid = unpooled(logUid);
    this.limits = limits;
    this.producers = new ProducerTable(limits.producersMax, limits.window);
    this.positions = new PositionTable(limits.positionsMax);
    this.stream = new StreamState(limits.producersMax);
  }

  /** The log's own state machine; null for a log of records only. */
  get machine(): CommandMachine | null {
    return this.#machine;
  }

  /** Plugs in the log's own state machine, before any command is applied. @throws StateError BAD_SNAPSHOT */
  plugIn(machine: CommandMachine | null): void {
    if (machine !== null && this.image !== null) machine.restore(this.image);
    this.#machine = machine;
    this.image = null;
  }

  /**
   * Applies the committed batch at buffer[position]. Of a data batch only the header is read; a control batch, and one
   * with a note, must be there whole, its checksums verified by whoever read it.
   * Returns the control type, 0 for data and ignored entries.
   * @throws StateError
   */
  apply(buffer: Buffer, position: number): ControlType {
    const index = batch.batchIndex(buffer, position);
    const term = batch.batchTerm(buffer, position);
    const appendTime = batch.appendTime(buffer, position);
    assert(batch.baseOffset(buffer, position) === this.nextOffset, 'an applied batch begins at the next offset');
    if (batch.isControl(buffer, position)) {
      const start = position + BATCH_HEADER_SIZE;
      const control = decodeControl(buffer, start, start + batch.bodyLen(buffer, position));
      this.applyControl(index, term, appendTime, control);
      return control.type;
    }
    const count = batch.batchCount(buffer, position);
    const producerId = batch.producerId(buffer, position);
    if (producerId === 0 || producerId === batch.CONDITIONAL_PRODUCER) {
      this.applyPlain(index, term, appendTime, this.nextOffset + count);
    } else if (producerId === batch.LINKED_PRODUCER) {
      this.applyLinked(index, term, appendTime, count);
    } else if (isNoted(buffer, position)) {
      this.applyNoted(index, term, appendTime, count, readNote(buffer, position));
    } else {
      const epoch = batch.producerEpoch(buffer, position);
      const seq = batch.producerSeq(buffer, position);
      this.applyBatch(index, term, appendTime, count, producerId, epoch, seq, batch.bodyCrc(buffer, position));
    }
    return ControlType.IGNORED;
  }

  /**
   * Applies all entries up to `index`, which the caller knows to be data without a producer: they
   * change only the end of the log. `term` and `appendTime` are those of `index`. @throws StateError BAD_ENTRY
   */
  applyPlain(index: number, term: number, appendTime: number, nextOffset: number): void {
    assert(index > this.appliedIndex, 'entries are applied in order');
    this.#checkOrder(term, appendTime);
    assert(nextOffset > this.nextOffset, 'a data batch has records');
    if (this.isSealed) throw this.#bad(index, 'records after the end of a deleted log');
    this.#advance(index, term, appendTime);
    this.nextOffset = nextOffset;
    this.#lastRecordTerm = term;
    this.#noteOpen();
  }

  /** Applies the data batch at `index` of a producer. @throws StateError BAD_ENTRY */
  applyBatch(
    index: number,
    term: number,
    appendTime: number,
    count: number,
    producerId: number,
    epoch: number,
    seq: number,
    bodyCrc: number,
  ): void {
    this.#checkNext(index, term, appendTime);
    assert(count > 0, 'a data batch has records');
    if (this.isSealed) throw this.#bad(index, 'records after the end of a deleted log');
    const producer = this.#admitted(index, producerId, epoch, seq);
    this.producers.record(producer, bodyCrc, count, this.nextOffset, appendTime, index);
    this.#advance(index, term, appendTime);
    this.nextOffset += count;
    this.#lastRecordTerm = term;
    this.#noteOpen();
  }

  /** The term of the record before `nextOffset`. It is 0 if that record precedes the snapshot of this state. */
  get lastRecordTerm(): number {
    return this.#lastRecordTerm;
  }

  /** A record proves the stream open. A snapshot of a version that knew no reopening may say otherwise. */
  #noteOpen(): void {
    this.stream.closed = false;
  }

  /** Applies the data batch at `index` that carries a note. */
  applyNoted(index: number, term: number, appendTime: number, count: number, note: StreamNote): void {
    this.#checkNext(index, term, appendTime);
    assert(count > 0, 'a data batch has records');
    this.stream.apply(note);
    this.#advance(index, term, appendTime);
    this.nextOffset += count;
    this.#lastRecordTerm = term;
  }

  /** Applies the data batch at `index` together with the changes that the entry before it has announced. */
  applyLinked(index: number, term: number, appendTime: number, count: number): void {
    this.#checkNext(index, term, appendTime);
    this.modules.applyLinked();
    this.applyPlain(index, term, appendTime, this.nextOffset + count);
  }

  /** Applies the control entry at `index`. @throws StateError BAD_ENTRY */
  applyControl(index: number, term: number, appendTime: number, control: Control): void {
    this.#checkNext(index, term, appendTime);
    switch (control.type) {
      case ControlType.IGNORED:
      case ControlType.NOOP:
        break;
      case ControlType.CONFIG:
        if (!control.logUid.equals(this.logUid)) break;
        this.configuration = unpooled(control.data);
        this.configIndex = index;
        break;
      case ControlType.SEAL:
        if (control.logUid.equals(this.logUid)) this.isSealed = true;
        break;
      case ControlType.INIT_PRODUCER:
        this.#initProducer(index, control.name, control.producerId, control.evictedId);
        break;
      case ControlType.FENCE:
        this.#raiseFence(index, control.token);
        break;
      case ControlType.TRIM:
        this.#trim(index, control.offset);
        break;
      case ControlType.POSITIONS:
        this.#updatePositions(index, control.updates, appendTime);
        break;
      case ControlType.STREAM:
        this.stream.apply(control.note);
        break;
      case ControlType.BUFFER:
        this.stream.rules = control.rules;
        break;
      case ControlType.MODULES:
        this.modules.apply(control.changes, control.isAnnouncement);
        break;
      case ControlType.COMMAND:
        this.#command(index, control.data, appendTime);
        break;
      default:
        unreachable(control);
    }
    this.#advance(index, term, appendTime);
  }

  /** The log becomes another one: its records stay, and who voted and that it was deleted does not count any more. */
  become(logUid: Buffer): void {
    logUid.copy(this.logUid);
    this.configIndex = 0;
    this.configuration = null;
    this.isSealed = false;
  }

  #checkNext(index: number, term: number, appendTime: number): void {
    assert(index === this.appliedIndex + 1, 'entries are applied one by one');
    this.#checkOrder(term, appendTime);
  }

  #checkOrder(term: number, appendTime: number): void {
    assert(term >= this.appliedTerm, 'terms do not go down within a log');
    assert(appendTime >= this.appliedTime, 'append_time does not go down within a log (I11)');
  }

  #advance(index: number, term: number, appendTime: number): void {
    this.appliedIndex = index;
    this.appliedTerm = term;
    this.appliedTime = appendTime;
  }

  #admitted(index: number, producerId: number, epoch: number, seq: number): Producer {
    const producer = this.producers.get(producerId);
    if (producer === undefined) throw this.#bad(index, `producer ${producerId} is not in the table`);
    if (epoch !== producer.epoch) throw this.#bad(index, `epoch ${epoch} where ${producer.epoch} is current`);
    if (seq !== producer.nextSeq) throw this.#bad(index, `seq ${seq} where ${producer.nextSeq} is next`);
    return producer;
  }

  #initProducer(index: number, name: string, freshId: number, evictedId?: number): void {
    const free = freshId !== 0 && this.producers.get(freshId) === undefined;
    if (!free) throw this.#bad(index, `producer id ${freshId} is not free`);
    this.producers.init(name, freshId, index, evictedId);
  }

  #raiseFence(index: number, token: number): void {
    if (token < this.fence) throw this.#bad(index, `fence ${token} under ${this.fence}`);
    this.fence = token;
  }

  #trim(index: number, offset: number): void {
    if (offset > this.nextOffset) throw this.#bad(index, `trim to ${offset} beyond ${this.nextOffset}`);
    this.logStart = Math.max(this.logStart, offset);
    this.modules.trimmed(this.logStart);
  }

  #updatePositions(index: number, updates: readonly PositionUpdate[], appendTime: number): void {
    const names = new Set(updates.map((update) => update.name));
    if (names.size !== updates.length) throw this.#bad(index, 'a position is updated twice');
    const size = this.positions.sizeAfter(updates);
    if (size > this.positions.limit) throw this.#bad(index, `${size} positions where ${this.positions.limit} fit`);
    this.positions.apply(updates, appendTime);
    this.modules.positionsUpdated(updates);
  }

  #command(index: number, data: Buffer, appendTime: number): void {
    if (this.#machine === null) throw this.#bad(index, 'a command in a log that takes none');
    this.onCommand(index, this.#machine.apply(data, index, appendTime));
  }

  #bad(index: number, what: string): StateError {
    return new StateError('BAD_ENTRY', `entry ${index} does not fit the state before it: ${what}`);
  }
}

/** The note of a batch that has one. @throws StateError BAD_CONTROL */
export function readNote(buffer: Buffer, position: number): StreamNote {
  try {
    return noteOf(buffer, position);
  } catch (error) {
    throw new StateError('BAD_CONTROL', 'the note of a batch is broken', { cause: error });
  }
}

/** The end of a log, damaged entries included. */
export interface KnownEnd {
  readonly lastIndex: number;
  readonly lastTerm: number;
  readonly lastAppendTime: number;
  readonly nextOffset: number;
}

/**
 * Applies recovered entries to a snapshot's state while the log is opened or checked.
 *
 * Invariant: while `fault` is '' the state is that of the log at `state.appliedIndex`. After a gap only the end of the
 * log is followed, so that readers can reach the lost records and are told that they are lost.
 */
export class StateRebuild {
  readonly state: ReplicaState;
  /** Why the state is not that of the log; '' while it is. */
  fault = '';

  constructor(state: ReplicaState) {
    this.state = state;
  }

  visit(buffer: Buffer, at: number): void {
    const { state } = this;
    const index = batch.batchIndex(buffer, at);
    if (this.fault === '' && index !== state.appliedIndex + 1) {
      this.fault = `entries ${state.appliedIndex + 1} to ${index - 1} are damaged or missing`;
    }
    if (this.fault === '') {
      try {
        state.apply(buffer, at);
        return;
      } catch (error) {
        if (!(error instanceof StateError)) throw error;
        this.fault = error.message;
      }
    }
    // The records after the damage are whole, so readers may go on to them. The rest of the state stays as it is.
    const end = batch.baseOffset(buffer, at) + batch.batchCount(buffer, at);
    if (batch.isControl(buffer, at) || end <= state.nextOffset) return;
    state.applyPlain(index, batch.batchTerm(buffer, at), batch.appendTime(buffer, at), end);
  }

  /** Moves the state to the end of the log. Entries that were not visited by then are damaged. */
  reach({ lastIndex, lastTerm, lastAppendTime, nextOffset }: KnownEnd): void {
    const { state } = this;
    if (state.appliedIndex >= lastIndex) return;
    if (this.fault === '') this.fault = `entries ${state.appliedIndex + 1} to ${lastIndex} are damaged`;
    state.appliedIndex = lastIndex;
    state.appliedTerm = lastTerm;
    state.appliedTime = lastAppendTime;
    state.nextOffset = nextOffset;
  }
}
