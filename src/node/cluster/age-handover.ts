// Passes the ages of a log's records to its new replicas. Otherwise retention would restart on each new node, and a
// cluster whose nodes are replaced within the retention time would never delete anything.
//
// Invariant: a replica adopts ages only after they were stored, and counts on from then.
// So they never exceed the truth.
import { RECORD_AGES, type StoredAges } from '../../replica/modules/record-ages.ts';
import { currentOf } from '../../replica/modules/whole-state.ts';
import type { LogReplica } from '../../replica/replica.ts';
import type { ActiveVersion } from '../active-version.ts';
import type { NodeContext } from '../context.ts';
import type { LeaderService } from '../leader-work.ts';
import type { LogSlot } from '../logs/opener.ts';

interface Handover {
  /** The highest replica id that has the ages, as far as this node knows. */
  replicaId: number;
  adopted: StoredAges | null;
}

export class AgeHandover implements LeaderService {
  readonly #context: NodeContext;
  readonly #activeVersion: ActiveVersion;
  readonly #logs = new WeakMap<LogSlot, Handover>();

  constructor(context: NodeContext, activeVersion: ActiveVersion) {
    this.#context = context;
    this.#activeVersion = activeVersion;
  }

  start(): null {
    return null;
  }

  watch(replica: LogReplica, slot: LogSlot): void {
    if (replica.descriptor.settings.retainMs === 0 || replica.condition.reads !== 0) return;
    const { voters, learners } = replica.group.core.config.config;
    const handover = this.#logs.get(slot) ?? { replicaId: highestId(voters), adopted: null };
    this.#logs.set(slot, handover);
    const replicaId = highestId([...voters, ...learners]);
    const stored = currentOf(replica.state.modules, RECORD_AGES);
    if (stored !== null && stored !== handover.adopted) this.#adopt(replica, stored);
    handover.adopted = stored;
    if (replicaId <= handover.replicaId || replica.condition.writes !== 0) return;
    handover.replicaId = replicaId;
    if (this.#activeVersion.current >= RECORD_AGES.activeVersion) this.#store(replica);
  }

  /** A restored log has a new log_uid, and its retention time starts again. */
  #adopt(replica: LogReplica, { logUid, ages }: StoredAges): void {
    const { uid, settings } = replica.descriptor;
    if (!logUid.equals(replica.uid)) return;
    this.#context.ages.merge(uid, replica.logStart, ages, this.#context.clock.passedMs(), settings.retainMs);
  }

  #store(replica: LogReplica): void {
    const known = this.#context.ages.agesOf(replica.descriptor.uid, this.#context.clock.passedMs());
    const ages = known.filter(({ end }) => end <= replica.committedEnd);
    if (ages.length > 0) replica.modules.stage(RECORD_AGES, { logUid: replica.uid, confirmedMs: 0, ages });
  }
}

function highestId(members: readonly { readonly replicaId: number }[]): number {
  return Math.max(0, ...members.map(({ replicaId }) => replicaId));
}
