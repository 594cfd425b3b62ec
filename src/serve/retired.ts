// What a node answers that must not ack: one that gave way or was removed, or a restored one that still listens
// for its former cluster (node/cluster/standing.ts).
import type { Standing } from '../node/cluster/standing.ts';
import { Op } from '../wire/ops.ts';

/** What it takes to read a retired node out. Ops that are added later are refused until they are named here. */
const READS: ReadonlySet<Op> = new Set([
  Op.DESCRIBE_CLUSTER,
  Op.DESCRIBE_LOG,
  Op.DESCRIBE_STREAM,
  Op.FETCH,
  Op.FETCH_STREAM,
  Op.FIND_OFFSET,
  Op.GET_POSITION,
  Op.LIST_LOGS,
  Op.LIST_POSITIONS,
  Op.SUBSCRIBE,
]);

/** Why the op is refused, for people; '' = it is not. `standing` is null on a node that takes no peers. */
export function refusalOf(standing: Standing | null, op: Op): string {
  if (standing === null) return '';
  return READS.has(op) ? standing.refusal : standing.writeRefusal;
}
