// Reads with the TLV `current` on a follower, in simulated time (SL-CLUS-38).
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ErrorCode, type ProtocolError } from '../../src/wire/errors.ts';
import { NONE } from '../../src/wire/limits.ts';
import * as messages from '../../src/wire/messages.ts';
import { From, Op } from '../../src/wire/ops.ts';
import type { SimNode } from '../sim/node/sim-node.ts';
import { replicaOn, Story } from '../sim/story.ts';

const test = suite('serve/current-reads');
const LOG = 'orders';
const FETCH = {
  log: LOG,
  from: From.EARLIEST,
  flags: 0,
  value: 0,
  positionName: '',
  minBytes: 1,
  maxBytes: 1 << 20,
  maxWaitMs: 0,
  current: true,
} as const;

async function withTwoRecords(): Promise<{ story: Story; leader: SimNode; follower: SimNode }> {
  const story = await new Story(3).start();
  const [leader, follower] = story.nodes as [SimNode, SimNode];
  await story.create(leader, LOG);
  await story.transfer(LOG, leader);
  for (const value of ['a', 'b']) await story.produce(leader, LOG, value);
  await story.pass(5);
  return { story, leader, follower };
}

function fetch(
  story: Story,
  node: SimNode,
  changes: Partial<messages.FetchRequest> = {},
): Promise<messages.FetchResponse> {
  return story.call(node, Op.FETCH, messages.fetchRequest, { ...FETCH, ...changes }, messages.fetchResponse);
}

function describe(story: Story, node: SimNode, current: true | undefined): Promise<messages.LogInfo> {
  const request = { log: LOG, current };
  return story.call(
    node,
    Op.DESCRIBE_LOG,
    messages.describeLogRequest,
    request,
    messages.describeLogResponse,
  );
}

async function findEnd(story: Story, node: SimNode): Promise<number> {
  const request = { log: LOG, time: Number.MAX_SAFE_INTEGER, current: true } as const;
  const { findOffsetRequest, findOffsetResponse } = messages;
  return (await story.call(node, Op.FIND_OFFSET, findOffsetRequest, request, findOffsetResponse)).offset;
}

/** Each read returns the end of the log. */
const READS: Record<string, (story: Story, node: SimNode) => Promise<number>> = {
  'a FETCH of the last page': async (story, node) => (await fetch(story, node)).committedEnd,
  'a FETCH at the end': async (story, node) =>
    (await fetch(story, node, { from: From.OFFSET, value: 2 })).committedEnd,
  'a FETCH from next': async (story, node) => (await fetch(story, node, { from: From.NEXT })).startOffset,
  DESCRIBE_LOG: async (story, node) => (await describe(story, node, true)).committedEnd,
  FIND_OFFSET: findEnd,
};

for (const [name, readEnd] of Object.entries(READS)) {
  test(`${name} on a lagging follower includes the acknowledged record`, async () => {
    const { story, leader, follower } = await withTwoRecords();
    story.network.clog(leader.name, follower.name, 200_000);
    await story.produce(leader, LOG, 'c');
    assert.is(await readEnd(story, follower), 3);
  });

  test(`${name} fails retriably on a leader that is cut off`, async () => {
    const { story, leader } = await withTwoRecords();
    story.cutOff(leader);
    const outcome = await readEnd(story, leader).catch((error: ProtocolError) => error.retriable);
    assert.is(outcome, true);
  });
}

test('a node that has missed a change of settings does not describe the old ones', async () => {
  const { story } = await withTwoRecords();
  const catalogLeader = story.nodes.find(
    (node) => node.node!.directory.cluster!.describe().catalogLeader === node.name,
  )!;
  const [logLeader, other] = story.nodes.filter((node) => node !== catalogLeader) as [SimNode, SimNode];
  await story.transfer(LOG, logLeader);
  story.network.partition([catalogLeader.name], [other.name], 'both');
  const change = { log: LOG, retainBytes: NONE, retainMs: 3_600_000, compressions: 0, replication: 0 };
  await story.call(catalogLeader, Op.ALTER_LOG, messages.alterLogRequest, change, messages.emptyResponse);
  assert.is(await describe(story, other, true).catch((error: ProtocolError) => error.retriable), true);
  story.network.heal();
  await story.pass(5);
  assert.is((await describe(story, other, true)).retainMs, change.retainMs);
});

test('a full page and a read that waits ask for no confirmation', async () => {
  const { story, follower } = await withTwoRecords();
  const { group } = replicaOn(follower, LOG)!;
  const { lastTicket } = group;
  await fetch(story, follower, { maxBytes: 1 });
  await fetch(story, follower, { maxWaitMs: 100 });
  assert.is(group.lastTicket, lastTicket);
});

test('without a leader, a node serves the reads that accept stale data', async () => {
  const { story, follower } = await withTwoRecords();
  story.cutOff(follower);
  await story.pass(10);
  assert.is(await fetch(story, follower).catch((error: ProtocolError) => error.status), ErrorCode.NO_LEADER);
  assert.is((await fetch(story, follower, { current: undefined })).committedEnd, 2);
  assert.is((await describe(story, follower, undefined)).committedEnd, 2);
});

test.run();
