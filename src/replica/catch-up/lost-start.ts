// Lets a replica whose oldest segments are missing find out whether another replica has them.
//
// The replica requests the entry before its first one, as a repair does. Only a response triggers a new copy
// or a leader change. If every replica lacks those records, either action would gain nothing and repeat
// forever.
import type { Member } from '../../raft/config.ts';
import type { Index } from '../../raft/types.ts';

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

  constructor(ports: LostStartPorts) {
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
