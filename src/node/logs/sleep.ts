// A follower of an idle group may be closed like any unused log. A `ClosedFollower` takes its place in the watch over idle
// groups, so the leader sleeps on. A message, a client or the end of the leader opens it again.
//
// Invariant: to Raft this is a restart of the follower, and a heartbeat that arrives twice.
import { encodeMessage } from '../../raft/codec.ts';
import { MessageKind } from '../../raft/types.ts';
import type { NodeId } from '../../raft/types.ts';
import type { RaftGroup } from '../../replica/group/group.ts';
import type { WatchedGroup } from '../../replica/group/ports.ts';
import type { LogReplica } from '../../replica/replica.ts';

/** Opens the replica, and gives `run` its group. */
type Wake = (run: (group: RaftGroup) => void) => void;

export class ClosedFollower implements WatchedGroup {
  readonly leaderNode: NodeId;
  /** The one that sent it to sleep. It tells the opened replica at once who leads, and what is committed. */
  readonly heartbeat: Buffer;
  readonly #wake: Wake;

  /** The group of `replica` was asleep when it was closed. */
  constructor({ context, descriptor, group }: LogReplica, wake: Wake) {
    const { clusterId, nodeId, watch } = context.raft;
    const { uid: logUid, replicaId: follower } = descriptor;
    const { leader, leaderNode, term, commitIndex } = group.core;
    this.leaderNode = leaderNode;
    this.#wake = wake;
    this.heartbeat = encodeMessage({
      kind: MessageKind.Heartbeat, clusterId, logUid, from: leader, fromNode: leaderNode, to: follower, toNode: nodeId, term, commitIndex, readRound: 0, idle: true,
    });
    watch.join(logUid, this);
    watch.asleepUnder(leaderNode, { logUid, leader, follower, term, group: this });
  }

  peerReset(nodeId: NodeId): void {
    if (nodeId === this.leaderNode) this.#wake((group) => group.peerReset(nodeId));
  }

  peerSilent(nodeId: NodeId, elapsedMs: number): void {
    this.#wake((group) => group.peerSilent(nodeId, elapsedMs));
  }
}
