// Repairs a replica whose disk has lost bytes, in a group of several: fetches the entries of a damaged range from any
// peers (borrower.ts) and writes them to their place, or to new files if segments are missing (patch.ts). If that is
// not possible, it asks the leader for a whole new copy (pull.ts).
//
// Invariants: only the entries that were there before are fetched (lending.ts); only the damaged range is written;
// entries are checked before that, and the whole log again when it is opened.
import { CatchUpKind } from '../../raft/codec.ts';
import type { Member } from '../../raft/config.ts';
import type { DamageRange } from '../../segment/damage.ts';
import { Borrower } from './borrower.ts';
import type { BorrowPorts } from './borrower.ts';
import { encodeCatchUp } from './messages.ts';
import type { Part } from './messages.ts';
import { canPatch, PatchFetcher } from './patch.ts';
import type { Replacement } from './staging.ts';

/** How often damage is looked for. */
const LOOK_EVERY_MS = 1_000;

/** After this many failed attempts the replica asks for a whole new copy, if there is a leader. */
const ATTEMPTS_MAX = 3;

/** A leader that finds no successor in this many attempts fetches its ranges, and steps down to write them. */
const HAND_OVERS_MAX = 3;

/** A replica that wants a whole copy repairs its ranges after this many looks without a leader. */
const LOOKS_FOR_LEADER_MAX = 3;

export interface RepairPorts extends BorrowPorts {
  appliedIndex(): number;
  /** The leader, if that is another replica. */
  leader(): Member | null;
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
  readonly #fetcher: PatchFetcher;
  #lookAtMs = 0;
  /** The last look found damage and no leader, as the first one after a start does. The next is taken as soon as there is one. */
  #awaitsLeader = false;
  #busy = false;
  #attempts = 0;
  #handOvers = 0;
  #looksForLeader = 0;

  /** `wantsAll`: even the undamaged entries here cannot be used. */
  constructor(ports: RepairPorts, wantsAll: boolean) {
    this.#ports = ports;
    this.#borrower = new Borrower(ports);
    const { log, report, leader } = ports;
    this.#fetcher = new PatchFetcher({ log, report, canCopyAll: () => leader() !== null });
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
    return ranges.filter((range) => canPatch(log, range));
  }

  async #repair(ranges: readonly DamageRange[]): Promise<void> {
    const { leads, leader, resign, install } = this.#ports;
    this.#busy = true;
    const seeksOldest = this.oldestRange !== null;
    this.oldestRange = null;
    this.#borrower.begin();
    const patch = await this.#fetcher.fetch(this.#borrower, ranges);
    if (seeksOldest && patch === null) this.oldestAttempts++;
    if (patch !== null) {
      if (leads()) resign();
      // The install closes this replica, and this object with it.
      await install(patch);
    } else if (this.damaged && leader() !== null) this.#attempts++;
    this.idleRounds++;
    this.#busy = false;
  }
}
