// A node without a copy of a log serves its clients like any other.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CALLS_MAX } from '../../src/peers/calls.ts';
import type { Reader } from '../../src/wire/bytes.ts';
import { errorName } from '../../src/wire/errors.ts';
import type { Layout } from '../../src/wire/layout.ts';
import { NONE } from '../../src/wire/limits.ts';
import { alterLogRequest, emptyResponse, fetchRequest, fetchResponse, produceRequest, produceResponse, subscribeRequest, subscribeResponse } from '../../src/wire/messages.ts';
import type { FetchRequest } from '../../src/wire/messages.ts';
import { From, Op } from '../../src/wire/ops.ts';
import { records, valuesOf } from '../replica/support.ts';
import { ClientLink } from '../sim/clients/link.ts';
import { replicaOn, Story } from '../sim/story.ts';
import { Prng } from '../support/prng.ts';

const test = suite('serve/no-copy');
const LOG = 'orders';
/** Of a simulated node. */
const WAITS_MAX = 16;
/** Together they wait for more than two nodes can ask each other. */
const CONNECTIONS = CALLS_MAX / WAITS_MAX + 1;
const NEXT = { log: LOG, from: From.NEXT, flags: 0, value: 0, positionName: '' } as const;

async function begin() {
  const story = await new Story(4).start();
  await story.create(story.nodes[0]!, LOG);
  await story.pass(2);
  const edge = story.nodes.find((node) => replicaOn(node, LOG) === null)!;
  /** All answers, in the order in which they came. */
  const heard: string[] = [];
  const connect = async (node = edge) => {
    const link = new ClientLink(story, 'app', new Prng(1), () => [node], { ready: () => {}, lost: () => {} });
    await story.until(() => link.ready);
    const send = <Q, A>(op: Op, request: Layout<Q>, value: Q, answer: { read(r: Reader): A }, show: (value: A) => unknown): void => {
      link.deliver(() => link.call(op, request, value, answer, (outcome) => heard.push(outcome.ok ? String(show(outcome.value)) : errorName(outcome.code))));
    };
    const fetch = (more: Partial<FetchRequest> = {}): void => {
      send(Op.FETCH, fetchRequest, { ...NEXT, minBytes: 1, maxBytes: 4096, maxWaitMs: 600_000, ...more }, fetchResponse, ({ batches }) => valuesOf(batches));
    };
    return { send, fetch };
  };
  return { story, edge, heard, connect };
}

test('each connection has its waiting FETCHes, and they are in the way of no PRODUCE', async () => {
  const { story, edge, heard, connect } = await begin();
  for (let i = 0; i < CONNECTIONS; i++) {
    const { fetch } = await connect();
    for (let n = 0; n <= WAITS_MAX; n++) fetch();
  }
  await story.pass(7);
  assert.equal(heard.splice(0), Array(CONNECTIONS).fill('TOO_MANY_INFLIGHT'));
  await story.produce(edge, LOG, 'a');
  await story.pass(1);
  assert.equal(heard, Array(CONNECTIONS * WAITS_MAX).fill('0:a'));
});

test('many large FETCHes of one connection are passed on a few at a time', async () => {
  const { story, edge, heard, connect } = await begin();
  await story.read(edge, LOG);
  const others = story.nodes.filter((node) => node !== edge);
  const asked = (): number => others.reduce((sum, { node }) => sum + node!.counters.requests[Op.FETCH]!, 0);
  const before = asked();
  const { fetch } = await connect();
  for (const { name } of others) story.network.block(name, edge.name);
  for (let n = 0; n < 30; n++) fetch({ maxBytes: 1 << 20, maxWaitMs: 0 });
  await story.pass(0.2);
  assert.ok(asked() - before <= 16, `${asked() - before} at once`);
  story.network.heal();
  await story.until(() => heard.length === 30);
});

test('the leader is found when a follower refuses several bundles at once', async () => {
  const { story, edge, heard, connect } = await begin();
  const { send } = await connect();
  for (const leader of story.nodes.filter((node) => node !== edge)) {
    await story.transfer(LOG, leader);
    // Each deadline begins a bundle. Only the refusal of the first one names the leader.
    for (const timeoutMs of [1000, 2000, 3000, 4000]) {
      send(Op.PRODUCE, produceRequest, { log: LOG, flags: 0, timeoutMs, expectedOffset: NONE, fence: 0, batch: records('a') }, produceResponse, () => 'OK');
    }
    for (const { name } of story.nodes) story.network.clog(edge.name, name, 20_000);
    await story.pass(0.5);
    assert.equal(heard.splice(0), ['OK', 'OK', 'OK', 'OK']);
  }
});

test('waiting FETCHes are answered with what there is when the node stops', async () => {
  const { story, edge, heard, connect } = await begin();
  await story.produce(edge, LOG, 'a');
  const { fetch } = await connect();
  for (const more of [{}, { from: From.EARLIEST, minBytes: 4000 }, { after: 2 }]) fetch(more);
  await story.pass(1);
  assert.equal(heard, []);
  edge.stop();
  await story.until(() => heard.length === 3);
  assert.equal(heard.sort(), ['', '0:a', 'BEHIND']);
});

test('a FETCH whose `after` is not reached is BEHIND when its wait is over, also a linearizable one at the leader', async () => {
  const { story, heard, connect } = await begin();
  (await connect()).fetch({ after: 1, maxWaitMs: 300 });
  (await connect(story.leaderOf(LOG))).fetch({ after: 1, maxWaitMs: 300, flags: 1 });
  await story.pass(0.5);
  assert.equal(heard, ['BEHIND', 'BEHIND']);
});

test('a SUBSCRIBE waits for its `after`, for 30 s', async () => {
  const { story, edge, heard, connect } = await begin();
  const { send } = await connect();
  for (const after of [1, 2]) send(Op.SUBSCRIBE, subscribeRequest, { ...NEXT, creditBytes: 0, after }, subscribeResponse, ({ startOffset }) => startOffset);
  await story.pass(1);
  await story.produce(edge, LOG, 'a');
  await story.pass(1);
  assert.equal(heard, ['1']);
  await story.pass(29);
  assert.equal(heard, ['1', 'BEHIND']);
});

test('when ALTER_LOG is answered, every copy has the new settings', async () => {
  const { story, edge } = await begin();
  const sinceUs = story.scheduler.nowUs;
  await story.call(edge, Op.ALTER_LOG, alterLogRequest, { log: LOG, retainBytes: NONE, retainMs: NONE, replication: 0, compressions: 1 }, emptyResponse);
  assert.equal(story.nodes.flatMap((node) => replicaOn(node, LOG)?.descriptor.settings.compressions ?? []), [1, 1, 1]);
  assert.ok(story.scheduler.nowUs - sinceUs < 500_000);
});

test('PRODUCEs to a log of which their node has not heard yet are carried out, in order', async () => {
  const { story, heard, connect } = await begin();
  const late = story.nodes[3]!;
  const { send } = await connect(late);
  for (const { name } of story.nodes) story.network.block(name, late.name);
  await story.create(story.nodes[0]!, 'fresh');
  assert.is(late.node!.directory.find('fresh'), null);
  const values = Array.from({ length: 200 }, (_, n) => String(n));
  for (const value of values) {
    const request = { log: 'fresh', flags: 0, timeoutMs: 0, expectedOffset: NONE, fence: 0, batch: records(value) };
    send(Op.PRODUCE, produceRequest, request, produceResponse, ({ baseOffset }) => `${baseOffset}:${value}`);
    if (value === '10') story.network.heal();
    await story.pass(0.001);
  }
  await story.until(() => heard.length === values.length);
  assert.equal(heard, values.map((value) => `${value}:${value}`));
});

test.run();
