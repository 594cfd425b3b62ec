// Repairs a replica whose disk has lost bytes, in a group of several: fetches the entries of a damaged range from any
// peers (borrower.ts) and writes them to their place, or to new files if segments are missing. If that is not possible,
// it asks the leader for a whole new copy (pull.ts).
//
// Invariants: only the entries that were there before are fetched (lending.ts); only the damaged range is written;
// entries are checked before that, and the whole log again when it is opened.
import { DiskError } from '../../index/disk.ts';
import { CatchUpKind } from '../../raft/codec.ts';
import type { Member } from '../../raft/config.ts';
import { messageOf } from '../../segment/damage.ts';
import type { DamageRange } from '../../segment/damage.ts';
import type { SegmentedLog } from '../../segment/log.ts';
import type { DamageSpan } from '../../segment/lookup.ts';
import type { SpanEntries } from '../../segment/recovery/range-repair.ts';
import { blockStart } from '../../segment/unreadable.ts';
import { baseOffset, batchCount, batchIndex, batchSize } from '../../wire/batch.ts';
import { Borrower } from './borrower.ts';
import type { BorrowPorts } from './borrower.ts';
import { encodeCatchUp } from './messages.ts';
import type { Part } from './messages.ts';
import type { Replacement } from './staging.ts';

/** How often damage is looked for. */
const LOOK_EVERY_MS = 1_000;

/** For a larger range the replica asks for a whole new copy, if there is a leader. */
const RANGE_SIZE_MAX = 16 * 1024 * 1024;

/** So it does after this many failed attempts. */
const ATTEMPTS_MAX = 3;

/** A leader that finds no successor in this many attempts fetches its ranges, and steps down to write them. */
const HAND_OVERS_MAX = 3;

/** A replica that wants a whole copy repairs its ranges after this many looks without a leader. */
const LOOKS_FOR_LEADER_MAX = 3;

const NOTHING = Buffer.alloc(0);

export interface RepairPorts extends BorrowPorts {
  appliedIndex(): number;
  leads(): boolean;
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
  /** The looks for damage after which nothing was left to write. A repair closes this object instead. */
  idleRounds = 0;
  /** Missing entries before the oldest segment, which the next repair borrows. */
  oldestRange: DamageRange | null = null;
  /** The repairs that have found nothing of `oldestRange`. */
  oldestAttempts = 0;
  readonly #ports: RepairPorts;
  readonly #borrower: Borrower;
  #lookAtMs = 0;
  /** The last look found damage and no leader, as the first one after a start does. The next is taken as soon as there is one. */
  #awaitsLeader = false;
  #busy = false;
  #attempts = 0;
  #handOvers = 0;
  #looksForLeader = 0;
  /** The last disk error that was reported. */
  #reported = '';

  /** `wantsAll`: even the undamaged entries here cannot be used. */
  constructor(ports: RepairPorts, wantsAll: boolean) {
    this.#ports = ports;
    this.#borrower = new Borrower(ports);
    this.wantsAll = wantsAll;
    this.damaged = wantsAll || ports.log.damage.length > 0;
  }

  tick(nowMs: number): void {
    this.#borrower.tick(nowMs);
    const isDue = nowMs >= this.#lookAtMs || (this.#awaitsLeader && this.#ports.leader() !== null);
    if (!isDue || this.#busy) return;
    this.#lookAtMs = nowMs + LOOK_EVERY_MS;
    this.#look();
    const isWaiting = this.#looksForLeader > 0 && this.#looksForLeader <= LOOKS_FOR_LEADER_MAX && this.#awaitsLeader;
    const isHandingOver = this.damaged && this.#ports.leads() && this.#handOvers <= HAND_OVERS_MAX;
    if (!this.#busy && !isWaiting && !isHandingOver) this.idleRounds++;
  }

  #look(): void {
    const damage = this.#ports.log.damage;
    this.damaged = this.wantsAll || damage.length > 0;
    const leader = this.#ports.leader();
    this.#awaitsLeader = this.damaged && leader === null;
    if (!this.damaged) {
      if (this.oldestRange !== null) void this.#repair(this.#repairable);
      return;
    }
    if (this.#ports.leads()) {
      this.#handOver(damage);
      // The other replicas may be damaged too, and need the entries of this one first.
      if (++this.#handOvers <= HAND_OVERS_MAX) return;
    }
    const ranges = this.#repairable;
    if (leader !== null && (this.wantsAll || ranges.length === 0 || this.#attempts >= ATTEMPTS_MAX)) return this.#askForAll(leader);
    // A repair reopens the log, which would then never wait long enough to hear a leader.
    if (this.wantsAll && ++this.#looksForLeader <= LOOKS_FOR_LEADER_MAX) return;
    if (ranges.length > 0) void this.#repair(ranges);
  }

  /**
   * Gives up leadership. Damaged entries that are not committed may exist only here, and they cannot be sent to a
   * successor, so a transfer would wait for ever. This replica steps down then. It also steps down if it cannot apply
   * a damaged entry, because it could never serve.
   */
  #handOver(damage: readonly DamageRange[]): void {
    const committed = Math.min(this.#ports.commitIndex(), this.#ports.appliedIndex());
    if (damage.some(({ firstIndex, lastIndex }) => lastIndex >= firstIndex && lastIndex > committed)) this.#ports.resign();
    else this.#ports.handOver();
  }

  receive(part: Part): void {
    this.#borrower.receive(part);
  }

  end(): void {
    this.#borrower.end();
  }

  #askForAll(leader: Member): void {
    this.wantsAll = true;
    const envelope = this.#ports.envelope(leader.replicaId, leader.nodeId);
    this.#ports.send(leader.nodeId, encodeCatchUp({ ...envelope, kind: CatchUpKind.Ask }));
  }

  get #repairable(): DamageRange[] {
    const { log } = this.#ports;
    const ranges = this.oldestRange === null ? log.damage : [this.oldestRange, ...log.damage];
    return ranges.filter((range) => log.canRepair(range) || log.missingSegments.covers(range));
  }

  async #repair(ranges: readonly DamageRange[]): Promise<void> {
    const { log, leads, leader, resign, install, report } = this.#ports;
    const { generation } = log;
    this.#busy = true;
    const seeksOldest = this.oldestRange !== null;
    this.oldestRange = null;
    const fetched = await this.#fetch(ranges);
    if (seeksOldest && fetched.length === 0) this.oldestAttempts++;
    if (fetched.length > 0) {
      if (leads()) resign();
      // The install closes this replica, and this object with it.
      await install(new Patch(fetched, generation, report));
    } else if (this.damaged && leader() !== null) this.#attempts++;
    this.idleRounds++;
    this.#busy = false;
  }

  /** Fetches about RANGE_SIZE_MAX bytes at most. The other ranges are repaired next time. */
  async #fetch(known: readonly DamageRange[]): Promise<FetchedSpan[]> {
    const ranges = new Set(known);
    const { log, report } = this.#ports;
    const fetched: FetchedSpan[] = [];
    let room = RANGE_SIZE_MAX;
    this.#borrower.begin();
    for (const range of ranges) {
      if (room <= 0 || this.#borrower.isOver) break;
      if (fetched.some(({ span }) => span.firstIndex <= range.firstIndex && range.lastIndex <= span.lastIndex)) continue;
      try {
        const isMissing = log.missingSegments.covers(range);
        const repair = await (isMissing ? this.#fetchMissing(range, room) : this.#fetchDamaged(range, room));
        // The reads of a fetch may find more damage.
        for (const found of this.#repairable) if (found !== this.oldestRange) ranges.add(found);
        if (repair === null) continue;
        fetched.push(repair);
        room -= repair.entries.prefix.length + repair.entries.suffix.length;
      } catch (error) {
        if (!(error instanceof DiskError)) throw error;
        if (!this.#borrower.isOver && error.message !== this.#reported) report(messageOf(error));
        this.#reported = error.message;
      }
    }
    return fetched;
  }

  async #fetchMissing(span: DamageRange, room: number): Promise<FetchedSpan | null> {
    const { missingSegments, firstIndex } = this.#ports.log;
    // A lagging lender may have only entries that are trimmed here.
    const hasTrimmed = span.lastIndex < firstIndex && span.firstOffset > 0;
    const isWanted = (run: Buffer): boolean => !hasTrimmed || endOffsetOf(run) > span.firstOffset;
    const { prefix, suffix } = await this.#borrower.fetch(span, room);
    let entries: SpanEntries = { prefix: isWanted(prefix) ? prefix : NOTHING, suffix };
    if (entries.prefix.length + suffix.length === 0) {
      entries = { prefix: NOTHING, suffix: await this.#borrower.fetchInner(span, room, isWanted) };
    }
    if (!(await missingSegments.wouldWrite(span, entries))) return null;
    return { span, entries, write: (log) => log.missingSegments.write(span, entries) };
  }

  async #fetchDamaged(range: DamageRange, room: number): Promise<FetchedSpan | null> {
    const { log, leader } = this.#ports;
    const found = await log.spanToRepair(range);
    if (found === null || (found.endPosition - found.position > RANGE_SIZE_MAX && leader() !== null)) return null;
    const first = await this.#borrower.fetch(found, room);
    const mayBeWider = first.prefix.length > 0 && !(await log.explainsDamage(found, first));
    const span = mayBeWider ? await this.#widen(found) : found;
    if (span === null) return null;
    const entries = span === found ? first : await this.#borrower.fetch(span, room);
    // If the lender's entries do not lead into the damaged range, the misdirected block may be on its disk.
    if (span !== found && !includesEntry(entries.prefix, found.firstIndex)) return null;
    if (!(await log.wouldRepair(span, entries))) return null;
    return { span, entries, write: (old) => old.repair(span, entries) };
  }

  /**
   * A misdirected write can leave valid entries of another log before the damage, so that the span begins at a wrong
   * position. This adds those entries to the span. Resolves with null if the entries differ for another reason.
   */
  async #widen(span: DamageSpan): Promise<DamageSpan | null> {
    const { log } = this.#ports;
    const segment = log.parts.list.withIndex(span.firstIndex);
    const firstIndex = await this.#borrower.firstDifferingIndex(span, segment.firstIndex);
    if (firstIndex === span.firstIndex) return span;
    const wider = await log.spanToRepair({ ...span, firstIndex });
    return wider !== null && wider.position === blockStart(wider.position) ? wider : null;
  }
}

function endOffsetOf(entries: Buffer): number {
  let end = 0;
  for (let at = 0; at < entries.length; at += batchSize(entries, at)) {
    end = baseOffset(entries, at) + batchCount(entries, at);
  }
  return end;
}

function includesEntry(entries: Buffer, index: number): boolean {
  for (let at = 0; at < entries.length; at += batchSize(entries, at)) {
    if (batchIndex(entries, at) === index) return true;
  }
  return false;
}

interface FetchedSpan {
  readonly span: DamageRange;
  readonly entries: SpanEntries;
  /** Resolves with false if the entries do not fit. */
  write(log: SegmentedLog): Promise<boolean>;
}

/** Entries that replace damaged ones. */
class Patch implements Replacement {
  readonly kind = 'repair';
  readonly #fetched: readonly FetchedSpan[];
  /** That of the log before the entries were requested. After a truncation, other entries may belong in their place. */
  readonly #generation: number;
  readonly #report: (what: string) => void;

  constructor(fetched: readonly FetchedSpan[], generation: number, report: (what: string) => void) {
    this.#fetched = fetched;
    this.#generation = generation;
    this.#report = report;
  }

  async replace(old: SegmentedLog): Promise<void> {
    for (const { write } of this.#fetched) {
      await old.whenIdle();
      if (old.generation !== this.#generation) return;
      if (!(await write(old))) this.#report('entries came that do not fit the damaged place');
    }
  }

  discard(): Promise<void> {
    return Promise.resolve();
  }
}
