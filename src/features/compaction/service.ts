// The entry point of compaction: the handlers of its ops. Everything else (compactions.ts) is loaded at first use, so
// a node without a compacted log pays only for this file.
import type { LeaderService, LeaderTask } from '../../node/leader-work.ts';
import type { Node } from '../../node/node.ts';
import type { LogSlot } from '../../node/logs/opener.ts';
import { COMPACTION } from '../../replica/modules/compaction/compaction.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { handler, type RequestFor } from '../../serve/request.ts';
import type { NodeService } from '../../serve/service.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import * as ops from '../../wire/operations/compaction.ts';
import type { KeyIndexService } from '../key-index/service.ts';
import type { Compactions } from './compactions.ts';
import type { CompactionLimits } from './limits.ts';
import type { CompactionStats, ScheduledCopies } from './stats.ts';

const NOT_COMPACTED: ops.CompactionDescription = {
  enabled: 0,
  countedMs: 0,
  liveKeys: 0,
  liveBytes: 0,
  garbageBytes: 0,
  keylessExpired: 0,
  overdueNodes: [],
  failure: '',
};

export class CompactionService implements LeaderService {
  /** Tests and the simulator set smaller limits before the first use. */
  limits: Partial<CompactionLimits> = {};
  readonly #service: NodeService;
  readonly #node: Node;
  readonly #keyIndex: KeyIndexService;
  readonly #schedules: ScheduledCopies;
  #compactions: Compactions | null = null;

  constructor(service: NodeService, node: Node, keyIndex: KeyIndexService, schedules: ScheduledCopies) {
    this.#service = service;
    this.#node = node;
    this.#schedules = schedules;
    this.#keyIndex = keyIndex;
    node.leaderWork.add(this);
    if (node.cluster !== null)
      node.cluster.overdueErasures = () => this.#compactions?.overdueErasures() ?? [];
    service.addHandlers({
      ...handler(ops.ENABLE_COMPACTION, (request, replica, deadlineMs) =>
        this.#enable(request, replica, deadlineMs),
      ),
      ...handler(ops.DESCRIBE_COMPACTION, (_, replica, deadlineMs) => this.#describe(replica, deadlineMs)),
    });
  }

  start(replica: LogReplica, slot: LogSlot): LeaderTask | null {
    return replica.state.modules.has(COMPACTION) ? (this.#compactions?.start(replica, slot) ?? null) : null;
  }

  watch(replica: LogReplica, slot: LogSlot): void {
    if (!replica.state.modules.has(COMPACTION)) return;
    if (this.#compactions !== null) this.#compactions.watch(replica, slot);
    else void this.load(replica).then(() => this.#node.leaderWork.sweepSoon());
  }

  needsOpen(slot: LogSlot): boolean {
    return slot.descriptor.isCompacted === true && (this.#compactions?.needsOpen(slot) ?? true);
  }

  stats(): CompactionStats[] {
    return this.#compactions?.stats() ?? [];
  }

  /** The log stays open while the feature loads. */
  async load(replica: LogReplica): Promise<Compactions> {
    if (this.#compactions !== null) return this.#compactions;
    replica.pin();
    const loading = Promise.all([import('./compactions.ts'), this.#keyIndex.load()]);
    const [{ Compactions }, indexes] = await loading.finally(() => replica.unpin());
    this.#compactions ??= new Compactions(this.#service, this.#node, indexes, this.limits, this.#schedules);
    return this.#compactions;
  }

  async #enable(
    request: RequestFor<typeof ops.ENABLE_COMPACTION>,
    replica: LogReplica,
    deadlineMs: number,
  ): Promise<{ positions: number }> {
    const positions = await (await this.load(replica)).enable(request, replica, deadlineMs);
    this.#node.leaderWork.sweepSoon();
    return { positions };
  }

  async #describe(replica: LogReplica, deadlineMs: number): Promise<ops.CompactionDescription> {
    if (replica.condition.writes === 0) await replica.modules.confirmed(deadlineMs);
    if (!replica.state.modules.has(COMPACTION)) return NOT_COMPACTED;
    const compactions = await this.load(replica);
    const slot = this.#node.replicas.get(replica.descriptor.uid);
    if (slot?.replica !== replica) throw new ProtocolError(ErrorCode.NOT_LEADER);
    return { enabled: 1, ...compactions.watch(replica, slot) };
  }
}
