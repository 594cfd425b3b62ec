// The operations that a pool instance rejects. After the instance stops, another one only forwards its
// remaining records. No worker could reach its jobs, and its scheduled records would keep that other instance
// busy until the last one is due.
import type { Handlers } from '../../serve/service.ts';
import { invalidArgument } from '../../wire/errors.ts';
import { Op } from '../../wire/ops.ts';

function refuse(what: string): () => never {
  return () => {
    const message = `this node is in a pool, which has no ${what}: use --bucket with one instance, or a volume`;
    throw invalidArgument(message);
  };
}

function refuseUpgrade(): never {
  const message =
    'pool instances stay at active version 3, so that the previous release can adopt their backlog';
  throw invalidArgument(message);
}

export const POOL_REFUSALS: Handlers = {
  [Op.CREATE_GROUP]: refuse('groups'),
  [Op.DEFINE_GROUP]: refuse('groups'),
  [Op.SCHEDULE]: refuse('scheduled records'),
  [Op.SET_CRON]: refuse('crons'),
  [Op.CHANGE_KEY_STREAM]: refuse('streams under a key'),
  [Op.READ_KEY_STREAM]: refuse('streams under a key'),
  [Op.ENABLE_COMPACTION]: refuse('compacted logs'),
  [Op.DESCRIBE_COMPACTION]: refuse('compacted logs'),
  [Op.UPGRADE_CLUSTER]: refuseUpgrade,
};
