// Fetches the entries of a damaged span from the other replicas, each part from the first one that has it. It needs no
// leader: the request says what the lender must check (lending.ts).
import { CatchUpKind } from '../../raft/codec.ts';
import type { Member } from '../../raft/config.ts';
import type { Envelope, Index, NodeId, ReplicaId } from '../../raft/types.ts';
import { DamageError, type DamageRange } from '../../segment/damage.ts';
import type { SegmentedLog } from '../../segment/log.ts';
import { TrimmedError } from '../../segment/reader.ts';
import type { SpanEntries } from '../../segment/recovery/range-repair.ts';
import { batchEnd, batchIndex, batchTerm } from '../../wire/batch.ts';
import type { Witness } from './foreign-entries.ts';
import { type Borrow, encodeCatchUp, type Part } from './messages.ts';
import type { EntrySource } from './patch.ts';
import { Pull } from './pull.ts';

export interface BorrowPorts {
  readonly log: SegmentedLog;
  envelope(to: ReplicaId, toNode: NodeId): Envelope;
  send(toNode: NodeId, message: Buffer): void;
  /** Committed, and in the files. */
  commitIndex(): Index;
  /** The other replicas. */
  lenders(): readonly Member[];
  /** 1 … 2^31 − 1. */
  drawSession(): number;
}

type Proof = Pick<Borrow, 'commitIndex' | 'anchorIndex' | 'anchorTerm'>;

interface Run {
  readonly bytes: Buffer;
  readonly nextIndex: Index;
}

interface Request {
  readonly session: number;
  readonly firstIndex: Index;
  /** The lenders that have not refused. The first one is asked next. */
  waiting: Member[];
}

export class Borrower implements EntrySource {
  readonly #ports: BorrowPorts;
  readonly #pull = new Pull();
  /** The lenders of this round, without those that have not responded. The last one that has helped comes first. */
  #lenders: Member[] = [];
  #request: Request | null = null;
  #ask: () => void = () => {};
  #isEnded = false;

  constructor(ports: BorrowPorts) {
    this.#ports = ports;
  }

  /** Whether this round has no lender left, or the replica is closed. */
  get isOver(): boolean {
    return this.#isEnded || this.#lenders.length === 0;
  }

  /** Begins a round of fetches. */
  begin(): void {
    this.#lenders = [...this.#ports.lenders()];
  }

  /** Fetches as much from both ends of the span as the lenders have, and about `bytesMax` at most. Rejects with DiskError. */
  async fetch(span: DamageRange, bytesMax: number): Promise<SpanEntries> {
    const anchorIndex = span.lastIndex;
    const proof = await this.#proofFor(anchorIndex);
    const entries = await this.#fetchEnds(span, proof, bytesMax);
    if (entries.prefix.length + entries.suffix.length > 0 || this.isOver) return entries;
    // A lender that has missed the anchor's term can still prove a span whose last term is in a segment's head.
    const anchorTerm = this.#ports.log.lastTermOf(span);
    if (anchorTerm === null || anchorTerm >= proof.anchorTerm) return entries;
    return this.#fetchEnds(span, { ...proof, anchorIndex, anchorTerm }, bytesMax);
  }

  async #fetchEnds(span: DamageRange, proof: Proof, bytesMax: number): Promise<SpanEntries> {
    const { firstIndex, lastIndex } = span;
    let prefix = await this.#fetchRun(firstIndex, lastIndex, proof, bytesMax);
    // A lender that has missed the anchor's term can still prove an entry whose header is intact here.
    const anchorTerm =
      prefix.bytes.length > 0 || this.isOver ? null : await this.#ports.log.firstTermOf(span);
    if (anchorTerm !== null && anchorTerm < proof.anchorTerm) {
      prefix = await this.#fetchRun(
        firstIndex,
        firstIndex,
        { ...proof, anchorIndex: firstIndex, anchorTerm },
        bytesMax,
      );
    }
    const suffix: Buffer[] = [];
    let room = bytesMax - prefix.bytes.length;
    // The size of a missing entry is unknown, so the entries after it can only be placed from the end.
    for (let to = lastIndex, count = 1; to > prefix.nextIndex && room > 0;) {
      const from = Math.max(prefix.nextIndex + 1, to - count + 1);
      const run = await this.#fetchRun(from, to, proof, room);
      if (run.nextIndex <= to && count === 1) break;
      if (run.nextIndex <= to) count = 1;
      else {
        suffix.unshift(run.bytes);
        room -= run.bytes.length;
        to = from - 1;
        count *= 2;
      }
    }
    return { prefix: prefix.bytes, suffix: Buffer.concat(suffix) };
  }

  /**
   * Fetches the first run of entries inside a range that a lender has, and that `isWanted` accepts. It finds entries
   * that `fetch` cannot reach, because every lender lacks an earlier and a later one. Rejects with DiskError.
   */
  async fetchInner(
    range: DamageRange,
    bytesMax: number,
    isWanted: (run: Buffer) => boolean,
  ): Promise<Buffer> {
    const proof = await this.#proofFor(range.lastIndex);
    for (let from = range.firstIndex; from <= range.lastIndex && !this.isOver;) {
      const found = await this.#borrow(from, range.lastIndex, proof, CatchUpKind.BorrowNext);
      if (batchEnd(found, 0, found.length) < 0 || batchIndex(found, 0) < from) break;
      const run = await this.#fetchRun(batchIndex(found, 0), range.lastIndex, proof, bytesMax);
      if (run.bytes.length === 0 || isWanted(run.bytes)) return run.bytes;
      from = run.nextIndex;
    }
    return Buffer.alloc(0);
  }

  /** Each witness rejects with DiskError. Inside the range, it fetches many entries at once. */
  witnesses(range: DamageRange): Witness[] {
    return this.#lenders.map((lender) => {
      let rest: Buffer = Buffer.alloc(0);
      return async (index) => {
        if (rest.length === 0 || batchIndex(rest, 0) !== index) {
          if (this.isOver || !this.#lenders.includes(lender)) return Buffer.alloc(0);
          const lastIndex = index < range.firstIndex ? index : Math.max(index, range.lastIndex);
          const proof = await this.#proofFor(Math.max(index, range.lastIndex));
          const bytes = await this.#borrow(index, lastIndex, proof, CatchUpKind.Borrow, [lender]);
          rest = leadingEntries(bytes, index, lastIndex).bytes;
        }
        const entry = leadingEntries(rest, index, index).bytes;
        rest = rest.subarray(entry.length);
        return entry;
      };
    });
  }

  receive(part: Part): void {
    const request = this.#request;
    if (request?.firstIndex !== part.at || part.session !== request.session) return;
    const sender = request.waiting.find(
      ({ replicaId, nodeId }) => replicaId === part.from && nodeId === part.fromNode,
    );
    if (sender === undefined) return;
    request.waiting = request.waiting.filter((other) => other !== sender);
    if (part.bytes.length > 0) this.#lenders = [sender, ...this.#lenders.filter((other) => other !== sender)];
    if (part.bytes.length > 0 || request.waiting.length === 0) this.#pull.answer(part.bytes);
    else this.#ask();
  }

  tick(nowMs: number): void {
    this.#pull.tick(nowMs);
  }

  end(): void {
    this.#isEnded = true;
    this.#pull.end();
  }

  /** The anchor is the first valid entry after `index`, or else the last one, whose term the mark has. */
  async #proofFor(index: Index): Promise<Proof> {
    const { log } = this.#ports;
    const commitIndex = this.#ports.commitIndex();
    for (let next = index + 1; next < log.lastIndex && !this.#isEnded;) {
      try {
        const [entry] = (await log.read(next, 1, next)).buffers;
        if (entry === undefined) break;
        return { commitIndex, anchorIndex: next, anchorTerm: batchTerm(entry, 0) };
      } catch (error) {
        if (error instanceof TrimmedError) break;
        if (!(error instanceof DamageError)) throw error;
        next = Math.max(next, error.lastIndex) + 1;
      }
    }
    return { commitIndex, anchorIndex: log.lastIndex, anchorTerm: log.lastTerm };
  }

  /** Consecutive entries from `firstIndex` on, until no lender has the next one. */
  async #fetchRun(firstIndex: Index, lastIndex: Index, proof: Proof, bytesMax: number): Promise<Run> {
    const parts: Buffer[] = [];
    let nextIndex = firstIndex;
    for (let size = 0; nextIndex <= lastIndex && size < bytesMax && !this.isOver;) {
      const part = leadingEntries(await this.#borrow(nextIndex, lastIndex, proof), nextIndex, lastIndex);
      if (part.bytes.length === 0) break;
      parts.push(part.bytes);
      size += part.bytes.length;
      nextIndex = part.nextIndex;
    }
    return { bytes: Buffer.concat(parts), nextIndex };
  }

  /** Asks the lenders in turn: the next one after a refusal, and after a short silence. */
  async #borrow(
    firstIndex: Index,
    lastIndex: Index,
    proof: Proof,
    kind: Borrow['kind'] = CatchUpKind.Borrow,
    lenders: readonly Member[] = this.#lenders,
  ): Promise<Buffer> {
    const { envelope, send, drawSession } = this.#ports;
    const request: Request = { session: drawSession(), firstIndex, waiting: [...lenders] };
    const fields = { kind, session: request.session, firstIndex, lastIndex, ...proof };
    this.#request = request;
    this.#ask = () => {
      const lender = request.waiting.shift()!;
      request.waiting.push(lender);
      send(lender.nodeId, encodeCatchUp({ ...envelope(lender.replicaId, lender.nodeId), ...fields }));
    };
    const bytes = await this.#pull.question(this.#ask);
    this.#request = null;
    if (bytes === null) this.#lenders = this.#lenders.filter((other) => !request.waiting.includes(other));
    return bytes ?? Buffer.alloc(0);
  }
}

/** The leading batches of `bytes` that are the entries from `firstIndex` on, and not above `lastIndex`. */
function leadingEntries(bytes: Buffer, firstIndex: Index, lastIndex: Index): Run {
  let at = 0;
  let nextIndex = firstIndex;
  for (; nextIndex <= lastIndex; nextIndex++) {
    const end = batchEnd(bytes, at, bytes.length);
    if (end < 0 || batchIndex(bytes, at) !== nextIndex) break;
    at = end;
  }
  return { bytes: bytes.subarray(0, at), nextIndex };
}
