// The side of a replica that catches up: it pulls what was offered, part by part, into a new generation of its files,
// checks it, and asks to be opened again on it. staging.ts has the files, source.ts the other side.
//
// An install is a restart of one replica. It drops what is in memory and keeps every promise, because term and vote are
// in the raft-state journal, and acknowledged entries are in the new generation.
import { DiskError } from '../../index/disk.ts';
import { CatchUpKind } from '../../raft/codec.ts';
import type { Envelope, Index, NodeId, ReplicaId } from '../../raft/types.ts';
import { isStartAccepted } from '../salvage/losses.ts';
import { encodeCatchUp, Piece } from './messages.ts';
import type { Offer, Part } from './messages.ts';
import type { Staging } from './staging.ts';

export interface SinkPorts {
  envelope(to: ReplicaId, toNode: NodeId): Envelope;
  send(toNode: NodeId, message: Buffer): void;
  /** The commit index of this replica. */
  commitIndex(): Index;
  /** This replica does not lead, and may still promise something. */
  mayInstall(): boolean;
  /** What is here is damaged, so this offer is taken even if no entry is missing at the end. */
  wantsAll(offer: Offer): boolean;
  /** Whether this replica has intact records from `logStart` on that the offer lacks. Never rejects. */
  wouldLose(offer: Offer, logStart: number): Promise<boolean>;
  /** Rejects with DiskError. */
  stage(offer: Offer): Promise<Staging>;
  /** Closes this replica's log, puts the staged one in its place and opens that. Never rejects. */
  install(staging: Staging): Promise<void>;
  report(what: string): void;
}

export class CatchUpSink {
  readonly #ports: SinkPorts;
  readonly #pull = new Pull(PATIENCE_MS);
  /** Parts of the present piece that came before they were asked for, by where they begin. */
  readonly #early = new Map<number, Buffer>();
  #offer: Offer | null = null;
  /** What the open question asks for. */
  #piece: Piece = Piece.SNAPSHOT;
  #at = 0;
  #ended = false;
  /** Resolves once the staged files are removed, or belong to an install. */
  released: Promise<void> = Promise.resolve();

  constructor(ports: SinkPorts) {
    this.#ports = ports;
  }

  /** A copy is making progress. A source that meets damage ends its session without a message. */
  get isBusy(): boolean {
    return this.#offer !== null && !this.#pull.isStalled;
  }

  receiveOffer(offer: Offer): void {
    if (this.#offer !== null) {
      if (this.#isOfSession(offer)) this.#pull.heard();
      // The other side has begun anew, or another one leads. Its offer comes again.
      else if (offer.term >= this.#offer.term && this.#pull.silentMs >= REPEAT_MS) this.#pull.answer(null);
      return;
    }
    if (this.#ended || !this.#ports.mayInstall()) return;
    if (!this.#isNeeded(offer)) return this.#sayDone(offer, this.#ports.commitIndex());
    this.#offer = offer;
    void this.#run(offer);
  }

  receivePart(part: Part): void {
    if (!this.#isOfSession(part) || part.piece !== this.#piece) return;
    if (part.at === this.#at) this.#pull.answer(part.bytes);
    else if (part.at > this.#at && this.#early.size < PARTS_AHEAD) this.#early.set(part.at, part.bytes);
  }

  #isOfSession({ session, from, fromNode }: Offer | Part): boolean {
    const offer = this.#offer;
    return session === offer?.session && from === offer.from && fromNode === offer.fromNode;
  }

  tick(nowMs: number): void {
    this.#pull.tick(nowMs);
  }

  /** The replica is being closed: stops, and removes what was staged. */
  end(): void {
    this.#ended = true;
    this.#pull.end();
  }

  #isNeeded(offer: Offer): boolean {
    const { commitIndex, wantsAll } = this.#ports;
    return offer.snapshotIndex > commitIndex() || wantsAll(offer);
  }

  async #run(offer: Offer): Promise<void> {
    let staging: Staging | null = null;
    let release!: () => void;
    this.released = new Promise((resolve) => (release = resolve));
    try {
      staging = await this.#ports.stage(offer);
      const fault = (await this.#fetch(offer, staging)) ?? (await staging.check());
      // It may have caught up by entries meanwhile.
      if (fault === '' && !this.#ended && this.#ports.mayInstall() && this.#isNeeded(offer)) {
        const taken = staging;
        staging = null;
        release();
        // The install closes this replica, and this object with it.
        await this.#ports.install(taken);
        this.#sayDone(offer, offer.snapshotIndex);
        return;
      }
      if (fault !== '') this.#ports.report(fault);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      this.#ports.report(error.message);
    } finally {
      await staging?.discard();
      release();
    }
    this.#offer = null;
    this.#early.clear();
    if (!this.#ended) this.#sayDone(offer, 0);
  }

  /** Null when everything was fetched; else why not. */
  async #fetch(offer: Offer, staging: Staging): Promise<string | null> {
    for (let position = 0; position < offer.snapshotSize; ) {
      const bytes = await this.#part(Piece.SNAPSHOT, position);
      if (bytes === null || bytes.length === 0) return 'the other side fell silent';
      if (position + bytes.length > offer.snapshotSize) return 'more came than was offered';
      await staging.writeSnapshot(position, bytes);
      position += bytes.length;
    }
    const state = await staging.loadSnapshot();
    if (typeof state === 'string') return state;
    // The leader borrows those records (lost-start.ts), so a later offer has them.
    if (!this.#ended && !isStartAccepted(offer, state) && (await this.#ports.wouldLose(offer, state.logStart))) {
      return 'the leader lacks old records that this replica has, so this replica keeps its files';
    }
    while (staging.nextIndex <= offer.snapshotIndex) {
      const bytes = await this.#part(Piece.ENTRIES, staging.nextIndex);
      if (bytes === null) return 'the other side fell silent';
      if (!(await staging.append(bytes))) return 'entries came that do not hold';
    }
    return null;
  }

  #part(piece: Piece, at: number): Promise<Buffer | null> {
    const { session, from: replicaId, fromNode } = this.#offer!;
    if (piece !== this.#piece) this.#early.clear();
    const early = this.#early.get(at);
    for (const start of this.#early.keys()) if (start <= at) this.#early.delete(start);
    this.#piece = piece;
    this.#at = at;
    const { envelope, send } = this.#ports;
    // Also for a part that is here: the question lets the other side send one more.
    const answer = this.#pull.question(() => {
      send(fromNode, encodeCatchUp({ ...envelope(replicaId, fromNode), kind: CatchUpKind.Want, session, piece, at }));
    });
    if (early !== undefined) this.#pull.answer(early);
    return answer;
  }

  #sayDone(offer: Offer, index: Index): void {
    const envelope = this.#ports.envelope(offer.from, offer.fromNode);
    this.#ports.send(offer.fromNode, encodeCatchUp({ ...envelope, kind: CatchUpKind.Done, session: offer.session, index }));
  }
}

/** An unanswered question or offer is sent again after this time. */
export const REPEAT_MS = 500;
/** The other side counts as gone when it was silent for this time. */
export const SILENCE_MS = 5_000;
/** A catch-up goes on where it was after a silence of less than this. */
export const PATIENCE_MS = 60_000;
/** Parts that are under way to a replica, at most. */
export const PARTS_AHEAD = 8;

/**
 * One question at a time to another replica, repeated until it is answered, and given up after a silence.
 *
 * Invariant: at most one question is open, and each is answered once: with bytes, or with null for no answer.
 */
export class Pull {
  #ask: (() => void) | null = null;
  #answer: ((bytes: Buffer | null) => void) | null = null;
  /** Monotonic milliseconds of the last answer, and of the last question. */
  #heardMs = 0;
  #askedMs = 0;
  #nowMs = 0;
  #ended = false;
  readonly #patienceMs: number;

  constructor(patienceMs = SILENCE_MS) {
    this.#patienceMs = patienceMs;
  }

  /** Since the last question was first asked, or `heard`. */
  get silentMs(): number {
    return this.#nowMs - this.#heardMs;
  }

  get isStalled(): boolean {
    return this.#ask !== null && this.silentMs >= SILENCE_MS;
  }

  /** The other side is there, though it has not answered yet. */
  heard(): void {
    this.#heardMs = this.#nowMs;
  }

  /** Asks a question. `ask` sends it, now and at each repetition. Null when there is no answer. */
  question(ask: () => void): Promise<Buffer | null> {
    if (this.#ended) return Promise.resolve(null);
    return new Promise((resolve) => {
      this.#ask = ask;
      this.#answer = resolve;
      this.#heardMs = this.#askedMs = this.#nowMs;
      ask();
    });
  }

  /** Answers the open question. */
  answer(bytes: Buffer | null): void {
    const answer = this.#answer;
    this.#ask = this.#answer = null;
    answer?.(bytes);
  }

  tick(nowMs: number): void {
    // The first tick says where the clock stands.
    if (this.#nowMs === 0) this.#heardMs = this.#askedMs = nowMs;
    this.#nowMs = nowMs;
    if (this.#ask === null) return;
    if (this.silentMs >= this.#patienceMs) return this.answer(null);
    if (nowMs - this.#askedMs < REPEAT_MS) return;
    this.#askedMs = nowMs;
    this.#ask();
  }

  end(): void {
    this.#ended = true;
    this.answer(null);
  }
}
