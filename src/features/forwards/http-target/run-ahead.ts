// When commits wait for a bucket, an HTTP forward that sent only from its committed position would send just
// one request per pack. The forward therefore continues from a position that is not committed yet. After a
// crash, those records are resent with the same idempotency keys.
//
// Invariant: only deliveries may be uncommitted. The forward waits for the commit of any change that gives up
// a record or moves the position back.
import { FORWARDS, type ForwardRow } from '../../../replica/modules/forwards/forwards.ts';
import type { LogReplica } from '../../../replica/replica.ts';

/**
 * The forward stops sending ahead of its committed position after this long without a commit. That limits the
 * duplicates after a crash while the bucket is unreachable.
 */
const STALL_MS_MAX = 1_000;

export class RunAhead {
  readonly #replica: LogReplica;
  /**
   * The last committed revision of the position. `#sinceMs` is when a newer one began to await its commit.
   */
  #storedRevision = -1;
  #sinceMs = 0;

  constructor(replica: LogReplica) {
    this.#replica = replica;
  }

  /** Returns whether the forward may act on `row`, which includes uncommitted changes. */
  allows(row: ForwardRow): boolean {
    const { state, context } = this.#replica;
    const stored = state.modules.of(FORWARDS).get(row.name);
    if (stored === undefined || !hasOnlyDelivered(stored, row)) return false;
    const nowMs = context.clock.monotonicMs();
    if (stored.revision !== this.#storedRevision)
      [this.#storedRevision, this.#sinceMs] = [stored.revision, nowMs];
    return nowMs - this.#sinceMs < STALL_MS_MAX;
  }
}

function hasOnlyDelivered(stored: ForwardRow, row: ForwardRow): boolean {
  const passed = row.position - stored.position;
  const isSame = (['series', 'origin', 'letters', 'lost', 'discarded'] as const).every(
    (key) => row[key] === stored[key],
  );
  return (
    isSame && passed > 0 && row.sent - stored.sent === passed && row.dying === null && stored.dying === null
  );
}
