// A log knows who moved each origin cursor last, and when. On simulated nodes and time.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { SENDERS } from '../../src/replica/modules/forwards/senders.ts';
import { Reader, Writer } from '../../src/wire/bytes.ts';
import { NONE } from '../../src/wire/limits.ts';
import { ORIGINS_MAX } from '../../src/wire/forwards/origin.ts';
import { DEFAULT_SETTINGS } from '../../src/wire/session/logs.ts';
import { Installation, Stage } from '../sim/delivery/stage.ts';
import { kill, replicaOn, Story } from '../sim/story.ts';

const test = suite('replica/senders');

const LOG = { log: 'readings' };
const NO_BYTES = Buffer.alloc(0);

const as = (node, name) => node.service.open({ name, mechanism: 'certificate', admin: true });

/** Moves the cursor from `next - 1`, or from none. */
function send(node, identity, origin, next) {
  const move = { origin, expected: next === 1 ? NONE : next - 1, next, check: NO_BYTES, batch: NO_BYTES };
  return as(node, identity).appendOrigin(LOG, move);
}

async function listed(story, node) {
  const { senders } = await story.finish(as(node, 'admin').senders(LOG, ''));
  return senders.map(({ origin, identity, cursor, silentMs }) => [
    origin,
    identity,
    cursor,
    Math.round(silentMs / 10_000) * 10,
  ]);
}

async function singleNode() {
  const stage = new Stage(1, null);
  const [node] = new Installation(stage, 'n', 1).nodes;
  node.start();
  await stage.pass(5);
  const finish = (work) => stage.finish(work, () => 'a request got no answer');
  await finish(as(node, 'admin').create('readings', DEFAULT_SETTINGS));
  return { story: { pass: (seconds) => stage.pass(seconds), finish }, node };
}

const silentAt = (node) => node.features.senders.stats(10).silent.map(({ identity }) => identity);

test('the row that release 0.7.0 stored for a local forward is neither listed nor reported', async () => {
  const { story, node } = await singleNode();
  await story.finish(send(node, '$server', 'uid/local', 1));
  await story.finish(send(node, 'box', 'uid/remote', 1));
  assert.equal(await listed(story, node), [['uid/remote', 'box', 1, 0]]);
  assert.equal(silentAt(node), ['box']);
  assert.equal(node.features.senders.stats(10).counts, [{ log: 'readings', count: 1 }]);
});

test('the identity that sent last and its time outlive the leader, and every replica reports them', async () => {
  const story = await new Story(3).start();
  await story.create(story.nodes[0], 'readings');
  await story.until(() => story.leaderOf('readings') !== undefined);
  const leader = story.leaderOf('readings');
  const [follower, other] = story.nodes.filter((node) => node !== leader);
  await story.finish(send(follower, 'box-1', 'one', 1));
  await story.finish(send(leader, 'box-2', 'two', 1));
  await story.pass(20);
  await story.finish(send(leader, 'box-3', 'one', 2));
  await story.finish(send(leader, 'thief', 'two', 9).catch(() => {}));
  kill(leader);
  await story.pass(10);
  assert.equal(await listed(story, follower), [
    ['one', 'box-3', 2, 10],
    ['two', 'box-2', 1, 30],
  ]);
  for (const node of [follower, other]) assert.equal(silentAt(node), ['box-2', 'box-3']);
});

test('a busy sender is noted once in ten seconds, and another identity at once', async () => {
  const { story, node } = await singleNode();
  const noteAfter = async (identity, next) => {
    await story.finish(send(node, identity, 'one', next));
    const { identity: noted, lastSeen } = replicaOn(node, 'readings').state.modules.of(SENDERS).get('one');
    return `${noted} ${lastSeen}`;
  };
  const first = await noteAfter('box', 1);
  await story.pass(5);
  assert.is(await noteAfter('box', 2), first);
  await story.pass(6);
  assert.is.not(await noteAfter('box', 3), first);
  assert.match(await noteAfter('other', 4), /^other /);
});

test('a restarted hub reports a silent sender although nobody uses the log', async () => {
  const { story, node } = await singleNode();
  await story.finish(send(node, 'box', 'one', 1));
  await story.pass(70);
  kill(node);
  node.start();
  await story.pass(5);
  assert.equal(node.features.senders.stats(10).counts, [{ log: 'readings', count: 1 }]);
});

test('a sender that is forgotten keeps its cursor, and is listed again when it sends', async () => {
  const { story, node } = await singleNode();
  await story.finish(send(node, 'box', 'one', 1));
  await story.finish(as(node, 'admin').forgetSender(LOG, 'one'));
  assert.equal([await listed(story, node), silentAt(node)], [[], []]);
  await story.finish(send(node, 'box', 'one', 2));
  assert.equal(await listed(story, node), [['one', 'box', 2, 0]]);
});

test('dead letters that a forward sends again make no sender, which would be silent for ever', async () => {
  const { story, node } = await singleNode();
  await story.finish(send(node, 'box', `${'0a'.repeat(16)}/readings/dead-letters`, 1));
  assert.equal(await listed(story, node), []);
});

test('many senders come in pages, and the stats are bounded', async () => {
  const { story, node } = await singleNode();
  const origins = Array.from({ length: 200 }, (_, i) => `${1000 + i}`.padEnd(256, 'x'));
  await story.finish(
    Promise.all(origins.toReversed().map((origin) => send(node, 'ü'.repeat(900), origin, 1))),
  );
  const pages = [];
  for (let after = ''; after !== null; after = pages.at(-1).next) {
    pages.push(await story.finish(as(node, 'admin').senders(LOG, after)));
  }
  assert.ok(pages.length > 2);
  assert.equal(
    pages.flatMap(({ senders }) => senders.map(({ origin }) => origin)),
    origins,
  );
  const { counts, silent } = node.features.senders.stats(7);
  assert.equal([counts, silent.length], [[{ log: 'readings', count: 200 }], 7]);
});

test('the table forgets the sender that was noted longest ago, also after a snapshot', () => {
  const table = SENDERS.create();
  const note = (into, n) => into.apply({ origin: `o${n}`, identity: 'box', lastSeen: n });
  for (let n = 0; n < ORIGINS_MAX; n++) note(table, n);
  note(table, 0);
  const w = new Writer();
  table.write(w);
  const restored = SENDERS.create();
  restored.read(new Reader(w.view()));
  note(restored, ORIGINS_MAX);
  assert.equal(
    [restored.size, restored.get('o0')?.lastSeen, restored.get('o1')],
    [ORIGINS_MAX, 0, undefined],
  );
});

test.run();
