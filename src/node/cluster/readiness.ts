// Whether a node of a cluster is ready: it has caught up since its start, the logs have their replicas
// (filling.ts), and it is not cut off. That tells an orchestrator when the next node may go.
//
// Invariant: this is only told. Nothing in the cluster waits for it, so nodes that start together never wait for each other.
import { memberOn, votingNodes } from '../../catalog/members.ts';
import type { CatalogLog, Id } from '../../catalog/types.ts';
import { confirmed } from '../../replica/read.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { NodeState } from '../../wire/ops.ts';
import type { Filling } from './filling.ts';
import type { ClusterParts } from './own-catalog.ts';

/** For so long after the start a log without a leader is waited for. One broken log must not keep all nodes unready. */
const LEADERLESS_MS = 60_000;
/** Between two questions whether the only voter of a log that is behind here is damaged. */
const SOURCES_EVERY_MS = 3_000;

export class Readiness {
  readonly #parts: ClusterParts;
  readonly #filling: Filling;
  readonly #startedMs: number;
  /** Logs that have shown here all that was committed at some moment since the start. */
  readonly #caughtUp = new Set<Id>();
  readonly #asking = new WeakSet<LogReplica>();
  /** The logs that were behind when the catalog had caught up; null before that. A later replica makes no node unready. */
  #owed: Id[] | null = null;
  #sourcesAskedMs: number;

  constructor(parts: ClusterParts, filling: Filling) {
    this.#parts = parts;
    this.#filling = filling;
    this.#startedMs = parts.context.clock.monotonicMs();
    this.#sourcesAskedMs = this.#startedMs;
  }

  tick(nowMs: number): void {
    const { own: { catalog }, replicas } = this.#parts;
    const behind = this.#behind().map(({ uid }) => uid);
    if (this.#caughtUp.has(catalog.logUid)) this.#owed = behind;
    for (const uid of behind) {
      const slot = replicas.get(uid);
      if (slot?.sleep != null) void replicas.opener.open(slot);
      const replica = slot?.replica;
      if (replica == null || this.#asking.has(replica)) continue;
      this.#asking.add(replica);
      confirmed(replica).then(() => this.#caughtUp.add(uid), () => this.#asking.delete(replica));
    }
    if (behind.some((uid) => catalog.logs.get(uid)?.configured.voters.length === 1)) this.#askSources(nowMs);
    if (this.#filling.reason === null || catalog.clusterId === '' || this.#ownReason !== null) return;
    this.#filling.tick(nowMs, (nodeId) => this.isThere(nodeId));
  }

  /** A log that cannot be copied is not waited for. */
  #askSources(nowMs: number): void {
    if (nowMs - this.#sourcesAskedMs < SOURCES_EVERY_MS) return;
    this.#sourcesAskedMs = nowMs;
    void this.#filling.damagedSources().then((uids) => {
      for (const uid of uids) this.#caughtUp.add(uid);
    });
  }

  /** Why the node is not ready, for people; null = it is. */
  get whyNot(): string | null {
    return this.#ownReason ?? this.#filling.reason;
  }

  get #ownReason(): string | null {
    const logs = [...this.#parts.own.catalog.logs.values()];
    if (!logs.some((log) => log.phase === 'live' && this.hasMajority(log))) {
      const peer = this.#parts.peers.list().find(({ unreachable }) => unreachable);
      const cause = peer === undefined ? '' : `; it cannot connect to ${peer.node}: ${peer.unreachable}`;
      return `too few nodes of its cluster are there to write any log${cause}`;
    }
    const cutOff = this.#cutOff(logs);
    if (cutOff !== null) return cutOff;
    const log = this.#behind().find((one) => this.#canCatchUp(one));
    return log === undefined ? null : `it has not caught up with ${log.name} yet`;
  }

  /** Gossip may find a way to a node at which no entry arrives. */
  #cutOff(logs: readonly CatalogLog[]): string | null {
    const { peers } = this.#parts;
    const apartOf = (nodeId: Id): string => peers.whyApart?.(nodeId) ?? '';
    const isInTouch = (nodeId: Id): boolean => this.isThere(nodeId) && apartOf(nodeId) === '';
    const canWrite = (log: CatalogLog): boolean => {
      const voters = votingNodes(log);
      return log.phase === 'live' && voters.filter(isInTouch).length * 2 > voters.length;
    };
    if (logs.some(canWrite)) return null;
    const reasons = peers.list().map(({ nodeId }) => (this.isThere(nodeId) ? apartOf(nodeId) : ''));
    return `it is cut off from its cluster: ${reasons.find((reason) => reason !== '')}`;
  }

  hasMajority(log: CatalogLog): boolean {
    const voters = votingNodes(log);
    return voters.filter((nodeId) => this.isThere(nodeId)).length * 2 > voters.length;
  }

  /** A suspect counts as there: a short stall of others changes nothing, and at a start all are suspect. */
  isThere(nodeId: Id): boolean {
    const { peers, context } = this.#parts;
    const state = peers.stateOf(nodeId);
    return nodeId === context.raft.nodeId || state === NodeState.ALIVE || state === NodeState.SUSPECT;
  }

  #behind(): CatalogLog[] {
    const { own: { catalog }, context } = this.#parts;
    const logs = (this.#owed ?? [...catalog.logs.keys()]).flatMap((uid) => (this.#caughtUp.has(uid) ? [] : (catalog.logs.get(uid) ?? [])));
    return logs.filter((log) => log === catalog.own || (log.phase === 'live' && log.members.length > 1 && memberOn(log, context.raft.nodeId) !== null));
  }

  #canCatchUp(log: CatalogLog): boolean {
    const { replicas, context } = this.#parts;
    const slot = replicas.get(log.uid);
    const core = slot?.replica?.group.core;
    if (!this.hasMajority(log) || core?.serving === 'stopped' || core?.isSoleVoter === true) return false;
    return Boolean(core?.leaderNode) || slot?.changing != null || context.clock.monotonicMs() - this.#startedMs < LEADERLESS_MS;
  }
}
