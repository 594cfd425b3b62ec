// Lets a replica whose oldest segments are missing find out whether another replica has them.
//
// The replica requests the entry before its first one, as a repair does. Only a response triggers a new copy
// or a leader change. If every replica lacks those records, either action would gain nothing and repeat
// forever. If neither action has helped by the next request, the replica borrows what the others have (repairer.ts).
import type { Member } from '../../raft/config.ts';
import type { Index } from '../../raft/types.ts';
import type { DamageRange } from '../../segment/damage.ts';
import type { Repairer } from './repairer.ts';

/** The interval between requests. It is no shorter because a failed leader change stalls writes. */
const ASK_EVERY_MS = 2_000;
/**
 * After this many rounds without a response, probably no replica has the records, so requests become less
 * frequent.
 */
const ROUNDS_MAX = 3;
const ASK_RARELY_MS = 30_000;

export interface LostStartPorts {
  /** The index of the last missing entry before the first local one, or 0 if no record is missing. */
  missingIndex(): Index;
  /** The missing entries, or null if no record is missing. */
  missingRange(): DamageRange | null;
  /** The replicas to ask. A follower asks its leader, and a leader asks the other reachable voters. */
  sources(): { readonly others: readonly Member[]; readonly areAll: boolean };
  askFor(index: Index, other: Member): void;
  /** A follower requests a new copy from `other`. A leader transfers leadership to `other`. */
  healFrom(other: Member): void;
}

export class LostStart {
  readonly #ports: LostStartPorts;
  #askAtMs = 0;
  #rounds = 0;
  /** The ids of the replicas asked last. The round count restarts when they change. */
  #asked = '';
  #isAnswered = false;
  readonly #repairer: Repairer;
  /** The last placement that `hasBorrowedAll` was asked about, and the count of attempts that it waits for. */
  #awaited = { generation: -1, attempts: 0 };

  constructor(ports: LostStartPorts, repairer: Repairer) {
    this.#repairer = repairer;
    this.#ports = ports;
  }

  /** True if records are missing and another replica may have them. */
  get isPending(): boolean {
    return this.#ports.missingIndex() > 0 && this.#rounds <= ROUNDS_MAX;
  }

  /** True if another replica has the missing records. */
  get isFound(): boolean {
    return this.#isAnswered && this.isPending;
  }

  /**
   * Whether the reachable replicas were found to have none of the missing records, since the first call with this
   * generation of the placement. Otherwise it starts a search.
   */
  hasBorrowedAll(generation: number): boolean {
    const range = this.#ports.missingRange();
    const { oldestAttempts } = this.#repairer;
    // The current attempt may have begun before a replica became reachable.
    if (generation !== this.#awaited.generation) this.#awaited = { generation, attempts: oldestAttempts + 2 };
    if (range === null || oldestAttempts >= this.#awaited.attempts) return true;
    this.#repairer.oldestRange = range;
    return false;
  }

  tick(nowMs: number): void {
    const index = this.#ports.missingIndex();
    if (index === 0) return;
    const { others, areAll } = this.#ports.sources();
    const asked = others.map(({ replicaId }) => replicaId).join();
    if (asked !== this.#asked) {
      this.#rounds = 0;
      this.#askAtMs = 0;
      this.#isAnswered = false;
    }
    this.#asked = asked;
    if (nowMs < this.#askAtMs) return;
    if (this.#askAtMs > 0 && !this.#repairer.wantsAll)
      this.#repairer.oldestRange = this.#ports.missingRange();
    if (areAll) this.#rounds++;
    this.#askAtMs = nowMs + (this.isPending ? ASK_EVERY_MS : ASK_RARELY_MS);
    for (const other of others) this.#ports.askFor(index, other);
  }

  /** Called when another replica has sent entries starting at `index`. */
  answered(index: Index, other: Member): void {
    if (index === 0 || index !== this.#ports.missingIndex()) return;
    if (!this.isPending) this.#askAtMs = 0;
    this.#rounds = 0;
    this.#isAnswered = true;
    this.#ports.healFrom(other);
  }
}
