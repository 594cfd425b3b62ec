// A list in a cluster that was restarted: logs with one replica stay closed, on whichever node they are.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { listLogsRequest, listLogsResponse } from '../../src/wire/messages.ts';
import { Op } from '../../src/wire/ops.ts';
import { kill, Story } from '../sim/story.ts';

const test = suite('cluster/closed-lists');

test('a list opens no log on any node, and names the end and the leader of each', async () => {
  const story = await new Story(3).start();
  const asked = story.nodes[0]!;
  const expected = [];
  for (let i = 0; i < 6; i++) {
    const log = `chat-${i}`;
    await story.create(asked, log, { replication: 1 });
    for (let k = 0; k <= i; k++) await story.produce(asked, log, 'x');
    expected.push([log, i + 1, story.leaderOf(log)!.name]);
  }
  assert.is(new Set(expected.map(([, , leader]) => leader)).size, 3);
  kill(...story.nodes);
  for (const node of story.nodes) node.start();
  await story.pass(5);
  const opens = () => story.nodes.map(({ node }) => node!.counters.logsOpened);
  const before = opens();
  const { logs } = await story.call(
    asked,
    Op.LIST_LOGS,
    listLogsRequest,
    { prefix: 'chat-' },
    listLogsResponse,
  );
  assert.equal(opens(), before);
  assert.equal(
    logs.map(({ log, committedEnd, leader }) => [log, committedEnd, leader]),
    expected,
  );
});

test.run();
