// On a log's leader, follows each erasure until every replica has its trims, and names the nodes that miss
// the deadline.
// The result is replicated, so every replica reports it, and an election does not forget it.
import { COMPACTION, compactionOf } from '../../replica/modules/compaction/compaction.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { erasureDeadlineMs, unconfirmedAfterReplication } from './policy.ts';

const PATIENCE_MS = 5_000;

export class ErasureWatch {
  readonly #replica: LogReplica;
  readonly #nodeNameOf: (nodeId: string) => string;
  /** A replica that has this entry has every trim. */
  #trimIndex: number;
  /** A new leader does not know at first how far its peers are, so it waits until this time before it names one. */
  readonly #patientUntilMs: number;

  constructor(replica: LogReplica, nodeNameOf: (nodeId: string) => string) {
    this.#replica = replica;
    this.#nodeNameOf = nodeNameOf;
    this.#trimIndex = replica.overlay.lastIndex;
    this.#patientUntilMs = replica.context.clock.monotonicMs() + PATIENCE_MS;
  }

  trimmed(): void {
    this.#trimIndex = this.#replica.overlay.lastIndex;
  }

  /** The replica must accept writes. `hasUncounted` is true if a tombstone has expired since the last count. */
  check(hasUncounted: boolean): void {
    const replica = this.#replica;
    const { context, group } = replica;
    const state = compactionOf(replica.overlay.modules)!;
    if (state.unconfirmedMs === 0) return;
    const lagging = group.core.peers.filter(({ match }) => match < this.#trimIndex);
    if (lagging.length > 0 && context.clock.monotonicMs() < this.#patientUntilMs) return;
    const isReplicated = lagging.length === 0 && !hasUncounted;
    const unconfirmedMs = isReplicated ? unconfirmedAfterReplication(state) : state.unconfirmedMs;
    const deadlineMs = unconfirmedMs === 0 ? Infinity : erasureDeadlineMs(state, unconfirmedMs, replica);
    const late =
      lagging.length === 0 ? [context.nodeName] : lagging.map(({ nodeId }) => this.#nodeNameOf(nodeId));
    const overdueNodes = context.clock.nowMs() > deadlineMs ? late.sort() : [];
    const nodes = overdueNodes.join(', ');
    const isSame = nodes === state.overdueNodes.join(', ');
    if (isSame && unconfirmedMs === state.unconfirmedMs) return;
    replica.modules.stage(COMPACTION, { ...state, unconfirmedMs, overdueNodes });
    if (!isSame && nodes !== '') context.logEvent('warn', 'erasure is overdue', { log: replica.name, nodes });
  }
}
