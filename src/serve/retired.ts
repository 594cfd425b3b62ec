// What a node answers that must not ack: one that gave way or was removed, or a restored one that still listens
// for its former cluster (node/cluster/standing.ts).
import type { Standing } from '../node/cluster/standing.ts';
import { needsLeader, traitsOf } from '../wire/ops.ts';
import type { Op } from '../wire/ops.ts';

/** Why the op is refused, for people; '' = it is not. `standing` is null on a node that takes no peers. */
export function refusalOf(standing: Standing | null, op: Op): string {
  if (standing === null) return '';
  // What it takes to read a retired node out.
  const isLocalRead = traitsOf(op).effect === 'none' && !needsLeader(op);
  return isLocalRead ? standing.refusal : standing.writeRefusal;
}
