// A replica whose oldest segments are gone finds out whether another one has them.
//
// It asks for the entry before its first, as a repair does. Only an answer starts a new copy or a change of
// leader: where every replica lacks those records, that would gain nothing and never end.
import type { Index, NodeId, ReplicaId } from '../../raft/types.ts';

/** A change of leader that fails holds up writes, so it is not tried more often. */
const ASK_EVERY_MS = 2_000;
/** After so many rounds without an answer nobody seems to have them, and it asks less often. */
const ROUNDS_MAX = 3;
const ASK_RARELY_MS = 30_000;

export interface Other {
  readonly replicaId: ReplicaId;
  readonly nodeId: NodeId;
}

export interface LostStartPorts {
  /** The last entry that is missing before the first one here; 0 = no record is missing. */
  missingIndex(): Index;
  /** For a follower its leader, for a leader the other voters that it hears. */
  sources(): { readonly others: readonly Other[]; readonly areAll: boolean };
  askFor(index: Index, other: Other): void;
  /** A follower asks `other` for a new copy. A leader hands over to it. */
  healFrom(other: Other): void;
}

export class LostStart {
  readonly #ports: LostStartPorts;
  #askAtMs = 0;
  #rounds = 0;
  /** Whom it asked last. With other sources it begins again. */
  #asked = '';
  #isAnswered = false;

  constructor(ports: LostStartPorts) {
    this.#ports = ports;
  }

  /** Records are missing, and another replica may have them. */
  get isPending(): boolean {
    return this.#ports.missingIndex() > 0 && this.#rounds <= ROUNDS_MAX;
  }

  /** Another replica has them. */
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

  /** Another replica has sent entries from `index` on. */
  answered(index: Index, other: Other): void {
    if (index === 0 || index !== this.#ports.missingIndex()) return;
    if (!this.isPending) this.#askAtMs = 0;
    this.#rounds = 0;
    this.#isAnswered = true;
    this.#ports.healFrom(other);
  }
}
