// The error codes of single requests that client libraries do not send on purpose.
import { range } from '../context.mjs';

const Attribute = { GZIP: 1, UNKNOWN_CODEC: 7, LOG_APPEND_TIME: 8, CONTROL: 32 };
const COORDINATOR_CODES = [14, 15, 16];

/** Sends the batches in order to a new topic. The scenario's result is the response to the last one. */
function batches(expected, ...all) {
  return {
    needs: 'raw',
    expected,
    async run({ client, setup }) {
      await setup.createTopic();
      let result;
      for (const fields of all) result = await client.call('produceBatch', fields);
      return result;
    },
  };
}

/** Sends one request about a topic with one record, and about a group without members. */
function request(expected, op, fields) {
  return withGroup(expected, (t) => t.client.call(op, fields));
}

function withGroup(expected, run, partitions = 1) {
  return {
    needs: 'raw',
    expected,
    async run(t) {
      await t.setup.createTopic({ partitions });
      await t.setup.produce(['a']);
      // Kafka loads its coordinator when a client first looks for it.
      await t.setup.call('findCoordinator');
      await t.until(
        'the group exists',
        async () => !COORDINATOR_CODES.includes(await t.client.call('commitAt', { offset: 0 })),
      );
      return run(t);
    },
  };
}

/** Commits once with each metadata. The result has the last error code, and what the group has stored. */
function commitsWith(expected, ...all) {
  return withGroup(expected, async ({ client }) => {
    let error;
    for (const metadata of all) error = await client.call('commitAt', { offset: 1, metadata });
    return { error, ...(await client.call('committed')) };
  });
}

function staticHeartbeatFrom(expected, memberId) {
  return withGroup(expected, async ({ client }) => {
    const instanceId = 'pod-0';
    const { generation } = await client.call('becomeMember', { instanceId });
    return client.call('staticHeartbeat', { generation, memberId, instanceId });
  });
}

/** A second member joins, and gets partition 0. Returns the first member's fields in both generations. */
async function rebalance(t) {
  const { client } = t;
  const before = await client.call('joinWithId');
  await client.call('sync', { ...before, owners: [before.memberId] });
  const rejoin = async () => {
    await t.until('the rebalance has begun', async () => (await client.call('heartbeat', before)) !== 0);
    return client.call('joinWithId', before);
  };
  const [second, after] = await Promise.all([client.call('joinWithId'), rejoin()]);
  await client.call('sync', { ...after, owners: [second.memberId, after.memberId] });
  await client.call('sync', second);
  return { before, after };
}

async function commitForOtherMember(t) {
  const { after } = await rebalance(t);
  return {
    error: await t.client.call('commitAt', { ...after, offset: 1 }),
    position: await t.client.call('position'),
    heartbeat: await t.client.call('heartbeat', after),
  };
}

/** Commits 5 in the current generation, and then 3 in the chosen one. Returns the position. */
async function commitLower(t, generation) {
  const member = await rebalance(t);
  await t.client.call('commitAt', { ...member.after, partition: 1, offset: 5 });
  await t.client.call('commitAt', { ...member[generation], partition: 1, offset: 3 });
  return t.client.call('position', { partition: 1 });
}

const LONGEST_METADATA = 'm'.repeat(4096);
const at = (epoch, sequence, value = 'a') => ({ producerId: 4711, epoch, sequence, values: [value] });
const stranger = { generation: 1, memberId: 'stranger' };

export const RAW_SCENARIOS = {
  'a valid batch': batches('offset 0', { attributes: Attribute.GZIP }),
  'a batch with a wrong checksum': batches(2, { crcError: 1 }),
  'a truncated batch': batches(87, { cut: 3 }),
  'no batch': batches(87, { copies: 0 }),
  'two batches for one partition': batches(87, { copies: 2 }),
  'a batch without records': batches(87, { values: [] }),
  'a batch with fewer records than it declares': batches(87, { count: 2 }),
  'a batch with more records than it declares': batches(87, { values: ['a', 'b'], count: 1 }),
  'a batch with a wrong last offset': batches(87, { lastOffsetDelta: 5 }),
  'a batch with gaps between its offsets': batches('offset 0', { values: ['a', 'b'], offsetStep: 2 }),
  'a batch with a base offset': batches(87, { baseOffset: 9 }),
  'a batch in an older format': batches(87, { magic: 1 }),
  'a batch with an unknown codec': batches(-1, { attributes: Attribute.UNKNOWN_CODEC }),
  'a batch that is not the gzip that it declares': batches(-1, {
    attributes: Attribute.GZIP,
    isUncompressed: true,
  }),
  'a control batch': batches(87, { attributes: Attribute.CONTROL }),
  'a batch with LogAppendTime': batches('offset 0', { attributes: Attribute.LOG_APPEND_TIME }),
  'a timestamp that is a day ahead': batches(32, { times: [Date.now() + 86_400_000] }),
  'a record without a key in a compacted topic': {
    needs: 'raw',
    expected: 87,
    async run({ client, setup }) {
      await setup.createTopic({ configs: { 'cleanup.policy': 'compact' } });
      return client.call('produceBatch');
    },
  },
  'acks=2': batches(21, { acks: 2 }),
  'a batch for partition 1': batches(3, { partition: 1 }),
  'a batch for a missing topic': batches(3, { topic: 'missing' }),

  'the next sequence': batches('offset 1', at(0, 0), at(0, 1)),
  'a retry of the fifth-last batch': batches('offset 0', ...range(0, 5).map((i) => at(0, i)), at(0, 0)),
  'a retry of the sixth-last batch': batches(45, ...range(0, 6).map((i) => at(0, i)), at(0, 0)),
  'a reused sequence with more records': batches(45, at(0, 0), { ...at(0, 0), values: ['a', 'b'] }),
  'a reused sequence with other records': batches('offset 0', at(0, 0), at(0, 0, 'b')),
  'a gap in the sequence': batches(45, at(0, 0), at(0, 2)),
  'a negative sequence': batches(87, at(0, -1)),
  'an unknown producer with a sequence above 0': batches('offset 1', {}, at(0, 5)),
  'an unknown producer with a sequence above 0 in an empty topic': batches('offset 0', at(0, 5)),
  'a new epoch': batches('offset 1', at(0, 0), at(1, 0)),
  'a new epoch with a sequence above 0': batches(45, at(0, 0), at(1, 1)),
  'an old epoch': batches(47, at(1, 0), at(0, 1)),

  'a flexible Metadata request without negotiation': request(1, 'brokerCount', {}),
  'a fetch at the end': request(0, 'fetchAt', { offset: 1 }),
  'a fetch beyond the end': request(1, 'fetchAt', { offset: 2 }),
  'a fetch at a negative offset': request(1, 'fetchAt', { offset: -1 }),
  'a fetch from partition 1': request(3, 'fetchAt', { offset: 0, partition: 1 }),
  'a commit without a member': request(0, 'commitAt', { offset: 1 }),
  'a commit of -2, read back': withGroup(-2, async ({ client }) => {
    await client.call('commitAt', { offset: -2 });
    return client.call('position');
  }),
  "a member's commit for a topic outside its subscription": withGroup(0, async ({ client, setup, topic }) => {
    const other = { topic: `${topic}-other` };
    await setup.createTopic(other);
    return client.call('commitAt', { ...(await client.call('becomeMember')), ...other, offset: 0 });
  }),
  'commit metadata': commitsWith({ error: 0, offset: 1, metadata: 'größe' }, 'first', 'größe'),
  'a commit without metadata after one with it': commitsWith(
    { error: 0, offset: 1, metadata: '' },
    'first',
    '',
  ),
  'commit metadata of 4,096 bytes': commitsWith(
    { error: 0, offset: 1, metadata: LONGEST_METADATA },
    LONGEST_METADATA,
  ),
  'commit metadata of 4,097 bytes': commitsWith(
    { error: 12, offset: 0, metadata: '' },
    `${LONGEST_METADATA}m`,
  ),
  "a commit for another member's partition": withGroup(
    { error: 0, position: 1, heartbeat: 0 },
    commitForOtherMember,
    2,
  ),
  'a delayed commit from an older generation': withGroup(5, (t) => commitLower(t, 'before'), 2),
  'a lower commit in the same generation': withGroup(3, (t) => commitLower(t, 'after'), 2),
  "a static member's heartbeat with an empty member id": staticHeartbeatFrom(82, ''),
  "a static member's heartbeat with another member id": staticHeartbeatFrom(82, 'rival'),
  'a commit beyond the end': request(0, 'commitAt', { offset: 100 }),
  'a commit for a missing topic': request(3, 'commitAt', { offset: 0, topic: 'missing' }),
  'a commit from an unknown member': request(25, 'commitAt', { offset: 1, ...stranger }),
  'a heartbeat from an unknown member': request(25, 'heartbeat', stranger),
  'a join without a member id': request(79, 'join', {}),
  'a join with an unknown member id': request(25, 'join', stranger),
  'a join with a session timeout of 100 ms': request(26, 'join', { sessionMs: 100 }),
  'a join with an empty group name': request(24, 'join', { group: '' }),
  'a join of a Connect worker': request(79, 'join', { protocolType: 'connect' }),
};
