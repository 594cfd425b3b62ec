// Tells the node's watch when a group becomes idle or busy, so that one digest per node replaces its heartbeats.
import type { IdleChange } from '../../raft/effects.ts';
import type { RaftNode } from '../../raft/node.ts';
import { NOBODY } from '../../raft/types.ts';
import type { RaftGroupOptions, WatchedGroup } from './ports.ts';

type Group = WatchedGroup & { readonly core: RaftNode };

/** Tells the watch whether its digest replaces the heartbeats to a peer. */
export function noteIdle(
  group: Group,
  options: RaftGroupOptions,
  { nodeId, replicaId: follower, idle }: IdleChange,
): void {
  const { watch, raft } = options;
  const { logUid, replicaId: leader } = raft.identity;
  if (idle) watch.idleAt(nodeId, { logUid, leader, follower, term: group.core.term, group });
  else watch.busyAt(nodeId, logUid);
}

export function noteSleep(group: Group, options: RaftGroupOptions, asleep: boolean): void {
  const { watch, raft } = options;
  const { logUid, replicaId: follower } = raft.identity;
  const { role, leader, leaderNode, term } = group.core;
  if (!asleep) watch.awake(logUid);
  else if (role === 'follower' && leader !== NOBODY)
    watch.asleepUnder(leaderNode, { logUid, leader, follower, term, group });
}
