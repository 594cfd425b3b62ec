// The leader's side of a catch-up: offers a snapshot of now and the entries up to it to a replica that needs entries
// which are compacted away here, and sends the part that the replica asks for and some after it (pull.ts).
//
// Invariants: while a session runs, nothing that it offered is deleted (`neededFromIndex`, and the open file); a
// silent session keeps no segments, so a dead replica holds nothing up. It can go on for a while if they are still there.
import { DiskError } from '../../index/disk.ts';
import type { Disk, DiskFile } from '../../index/disk.ts';
import { CatchUpKind } from '../../raft/codec.ts';
import type { CatchUp } from '../../raft/effects.ts';
import type { Envelope, Index, NodeId, ReplicaId } from '../../raft/types.ts';
import { DamageError, isWithin } from '../../segment/damage.ts';
import { batchIndex, batchSize } from '../../wire/batch.ts';
import { ignoreError } from '../../wire/errors.ts';
import { entriesToLend, firstIntactIndex, type LendPorts } from './lending.ts';
import { encodeCatchUp, isBorrow, NO_SESSION, Piece } from './messages.ts';
import type { Ask, Borrow, Done, Want } from './messages.ts';
import type { CatchUpPace } from './pace.ts';
import { PARTS_AHEAD, PATIENCE_MS, REPEAT_MS, SILENCE_MS } from './pull.ts';

/** Bytes of one part. */
const PART_SIZE = 512 * 1024;

export interface SourcePorts extends LendPorts {
  readonly disk: Disk;
  readonly pace: CatchUpPace;
  envelope(to: ReplicaId, toNode: NodeId): Envelope;
  send(toNode: NodeId, message: Buffer): void;
  /** Makes a snapshot of now, on disk; null when the log is being closed. Rejects with DiskError. */
  snapshot(): Promise<{ readonly path: string; readonly index: Index } | null>;
  /** 1 … 2^31 − 1. */
  drawSession(): number;
  /** Whether this replica leads a group that has `from` as a member on `fromNode`. */
  mayOffer(from: ReplicaId, fromNode: NodeId): boolean;
  done(wanted: CatchUp, index: Index): void;
  failed(wanted: CatchUp): void;
}

interface Session {
  readonly wanted: CatchUp;
  readonly id: number;
  /** Null until the snapshot is made. */
  offer: Buffer | null;
  file: DiskFile | null;
  size: number;
  /** Infinity until the snapshot is made: what is trimmed goes first, or a replica that fails again and again would keep it for ever. */
  firstIndex: Index;
  index: Index;
  /** Monotonic milliseconds of the last message, and of the last offer. */
  heardMs: number;
  offeredMs: number;
  /** Null until the replica asks. */
  flow: Flow | null;
  /** Monotonic milliseconds before which the node's pace allows no part. */
  dueMs: number;
  /** A part is being read. */
  busy: boolean;
}

/** Parts of one piece that follow each other. After a loss another flow begins. */
interface Flow {
  readonly piece: Piece;
  /** Where each part under way begins, and last where the next one does. The first is what the replica wants. */
  readonly starts: number[];
  /** Parts that may be under way. It grows from 1 with each that arrives, so a slow link gets few of them twice. */
  window: number;
}

export class CatchUpSource {
  readonly #ports: SourcePorts;
  readonly #sessions = new Map<ReplicaId, Session>();
  /**
   * Replicas for which entries are being read for a repair. Their other questions are ignored meanwhile; they come
   * again.
   */
  readonly #lending = new Set<ReplicaId>();
  #nowMs = 0;

  constructor(ports: SourcePorts) {
    this.#ports = ports;
  }

  /** Entries from here on must be kept. Infinity while no replica catches up. */
  get neededFromIndex(): Index {
    let index = Infinity;
    for (const session of this.#sessions.values()) {
      if (this.#nowMs - session.heardMs < SILENCE_MS) index = Math.min(index, session.firstIndex);
    }
    return index;
  }

  begin(wanted: CatchUp): void {
    this.#end(wanted.replicaId);
    const nowMs = this.#nowMs;
    const session: Session = {
      wanted, id: this.#ports.drawSession(), offer: null, file: null, size: 0, firstIndex: Infinity,
      index: 0, heardMs: nowMs, offeredMs: nowMs, flow: null, dueMs: 0, busy: false,
    };
    this.#ports.pace.sessionCount++;
    this.#sessions.set(wanted.replicaId, session);
    void this.#open(session);
  }

  receive(message: Want | Done | Ask | Borrow): void {
    if (isBorrow(message)) {
      if (!this.#lending.has(message.from)) void this.#lendProven(message);
      return;
    }
    if (message.kind === CatchUpKind.Ask) {
      const { from: replicaId, fromNode: nodeId } = message;
      if (this.#ports.mayOffer(replicaId, nodeId) && !this.#sessions.has(replicaId)) this.begin({ replicaId, nodeId, match: 0 });
      return;
    }
    if (message.session === NO_SESSION && message.kind === CatchUpKind.Want) {
      if (!this.#lending.has(message.from)) void this.#lend(message);
      return;
    }
    const session = this.#sessions.get(message.from);
    if (session === undefined || session.id !== message.session || session.wanted.nodeId !== message.fromNode) return;
    session.heardMs = this.#nowMs;
    if (message.kind === CatchUpKind.Done) {
      this.#end(message.from);
      if (message.index > 0) this.#ports.done(session.wanted, message.index);
      else this.#ports.failed(session.wanted);
    } else if (session.file !== null) {
      this.#take(session, message);
    }
  }

  tick(nowMs: number): void {
    // The first tick says where the clock stands.
    if (this.#nowMs === 0) for (const session of this.#sessions.values()) session.heardMs = session.offeredMs = nowMs;
    this.#nowMs = nowMs;
    for (const session of this.#sessions.values()) {
      if (nowMs - session.heardMs >= PATIENCE_MS) this.#fail(session);
      if (session.file === null) continue;
      // To a replica that waits for the pace, the offer says that this side is still there.
      const quietSinceMs = nowMs < session.dueMs ? session.offeredMs : Math.max(session.offeredMs, session.heardMs);
      if (nowMs - quietSinceMs >= REPEAT_MS) this.#sayOffer(session);
      this.#goOn(session);
    }
  }

  /** Ends all sessions, because this replica leads no more or is closed. */
  endAll(): void {
    for (const replicaId of [...this.#sessions.keys()]) this.#end(replicaId);
  }

  #end(replicaId: ReplicaId): void {
    const session = this.#sessions.get(replicaId);
    if (session === undefined) return;
    this.#sessions.delete(replicaId);
    this.#ports.pace.sessionCount--;
    void session.file?.close().catch(() => {});
    session.file = null;
  }

  #isOver(session: Session): boolean {
    return this.#sessions.get(session.wanted.replicaId) !== session;
  }

  #fail(session: Session): void {
    if (this.#isOver(session)) return;
    this.#end(session.wanted.replicaId);
    this.#ports.failed(session.wanted);
  }

  async #open(session: Session): Promise<void> {
    const { disk, log, snapshot, envelope } = this.#ports;
    const { replicaId, nodeId } = session.wanted;
    let file: DiskFile | null = null;
    try {
      const made = await snapshot();
      if (this.#isOver(session)) return;
      if (made === null || made.index < log.firstIndex) return this.#fail(session);
      const { path, index } = made;
      session.firstIndex = log.firstIndex;
      file = await disk.open(path, 'read');
      session.size = await file.size();
      // A session that has ended or is silent does not hold back retention.
      const snapshotTerm = await log.ask(() => (index < log.firstIndex ? null : log.termAt(index)));
      if (snapshotTerm === null || index < log.firstIndex) return this.#fail(session);
      if (this.#isOver(session)) return;
      // The session owns the file from here on, and #end closes it.
      session.file = file;
      file = null;
      const { firstIndex, firstOffset, termBefore, appendTimeBefore } = log.start;
      session.index = index;
      session.offer = encodeCatchUp({
        ...envelope(replicaId, nodeId), kind: CatchUpKind.Offer, session: session.id, firstIndex, firstOffset, termBefore,
        appendTimeBefore, snapshotIndex: index, snapshotTerm, snapshotSize: session.size,
      });
      this.#sayOffer(session);
    } catch (error) {
      if (!(error instanceof DiskError) && !(error instanceof DamageError)) throw error;
      this.#fail(session);
    } finally {
      void file?.close().catch(() => {});
    }
  }

  #sayOffer(session: Session): void {
    session.offeredMs = this.#nowMs;
    this.#ports.send(session.wanted.nodeId, session.offer!);
  }

  /** A question for a later part says that those before it have arrived. Any other says that something was lost. */
  #take(session: Session, { piece, at }: Want): void {
    const { flow } = session;
    const arrived = flow?.piece === piece ? flow.starts.indexOf(at) : -1;
    if (arrived > 0) {
      flow!.starts.splice(0, arrived);
      flow!.window += arrived;
    } else if (arrived < 0 || flow!.starts.length > 1) {
      session.flow = { piece, starts: [at], window: 1 };
    }
    this.#goOn(session);
  }

  #goOn(session: Session): void {
    const { flow } = session;
    if (flow === null || session.busy || this.#nowMs < session.dueMs) return;
    // Sessions share the parts ahead, so many logs take no more memory than one part each.
    if (flow.starts.length > Math.min(flow.window, Math.ceil(PARTS_AHEAD / this.#ports.pace.sessionCount))) return;
    if (flow.starts.at(-1)! < (flow.piece === Piece.SNAPSHOT ? session.size : session.index + 1)) void this.#sendNext(session, flow);
  }

  async #sendNext(session: Session, { piece, starts }: Flow): Promise<void> {
    const at = starts.at(-1)!;
    session.busy = true;
    const bytes = await this.#part(session, piece, at).catch(ignoreError(DiskError, null));
    session.busy = false;
    if (this.#isOver(session)) return;
    if (bytes === null) return this.#fail(session);
    const { envelope, send, pace } = this.#ports;
    const { replicaId, nodeId } = session.wanted;
    starts.push(piece === Piece.SNAPSHOT ? at + bytes.length : indexAfter(bytes));
    session.dueMs = pace.book(bytes.length, this.#nowMs);
    send(nodeId, encodeCatchUp({ ...envelope(replicaId, nodeId), kind: CatchUpKind.Part, session: session.id, piece, at, bytes }));
    this.#goOn(session);
  }

  /** Sends entries for a repair: committed ones, to any replica that asks. */
  async #lend(want: Want): Promise<void> {
    const { log, commitIndex, loadSome, envelope, send } = this.#ports;
    const { from: replicaId, fromNode, at } = want;
    const to = commitIndex();
    if (want.piece !== Piece.ENTRIES || at < log.firstIndex || at > to) return;
    this.#lending.add(replicaId);
    const buffers = await loadSome(at, PART_SIZE, to);
    this.#lending.delete(replicaId);
    if (buffers === null) return;
    const part = { ...envelope(replicaId, fromNode), kind: CatchUpKind.Part, session: NO_SESSION, piece: want.piece, at, bytes: Buffer.concat(buffers) };
    send(fromNode, encodeCatchUp(part));
  }

  async #lendProven(borrow: Borrow): Promise<void> {
    const { from: replicaId, fromNode, session, firstIndex: at } = borrow;
    const { envelope, send } = this.#ports;
    this.#lending.add(replicaId);
    const bytes = await entriesToLend(this.#ports, borrow, PART_SIZE);
    this.#lending.delete(replicaId);
    send(fromNode, encodeCatchUp({ ...envelope(replicaId, fromNode), kind: CatchUpKind.Part, session, piece: Piece.ENTRIES, at, bytes }));
  }

  async #part(session: Session, piece: Piece, at: number): Promise<Buffer | null> {
    if (piece === Piece.SNAPSHOT) {
      const bytes = Buffer.alloc(Math.min(PART_SIZE, session.size - at));
      const count = await session.file!.read(bytes, 0, bytes.length, at);
      return count === bytes.length ? bytes : null;
    }
    if (at < this.#ports.log.firstIndex) return null;
    const buffers = await this.#ports.loadSome(at, PART_SIZE, session.index) ?? (await this.#loadAfterGap(at, session));
    // From disk it is one buffer, which need not be copied.
    return buffers === null ? null : buffers.length === 1 ? buffers[0]! : Buffer.concat(buffers);
  }

  /** Skips the unreadable entries from `firstIndex` on. Resolves with null unless their loss was accepted. */
  async #loadAfterGap(firstIndex: Index, session: Session): Promise<readonly Buffer[] | null> {
    const { log, loadSome } = this.#ports;
    if (this.#isOver(session) || log.acceptedRanges.length === 0) return null;
    const next = await firstIntactIndex(log, firstIndex, session.index);
    const isAccepted = isWithin(log.acceptedRanges, { firstIndex, lastIndex: next - 1 });
    return isAccepted && !this.#isOver(session) ? loadSome(next, PART_SIZE, session.index) : null;
  }
}

/** The index that follows these whole batches. */
function indexAfter(batches: Buffer): Index {
  let last = 0;
  for (let at = 0; at < batches.length; at += batchSize(batches, at)) last = at;
  return batchIndex(batches, last) + 1;
}
