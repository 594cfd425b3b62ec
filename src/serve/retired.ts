// Decides which requests are refused by a node that must not acknowledge writes: a node that was fenced or
// removed, or a restored node that is listening for, or called by, its former cluster (node/cluster/standing.ts).
import type { Standing } from '../node/cluster/standing.ts';
import { needsLeader, traitsOf } from '../wire/ops.ts';
import type { Op } from '../wire/ops.ts';

/**
 * Returns a human-readable reason why the op is refused, or '' if it is allowed. `standing` is null on a node
 * that accepts no peers.
 */
export function refusalOf(standing: Standing | null, op: Op): string {
  if (standing === null) return '';
  // Local reads are enough to copy the data off a retired node.
  const isLocalRead = traitsOf(op).effect === 'none' && !needsLeader(op);
  return isLocalRead ? standing.refusal : standing.writeRefusal;
}
