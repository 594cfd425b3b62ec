// The compacted logs of one node. This file and all that it imports are loaded when the node first needs one.
import { DiskError } from '../../index/disk.ts';
import type { OverdueErasure } from '../../node/cluster/inspector.ts';
import type { Node } from '../../node/node.ts';
import type { LogSlot } from '../../node/logs/opener.ts';
import { findHead } from '../../node/topics.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { SyncGate } from '../../segment/gates.ts';
import type { NodeService } from '../../serve/service.ts';
import { hasKafkaMark } from '../../serve/topics/settings.ts';
import { ignoreError, ProtocolError } from '../../wire/errors.ts';
import type { KeyIndexes } from '../key-index/indexes.ts';
import { Compactor, type SharedResources } from './compactor.ts';
import { enableCompaction } from './enable.ts';
import { type CompactionLimits, compactionLimits } from './limits.ts';
import { ReplicaWatch } from './replica-watch.ts';
import { type CompactionStats, overdueErasuresIn, type ScheduledCopies } from './stats.ts';
import type { LiveKeyScan } from './live-key-scan.ts';

export class Compactions implements SharedResources {
  readonly indexes: KeyIndexes;
  readonly limits: CompactionLimits;
  readonly keyScanGate = new SyncGate(1);
  readonly enable = enableCompaction;
  liveKeys: LiveKeyScan | null = null;
  readonly #service: NodeService;
  readonly #node: Node;
  readonly #schedules: ScheduledCopies;
  readonly #watches = new WeakMap<LogSlot, ReplicaWatch>();
  readonly #compactors = new WeakMap<LogReplica, Compactor>();
  readonly #marking = new WeakSet<LogSlot>();

  constructor(
    service: NodeService,
    node: Node,
    indexes: KeyIndexes,
    limits: Partial<CompactionLimits>,
    schedules: ScheduledCopies,
  ) {
    const { memoryBudget } = node.context;
    this.#service = service;
    this.#node = node;
    this.#schedules = schedules;
    this.indexes = indexes;
    this.limits = { ...compactionLimits(memoryBudget.plan.bufferBytes), ...limits };
    memoryBudget.addHolder('keys', this);
  }

  /** The memory that compaction uses now. */
  get bytes(): number {
    return this.liveKeys?.memoryBytes ?? 0;
  }

  readonly nodeNameOf = (nodeId: string): string => {
    const nodes = this.#node.directory.cluster?.describe().nodes ?? [];
    return nodes.find((node) => node.nodeId.toString('hex') === nodeId)?.node ?? nodeId;
  };

  isHeadMarked({ name, descriptor }: LogReplica): Promise<boolean> | null {
    const place = this.#service.find(name, descriptor.uid);
    const head = place === null ? null : findHead(this.#node.directory, place.log);
    if (head === null) return null;
    // An erasure must not wait for another log. The next count asks again.
    return hasKafkaMark(this.#service, head.log).catch(ignoreError(ProtocolError, false));
  }

  start(replica: LogReplica, slot: LogSlot): Compactor {
    const compactor = new Compactor(replica, this, this.#watchOf(slot).ages);
    this.#compactors.set(replica, compactor);
    return compactor;
  }

  /** Returns the log's current statistics. */
  watch(replica: LogReplica, slot: LogSlot): CompactionStats {
    if (!slot.descriptor.isCompacted) this.#mark(slot);
    const compactor = this.#compactors.get(replica);
    return this.#watchOf(slot).update(replica, {
      failure: compactor?.failure ?? '',
      isScanBehind: compactor?.isScanBehind ?? false,
      lateScheduleLog: this.#schedules.lateScheduleLogOf(replica),
    });
  }

  /** A compacted log is opened once after startup, because a restart may have interrupted a pass. */
  needsOpen(slot: LogSlot): boolean {
    return this.#watches.get(slot)?.hasWork() ?? true;
  }

  stats(): CompactionStats[] {
    return this.#node.replicas.slots().flatMap((slot) => this.#watches.get(slot)?.stats ?? []);
  }

  overdueErasures(): OverdueErasure[] {
    return overdueErasuresIn(this.stats());
  }

  #watchOf(slot: LogSlot): ReplicaWatch {
    const watch = this.#watches.get(slot) ?? new ReplicaWatch(this.#node.context);
    this.#watches.set(slot, watch);
    return watch;
  }

  /** The flag tells the disk's reserve and the bucket about a closed log. After a failure, `watch` tries again. */
  #mark(slot: LogSlot): void {
    if (this.#marking.has(slot)) return;
    this.#marking.add(slot);
    void this.#node.replicas
      .mark(slot, 'isCompacted')
      .catch(ignoreError([DiskError, ProtocolError]))
      .finally(() => this.#marking.delete(slot));
  }
}
