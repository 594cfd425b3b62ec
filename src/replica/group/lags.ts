// For which followers a leader keeps entries that are trimmed: only for those that take some. One that is dead, or has a
// full disk, gets a whole copy when it can (catch-up/). Else its disk would fill the leader's, too.
import type { RaftNode } from '../../raft/node.ts';
import type { Index, ReplicaId } from '../../raft/types.ts';

/** For so long a follower that takes nothing is waited for, from the first trim that it holds up. */
const STUCK_MS = 10_000;

export class Lags {
  readonly #seen = new Map<ReplicaId, { readonly match: Index; readonly sinceMs: number }>();

  /** The first entry that such a follower lacks. `nowMs` is monotonic; −1 = not known. */
  neededFromIndex({ peers, commitIndex }: RaftNode, nowMs: number): Index {
    let index = Infinity;
    for (const { replicaId, match, alive } of peers) {
      const seen = this.#seen.get(replicaId);
      const sinceMs = seen?.match === match ? seen.sinceMs : nowMs;
      if (match < commitIndex && nowMs >= 0) this.#seen.set(replicaId, { match, sinceMs });
      if (alive && nowMs - sinceMs < STUCK_MS) index = Math.min(index, match + 1);
    }
    return index;
  }
}
