// Pauses the writes to a log that still has a leader while `sidelog cluster recover` replaces it. Another replica could
// otherwise take over, and acknowledge records that the source of the recovery lacks.
import type { Id } from '../../../catalog/types.ts';
import type { ClusterParts } from '../own-catalog.ts';

/** Far longer than a recovery takes to reach the catalog. The pause ends by itself if the recovery was abandoned. */
const PAUSE_MS = 60_000;

export class WritePauses {
  readonly #parts: ClusterParts;
  readonly #untilMs = new Map<Id, number>();

  constructor(parts: ClusterParts) {
    this.#parts = parts;
  }

  begin(uid: Id): void {
    const { context, replicas } = this.#parts;
    this.#untilMs.set(uid, context.clock.monotonicMs() + PAUSE_MS);
    context.pausedLogs?.add(uid);
    replicas.get(uid)?.replica?.group.pauseChanged();
  }

  tick(nowMs: number): void {
    const { context, replicas } = this.#parts;
    for (const [uid, untilMs] of this.#untilMs) {
      if (nowMs < untilMs) continue;
      this.#untilMs.delete(uid);
      context.pausedLogs?.delete(uid);
      replicas.get(uid)?.replica?.group.pauseChanged();
    }
  }
}
