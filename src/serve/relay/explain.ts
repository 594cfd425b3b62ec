// Builds the messages for refusals that are caused by another node, so that the operator knows where to look.
import type { NodeContext } from '../../node/context.ts';
import type { Directory, Place } from '../../node/directory.ts';
import { optionsOf, ProtocolError } from '../../wire/errors.ts';
import type { ErrorOptions } from '../../wire/errors.ts';
import { BATCH_RECORDS_MAX } from '../../wire/limits.ts';
import { NodeState, Role } from '../../wire/ops.ts';
import { shellWord } from '../../wire/shell-word.ts';

type Cluster = Directory['cluster'];

/** Explains why a log has no leader, and what to do if waiting may not help. */
export function whyLeaderless(cluster: Cluster, place: Place | null): ErrorOptions {
  if (place?.here !== null || place.leader === null || cluster?.hasLivingVoter(place.log.uid) !== false) {
    return { message: 'this log has no leader at the moment' };
  }
  const message =
    `no node with a replica of this log is reachable. Start ${place.leader.node} again; ` +
    `if it is lost, see "sidelog cluster recover ${shellWord(place.log.name)}"`;
  return { message, reason: 'replicas-lost' };
}

/**
 * Explains that a log cannot be deleted cleanly because all its voters are dead. Returns '' if a voter may be
 * alive.
 */
export function whyUndeletable(cluster: Cluster, place: Place): string {
  if (cluster === null || cluster.hasLivingVoter(place.log.uid)) return '';
  const dead = cluster.describe().nodes.filter(({ state }) => state === NodeState.DEAD);
  const voters = cluster.rolesOf(place).replicas.filter(({ role }) => role === Role.VOTER);
  const names = voters.map(({ node }) => node);
  if (names.length === 0 || !names.every((name) => dead.some(({ node }) => node === name))) return '';
  return (
    `the log was not deleted: it is only on ${names.join(', ')}, which cannot be reached. Start ${names[0]} ` +
    `again; if it is lost, accept the loss with "sidelog cluster recover ${shellWord(place.log.name)}"`
  );
}

/**
 * Rewords a BATCH_TOO_LARGE error from the leader to name the leader, if its limit is lower than this node's.
 */
export function explainLimit(
  error: ProtocolError,
  context: NodeContext,
  leader = 'another node',
): ProtocolError {
  const { maxBatchBytes, nodeName } = context;
  const { limit = maxBatchBytes } = error.detail;
  if (limit === BATCH_RECORDS_MAX || limit >= maxBatchBytes) return error;
  const message =
    `${leader} leads this log and accepts batches of ${limit} bytes, though ${nodeName} accepts ` +
    `${maxBatchBytes}: give all nodes the same --max-batch`;
  return new ProtocolError(error.status, { ...optionsOf(error), message });
}
