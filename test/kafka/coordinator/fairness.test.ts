// What one identity can do to the groups of another.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { CONSUMER_GROUP_HEARTBEAT } from '../../../src/kafka/requests/consumer-group-heartbeat.ts';
import { JOIN_GROUP } from '../../../src/kafka/requests/membership.ts';
import { FilePolicy } from '../../../src/serve/permissions/policy.ts';
import { parseRules } from '../../../src/serve/permissions/rules.ts';
import { joinRequest } from '../support/groups.ts';
import { SimulatedNode } from '../support/node.ts';
import { ClassicClient, codeOf, Harness } from './support.ts';

const test = suite('kafka/coordinator/fairness');
const { GROUP_AUTHORIZATION_FAILED: DENIED, GROUP_MAX_SIZE_REACHED, MEMBER_ID_REQUIRED } = KafkaCode;

test('under both protocols, a member without topics needs some permission to consume', async () => {
  const policy = new FilePolicy(parseRules('p, sensor, *, produce\np, billing, future-*, consume\n'));
  const node = await SimulatedNode.start({ policy });
  const heartbeat = {
    group: 'new',
    memberId: 'a',
    memberEpoch: 0,
    rebalanceTimeoutMs: 1,
    topics: [],
    owned: [],
  };
  const responses = ['sensor', 'billing'].flatMap((name) => [
    node.connect(name).client.call(JOIN_GROUP, joinRequest('classic', ['not a name'])),
    node.connect(name).client.call(CONSUMER_GROUP_HEARTBEAT, heartbeat),
  ]);
  await node.advance(1_000);
  const codes = (await node.finish(Promise.all(responses))).map(({ error }) => error);
  assert.equal(codes, [DENIED, DENIED, MEMBER_ID_REQUIRED, 0]);
  assert.equal(node.refusals, ['"sensor" needs consume for at least one topic']);
});

test('a member without topics is expelled when it loses its last permission to consume', () => {
  const h = new Harness();
  const member = new ClassicClient(h, 'a', { topics: [] });
  assert.equal([member.join(), member.heartbeat()], [true, 0]);
  h.grant('app');
  assert.is(member.heartbeat(), KafkaCode.UNKNOWN_MEMBER_ID);
});

test('when one identity has used up the memory, the others share a bounded reserve', () => {
  const h = new Harness();
  h.limits = { groupSizeMax: 10_000, totalSizeMax: 160_000 };
  const fill = (identity) => {
    const join = (i) =>
      codeOf(() => new ClassicClient(h, 'a', { identity, group: `${identity}-${i}` }).join());
    let count = 0;
    while (join(count) !== GROUP_MAX_SIZE_REACHED) count++;
    return count;
  };
  assert.ok(fill('large') > 100);
  assert.ok(h.coordinator.totalSize <= 160_000);
  const counts = Array.from({ length: 20 }, (_, i) => fill(`small-${i}`));
  assert.equal([counts[0], counts[7], counts[19]], [3, 3, 0]);
  assert.ok(h.coordinator.totalSize <= 200_000);
});

test.run();
