// Writes and reads snapshots of one log's state. It does no I/O: snapshot-store.ts writes the slices to a file.
//
// A snapshot is made in slices, because a log must go on meanwhile: with 10,000 producers of 64 batches it has 17 MB,
// and most of the time goes into SHA-256. Entries may be applied between two slices. What changes before it was written
// is saved as it was (ProducerTable.beginCapture), so the bytes are those of the moment at which the encoder was made.
//
// The same state gives the same bytes on every replica: producers in order of use, positions by name, then a digest.
//
//   head      0 u32 magic "SLSN"  4 u16 version 1  6 u16 flags (1 has a machine, 2 sealed, 4 has a stream,
//             8 has modules, 16 has commit details)  8 id16 log_uid
//             u64 index  u64 term  u64 append_time  u64 next_offset  u64 log_start  u64 fence
//             u32 producers_max  u32 positions_max  u32 window
//             u64 config_index  u8 has_config  bytes config
//             with flag 4: what HTTP has set, as StreamState.write says
//             with flag 8: the states of modules, as modules/states.ts says
//             u32 producers  u32 positions
//   producer  u64 id  str name  u16 epoch  u64 first_seq  u64 next_seq  u64 used_index
//             u16 n  n × { u16 epoch  u32 body_crc  u32 count  u64 base_offset  u64 append_time }
//             (the batches next_seq − n … next_seq − 1)
//   position  str name  u64 offset  u64 updated   (with flag 16, then as commit-details.ts says)
//   machine   bytes image               (of the log's own state machine, with flag 1)
//   end       32 bytes SHA-256 of all before it
//
// Invariant: a snapshot of which any bit was flipped, cut or added is refused.
import { createHash } from 'node:crypto';
import { assert } from '../wire/assert.ts';
import { Reader, Writer, unpooled } from '../wire/bytes.ts';
import { ID_SIZE } from '../wire/limits.ts';
import { readWithDetails, writeDetails } from './commit-details.ts';
import { StateError } from './control.ts';
import { sizeOfParts } from './modules/states.ts';
import type { Position } from './positions.ts';
import { BatchWindow, Producer } from './producers.ts';
import { ReplicaState, STATE_LIMITS } from './state.ts';
import type { StateLimits } from './state.ts';

/** Bytes per slice: below a millisecond of work. */
const SNAPSHOT_SLICE_SIZE = 64 * 1024;

/** Makes one snapshot. Until it has ended or was abandoned, its state cannot begin another. */
export class SnapshotEncoder {
  /** What it is a snapshot of. */
  readonly index: number;
  readonly term: number;
  readonly nextOffset: number;
  /** Bytes it will have. */
  readonly size: number;
  readonly #image: Buffer | null;
  readonly #state: ReplicaState;
  readonly #hasDetails: boolean;
  readonly #hash = createHash('sha256');
  readonly #w = new Writer(SNAPSHOT_SLICE_SIZE * 2);
  /** The rest of the head, last part first. */
  #parts: Buffer[];
  #producers: Producer[];
  #positions: Position[];
  #producersDone = 0;
  #positionsDone = 0;
  #ended = false;

  constructor(state: ReplicaState) {
    this.#state = state;
    this.index = state.appliedIndex;
    this.term = state.appliedTerm;
    this.nextOffset = state.nextOffset;
    this.#image = imageOf(state);
    const modules = state.modules.encodeParts();
    this.size = snapshotSize(state, this.#image, modules);
    this.#producers = state.producers.beginCapture(saveProducer);
    this.#positions = state.positions.list();
    this.#hasDetails = state.positions.detailsCount > 0;
    writeHead(this.#w, state, modules.length > 0);
    this.#parts = [...modules, countsOf(state)].reverse();
  }

  /** The next bytes, about `sliceSize` of them, in a buffer of their own; null after the last. */
  next(sliceSize = SNAPSHOT_SLICE_SIZE): Buffer | null {
    if (this.#ended) return null;
    const w = this.#w;
    while (w.length < sliceSize && this.#parts.length > 0) w.raw(this.#parts.pop()!);
    while (w.length < sliceSize && this.#producersDone < this.#producers.length) this.#writeNextProducer();
    if (this.#producersDone === this.#producers.length) {
      while (w.length < sliceSize && this.#positionsDone < this.#positions.length) {
        writePosition(w, this.#positions[this.#positionsDone]!, this.#hasDetails);
        this.#positionsDone += 1;
      }
    }
    const areTablesDone =
      this.#producersDone === this.#producers.length && this.#positionsDone === this.#positions.length;
    const isLast = this.#parts.length === 0 && areTablesDone;
    if (isLast && this.#image !== null) w.bytes(this.#image);
    this.#hash.update(w.view());
    if (isLast) {
      w.raw(this.#hash.digest());
      this.abandon();
    }
    const slice = w.copy();
    w.clear();
    return slice;
  }

  /** Ends it early (or after the last slice, by itself). */
  abandon(): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#state.producers.endCapture(this.#producers);
    this.#parts = [];
    this.#producers = [];
    this.#positions = [];
    this.#producersDone = 0;
    this.#positionsDone = 0;
  }

  #writeNextProducer(): void {
    const producer = this.#producers[this.#producersDone]!;
    const image = this.#state.producers.take(producer);
    if (image === null) writeProducer(this.#w, producer);
    else this.#w.raw(image);
    this.#producersDone += 1;
  }
}

/** The whole snapshot at once; for small states and tests. */
export function encodeSnapshot(state: ReplicaState): Buffer {
  const encoder = new SnapshotEncoder(state);
  const slices: Buffer[] = [];
  for (let slice = encoder.next(); slice !== null; slice = encoder.next()) slices.push(slice);
  const bytes = Buffer.concat(slices);
  assert(bytes.length === encoder.size, 'a snapshot has the size that was computed before');
  return bytes;
}

/**
 * Checks and reads a snapshot of log `logUid`; yields between slices of work and returns the state.
 * @throws StateError BAD_SNAPSHOT: damaged, of another log, of another version or other table sizes
 */
export function* decodeSnapshotInSlices(
  bytes: Buffer,
  logUid: Buffer,
  limits: StateLimits = STATE_LIMITS,
): Generator<void, ReplicaState, void> {
  yield* checkDigest(bytes);
  const r = new Reader(bytes, 0, bytes.length - DIGEST_SIZE);
  try {
    return yield* readState(r, logUid, limits);
  } catch (error) {
    if (error instanceof StateError) throw error;
    throw bad('its digest holds, but its fields do not', error);
  }
}

/** The same at once. @throws StateError BAD_SNAPSHOT */
export function decodeSnapshot(bytes: Buffer, logUid: Buffer, limits: StateLimits = STATE_LIMITS): ReplicaState {
  const slices = decodeSnapshotInSlices(bytes, logUid, limits);
  for (;;) {
    const step = slices.next();
    if (step.done === true) return step.value;
  }
}

/** Checks the digest first, because no field of a damaged snapshot can be trusted, not even a length. */
function* checkDigest(bytes: Buffer): Generator<void, void, void> {
  const end = bytes.length - DIGEST_SIZE;
  if (end < 0) throw bad('it is shorter than its digest');
  const hash = createHash('sha256');
  for (let at = 0; at < end; at += SNAPSHOT_SLICE_SIZE) {
    hash.update(bytes.subarray(at, Math.min(end, at + SNAPSHOT_SLICE_SIZE)));
    yield;
  }
  if (!bytes.subarray(end).equals(hash.digest())) throw bad('its digest does not hold: it is damaged');
}

function* readState(r: Reader, logUid: Buffer, limits: StateLimits): Generator<void, ReplicaState, void> {
  const { state, producerCount, positionCount, hasMachine, hasDetails } = readHead(r, logUid, limits);
  if (producerCount > limits.producersMax) throw bad('it has more producers than fit');
  if (positionCount > limits.positionsMax) throw bad('it has more positions than fit');
  let sliceEnd = SNAPSHOT_SLICE_SIZE;
  for (let i = 0; i < producerCount; i++) {
    state.producers.add(readProducer(r, limits.window));
    if (r.position < sliceEnd) continue;
    sliceEnd = r.position + SNAPSHOT_SLICE_SIZE;
    yield;
  }
  for (let i = 0; i < positionCount; i++) {
    state.positions.set(readPosition(r, hasDetails));
    if (r.position < sliceEnd) continue;
    sliceEnd = r.position + SNAPSHOT_SLICE_SIZE;
    yield;
  }
  if (hasMachine) state.image = Buffer.from(r.bytes('image'));
  r.expectEnd();
  return state;
}

function saveProducer(producer: Producer): Buffer {
  const w = new Writer(256);
  writeProducer(w, producer);
  return w.copy();
}

/** "SLSN" as a u32. */
const MAGIC = 0x534c_534e;
/** Raised whenever the meaning of a snapshot's bytes changes. */
const VERSION = 1;
const FLAG_MACHINE = 1;
const FLAG_SEALED = 2;
const FLAG_STREAM = 4;
const FLAG_MODULES = 8;
const FLAG_DETAILS = 16;

const DIGEST_SIZE = 32;
const HEAD_FIXED_SIZE = 4 + 2 + 2 + ID_SIZE + 6 * 8 + 3 * 4 + 8 + 1 + 4 + 4 + 4;
const PRODUCER_FIXED_SIZE = 8 + 2 + 2 + 3 * 8 + 2;
const WINDOW_ENTRY_SIZE = 2 + 4 + 4 + 8 + 8;
const POSITION_FIXED_SIZE = 2 + 8 + 8;

function imageOf({ machine, image }: ReplicaState): Buffer | null {
  return machine === null ? image : machine.encode();
}

/** Bytes that a snapshot of `state` has, digest included; exact, and cheap however many producers and positions. */
export function snapshotSize(
  state: ReplicaState,
  image: Buffer | null = imageOf(state),
  modules: readonly Buffer[] = state.modules.encodeParts(),
): number {
  const { producers, positions } = state;
  const producerBytes = producers.size * PRODUCER_FIXED_SIZE + producers.nameBytes;
  const windowBytes = producers.batchCount * WINDOW_ENTRY_SIZE;
  const positionBytes = positions.size * POSITION_FIXED_SIZE + positions.nameBytes;
  const { detailsCount, detailsBytes } = positions;
  const detailBytes = detailsCount === 0 ? 0 : positions.size + detailsBytes;
  const configBytes = state.configuration?.length ?? 0;
  const streamBytes = state.stream.isEmpty ? 0 : state.stream.size;
  const imageBytes = image === null ? 0 : 4 + image.length;
  const headBytes = HEAD_FIXED_SIZE + configBytes + streamBytes + sizeOfParts(modules);
  return headBytes + producerBytes + windowBytes + positionBytes + detailBytes + imageBytes + DIGEST_SIZE;
}

/** Writes all that comes before the modules. */
function writeHead(w: Writer, state: ReplicaState, hasModules: boolean): void {
  w.u32(MAGIC);
  w.u16(VERSION);
  const hasMachine = state.machine !== null || state.image !== null;
  const sections = (state.stream.isEmpty ? 0 : FLAG_STREAM) | (hasModules ? FLAG_MODULES : 0);
  const details = state.positions.detailsCount === 0 ? 0 : FLAG_DETAILS;
  w.u16((hasMachine ? FLAG_MACHINE : 0) | (state.isSealed ? FLAG_SEALED : 0) | sections | details);
  w.id16(state.logUid);
  w.u64(state.appliedIndex);
  w.u64(state.appliedTerm);
  w.u64(state.appliedTime);
  w.u64(state.nextOffset);
  w.u64(state.logStart);
  w.u64(state.fence);
  w.u32(state.limits.producersMax);
  w.u32(state.limits.positionsMax);
  w.u32(state.limits.window);
  w.u64(state.configIndex);
  w.u8(state.configuration === null ? 0 : 1);
  w.bytes(state.configuration ?? Buffer.alloc(0));
  if (!state.stream.isEmpty) state.stream.write(w);
}

function countsOf(state: ReplicaState): Buffer {
  const w = new Writer(8);
  w.u32(state.producers.size);
  w.u32(state.positions.size);
  return w.view();
}

export interface Head {
  /** Its tables are still empty. */
  readonly state: ReplicaState;
  readonly producerCount: number;
  readonly positionCount: number;
  readonly hasMachine: boolean;
  readonly hasDetails: boolean;
}

/** Reads the head; the caller's log and limits must be the snapshot's. */
export function readHead(r: Reader, logUid: Buffer, limits: StateLimits): Head {
  if (r.u32('magic') !== MAGIC) throw bad('it does not begin with SLSN');
  const version = r.u16('version');
  if (version !== VERSION) throw bad(`it has version ${version}, this program reads ${VERSION}`);
  const flags = r.u16('flags');
  const known = FLAG_MACHINE | FLAG_SEALED | FLAG_STREAM | FLAG_MODULES | FLAG_DETAILS;
  if ((flags & ~known) !== 0) throw bad('it has flags of a newer version');
  if (!r.id16('log_uid').equals(logUid)) throw bad('it belongs to another log');
  const state = new ReplicaState(logUid, limits);
  state.isSealed = (flags & FLAG_SEALED) !== 0;
  state.appliedIndex = r.u64('index');
  state.appliedTerm = r.u64('term');
  state.appliedTime = r.u64('append_time');
  state.nextOffset = r.u64('next_offset');
  state.logStart = r.u64('log_start');
  state.fence = r.u64('fence');
  // Replicas with tables of different sizes would remove different producers.
  if (r.u32('producers_max') !== limits.producersMax) throw bad('its producer table has another size');
  if (r.u32('positions_max') !== limits.positionsMax) throw bad('its position table has another size');
  if (r.u32('window') !== limits.window) throw bad('its producers have another window');
  state.configIndex = r.u64('config_index');
  const hasConfig = r.u8('has_config') === 1;
  const config = r.bytes('config');
  state.configuration = hasConfig ? unpooled(config) : null;
  if ((flags & FLAG_STREAM) !== 0) state.stream.read(r);
  if ((flags & FLAG_MODULES) !== 0) state.modules.read(r);
  const hasDetails = (flags & FLAG_DETAILS) !== 0;
  return { state, producerCount: r.u32('producers'), positionCount: r.u32('positions'), hasMachine: (flags & FLAG_MACHINE) !== 0, hasDetails };
}

export function writeProducer(w: Writer, producer: Producer): void {
  const window = producer.window;
  w.u64(producer.id);
  w.str(producer.name);
  w.u16(producer.epoch);
  w.u64(producer.firstSeq);
  w.u64(producer.nextSeq);
  w.u64(producer.usedIndex);
  w.u16(window.size);
  for (let seq = window.first; seq < window.next; seq++) {
    w.u16(window.epoch(seq));
    w.u32(window.bodyCrc(seq));
    w.u32(window.count(seq));
    w.u64(window.baseOffset(seq));
    w.u64(window.appendTime(seq));
  }
}

export function readProducer(r: Reader, windowLimit: number): Producer {
  const id = r.u64('id');
  const name = r.str('name');
  const epoch = r.u16('epoch');
  const firstSeq = r.u64('first_seq');
  const nextSeq = r.u64('next_seq');
  const usedIndex = r.u64('used_index');
  const size = r.u16('n');
  if (size > windowLimit || size > nextSeq) throw bad('a producer has more batches than it can');
  const window = new BatchWindow(windowLimit, nextSeq - size);
  for (let i = 0; i < size; i++) {
    const batchEpoch = r.u16('epoch');
    const bodyCrc = r.u32('body_crc');
    const count = r.u32('count');
    window.push(batchEpoch, bodyCrc, count, r.u64('base_offset'), r.u64('append_time'));
  }
  return new Producer(id, name, epoch, firstSeq, usedIndex, window);
}

function writePosition(w: Writer, position: Position, hasDetails: boolean): void {
  w.str(position.name);
  w.u64(position.offset);
  w.u64(position.updatedMs);
  if (hasDetails) writeDetails(w, position.details);
}

function readPosition(r: Reader, hasDetails: boolean): Position {
  const position = { name: r.str('name'), offset: r.u64('offset'), updatedMs: r.u64('updated') };
  return hasDetails ? readWithDetails(r, position) : position;
}

/** The error for a snapshot that cannot be used. */
export function bad(what: string, cause?: unknown): StateError {
  return new StateError('BAD_SNAPSHOT', `snapshot: ${what}`, cause === undefined ? undefined : { cause });
}
