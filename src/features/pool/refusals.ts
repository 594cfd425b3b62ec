// The operations that a pool instance rejects. After the instance stops, another one only forwards its
// remaining records. No worker could reach its jobs, and its scheduled records would keep that other instance
// busy until the last one is due.
import { ACTIVE_VERSION_MIN } from '../../node/active-version.ts';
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
  const reason = 'so that the previous release can adopt their backlog';
  throw invalidArgument(`pool instances stay at active version ${ACTIVE_VERSION_MIN}, ${reason}`);
}

export const POOL_REFUSALS: Handlers = {
  [Op.CREATE_GROUP]: refuse('groups'),
  [Op.DEFINE_GROUP]: refuse('groups'),
  [Op.SCHEDULE]: refuse('scheduled records'),
  [Op.SET_CRON]: refuse('crons'),
  [Op.SET_KEY_INDEX]: refuse('key index'),
  [Op.APPEND_IF]: refuse('key index'),
  [Op.FETCH_KEY]: refuse('key index'),
  [Op.DESCRIBE_KEY_INDEX]: refuse('key index'),
  [Op.CREATE_TOPIC]: refuse('partitions'),
  [Op.ADD_PARTITIONS]: refuse('partitions'),
  [Op.CHECK_GROWTH]: refuse('partitions'),
  [Op.KAFKA_TOPIC]: refuse('compacted logs'),
  [Op.CHANGE_KEY_STREAM]: refuse('streams under a key'),
  [Op.READ_KEY_STREAM]: refuse('streams under a key'),
  [Op.ENABLE_COMPACTION]: refuse('compacted logs'),
  [Op.DESCRIBE_COMPACTION]: refuse('compacted logs'),
  [Op.UPGRADE_CLUSTER]: refuseUpgrade,
};
