// Repairs a replica whose disk has lost bytes, in a group of several: fetches the entries of a damaged range from a
// peer and writes them to their place. If that is not possible, it asks for a whole new copy (pull.ts).
//
// Invariants: only committed entries are fetched, so every peer has the same bytes; only the damaged range is written;
// entries are checked before that, and the whole log again when it is opened.
import { CatchUpKind } from '../../raft/codec.ts';
import type { Envelope, Index, NodeId, ReplicaId } from '../../raft/types.ts';
import type { DamageRange } from '../../segment/damage.ts';
import type { SegmentedLog } from '../../segment/log.ts';
import { batchEnd, batchIndex, batchSize } from '../../wire/batch.ts';
import type { Other } from './lost-start.ts';
import { encodeCatchUp, NO_SESSION, Piece } from './messages.ts';
import type { Part } from './messages.ts';
import { Pull } from './pull.ts';
import type { Replacement } from './staging.ts';

/** How often damage is looked for. */
const LOOK_EVERY_MS = 1_000;

/** For a larger range the replica asks for a whole new copy. */
const RANGE_SIZE_MAX = 16 * 1024 * 1024;

/** So it does after this many failed attempts. */
const ATTEMPTS_MAX = 3;

export interface RepairPorts {
  readonly log: SegmentedLog;
  envelope(to: ReplicaId, toNode: NodeId): Envelope;
  send(toNode: NodeId, message: Buffer): void;
  /** Committed, and in the files. */
  commitIndex(): Index;
  /** The leader, if that is another replica. */
  leader(): Other | null;
  /** Hands leadership to another replica, because the files of a leader are not replaced. */
  handOver(): void;
  /** Steps down, when no other replica can get all entries of this one. */
  resign(): void;
  /** Closes this replica, replaces its files and opens it again. Never rejects. */
  install(replacement: Replacement): Promise<void>;
  report(what: string): void;
}

export class Repairer {
  /** Entries are damaged here, so this replica must not campaign. */
  damaged = false;
  /** It needs a whole new copy. */
  wantsAll = false;
  readonly #ports: RepairPorts;
  readonly #pull = new Pull();
  #asked: Other | null = null;
  #at = 0;
  #lookAtMs = 0;
  /** The last look found damage and no leader, as the first one after a start does. The next is taken as soon as there is one. */
  #awaitsLeader = false;
  #busy = false;
  #attempts = 0;

  /** `wantsAll`: even the undamaged entries here cannot be used. */
  constructor(ports: RepairPorts, wantsAll: boolean) {
    this.#ports = ports;
    this.wantsAll = wantsAll;
    this.damaged = wantsAll || ports.log.damage.length > 0;
  }

  tick(nowMs: number): void {
    this.#pull.tick(nowMs);
    const isDue = nowMs >= this.#lookAtMs || (this.#awaitsLeader && this.#ports.leader() !== null);
    if (!isDue || this.#busy) return;
    this.#lookAtMs = nowMs + LOOK_EVERY_MS;
    const damage = this.#ports.log.damage;
    this.damaged = this.wantsAll || damage.length > 0;
    const leader = this.#ports.leader();
    this.#awaitsLeader = this.damaged && leader === null;
    if (!this.damaged) return;
    if (leader === null) return this.#handOver(damage);
    const ranges = damage.filter((range) => this.#ports.log.canRepair(range));
    if (this.wantsAll || ranges.length === 0 || this.#attempts >= ATTEMPTS_MAX) return this.#askForAll(leader);
    // Entries that are not known to be committed may still be replaced by others.
    const known = ranges.filter(({ lastIndex }) => lastIndex <= this.#ports.commitIndex());
    if (known.length > 0) void this.#repair(known, leader);
  }

  /**
   * Gives up leadership. Damaged entries that are not committed may exist only here, and they cannot be sent to a
   * successor, so a transfer would wait for ever. This replica steps down then.
   */
  #handOver(damage: readonly DamageRange[]): void {
    const committed = this.#ports.commitIndex();
    if (damage.some(({ firstIndex, lastIndex }) => lastIndex >= firstIndex && lastIndex > committed)) this.#ports.resign();
    else this.#ports.handOver();
  }

  receive(part: Part): void {
    const asked = this.#asked;
    if (asked === null || part.piece !== Piece.ENTRIES || part.at !== this.#at) return;
    if (part.from === asked.replicaId && part.fromNode === asked.nodeId) this.#pull.answer(part.bytes);
  }

  end(): void {
    this.#pull.end();
  }

  #askForAll(leader: Other): void {
    this.wantsAll = true;
    const envelope = this.#ports.envelope(leader.replicaId, leader.nodeId);
    this.#ports.send(leader.nodeId, encodeCatchUp({ ...envelope, kind: CatchUpKind.Ask }));
  }

  async #repair(ranges: readonly DamageRange[], from: Other): Promise<void> {
    this.#busy = true;
    this.#asked = from;
    const mended: Mended[] = [];
    let size = 0;
    for (const range of ranges) {
      const bytes = await this.#fetch(range, from);
      // The other ranges are repaired next time.
      if (bytes === null || (size += bytes.length) > RANGE_SIZE_MAX) break;
      mended.push({ range, bytes });
    }
    this.#asked = null;
    // The install closes this replica, and this object with it.
    if (mended.length > 0) await this.#ports.install(new Patch(mended, this.#ports.report));
    else this.#attempts++;
    this.#busy = false;
  }

  /** All entries of the range, or null. */
  async #fetch(range: DamageRange, { replicaId, nodeId }: Other): Promise<Buffer | null> {
    const { envelope, send } = this.#ports;
    const parts: Buffer[] = [];
    let size = 0;
    for (let next = range.firstIndex; next <= range.lastIndex; ) {
      this.#at = next;
      const want = { kind: CatchUpKind.Want, session: NO_SESSION, piece: Piece.ENTRIES, at: next };
      const bytes = await this.#pull.question(() => send(nodeId, encodeCatchUp({ ...envelope(replicaId, nodeId), ...want })));
      const part = bytes === null ? null : upTo(bytes, next, range.lastIndex);
      if (part === null || size + part.length > RANGE_SIZE_MAX) return null;
      parts.push(part);
      size += part.length;
      next += countOf(part);
    }
    return Buffer.concat(parts);
  }
}

/** The batches of `bytes`, which begins with entry `first`, that are not above `last`; null when there is none. */
function upTo(bytes: Buffer, first: Index, last: Index): Buffer | null {
  let at = 0;
  let next = first;
  while (next <= last) {
    const end = batchEnd(bytes, at, bytes.length);
    if (end < 0 || batchIndex(bytes, at) !== next) break;
    at = end;
    next++;
  }
  return next === first ? null : bytes.subarray(0, at);
}

function countOf(bytes: Buffer): number {
  let count = 0;
  for (let at = 0; at < bytes.length; at += batchSize(bytes, at)) count++;
  return count;
}

interface Mended {
  readonly range: DamageRange;
  readonly bytes: Buffer;
}

/** Entries that replace damaged ones. */
class Patch implements Replacement {
  readonly kind = 'repair';
  readonly #mended: readonly Mended[];
  readonly #report: (what: string) => void;

  constructor(mended: readonly Mended[], report: (what: string) => void) {
    this.#mended = mended;
    this.#report = report;
  }

  async replace(old: SegmentedLog): Promise<void> {
    for (const { range, bytes } of this.#mended) {
      if (!(await old.repair(range, bytes))) this.#report('entries came that do not fit the damaged place');
    }
  }

  discard(): Promise<void> {
    return Promise.resolve();
  }
}
