// A slow disk or an overloaded host delays the founding of a cluster. No node may exit because of that, or
// advise a destructive command.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type FoundingRecord, NO_RECORD } from '../../src/catalog/founding.ts';
import { Joining } from '../../src/node/cluster/joining.ts';
import { CallError } from '../../src/peers/calls.ts';
import type { SimNode } from '../sim/node/sim-node.ts';
import { kill, Story } from '../sim/story.ts';
import { SimDisk } from '../support/sim-disk.ts';
import { poll } from './corruption.ts';

const test = suite('cluster/slow-startup');

const isSettled = (node: SimNode): boolean =>
  node.node !== null && node.disk.contents('node.json').includes('"fresh": false');

async function assertFounded(story: Story, seconds: number): Promise<void> {
  const hasExited = (): boolean => story.nodes.some(({ process }) => process === null);
  await poll(story, () => hasExited() || story.nodes.every(isSettled), seconds);
  assert.not.ok(hasExited(), 'a node has exited');
  assert.is(story.cluster.catalog!.named('default')?.phase, 'live');
}

/** Starts three nodes, and resolves with the founder as soon as it is creating the log `default`. */
async function creatingDefault(story: Story): Promise<SimNode> {
  for (const node of story.nodes) node.start();
  await story.until(() => story.cluster.catalog?.named('default')?.phase === 'founding');
  return story.nodes.find(({ node }) => node?.cluster?.own.leads)!;
}

test('a founder continues if all disks stall for 40 s while it creates the default log', async () => {
  const story = new Story(3);
  await creatingDefault(story);
  for (const node of story.nodes) node.stallWrites('logs/', 40_000);
  await assertFounded(story, 120);
});

test('a founder that was killed while it created the default log starts again', async () => {
  const story = new Story(3);
  const founder = await creatingDefault(story);
  kill(founder);
  founder.start();
  await assertFounded(story, 60);
});

test('nodes found a cluster although storing a promise takes longer than the founder waits for it', async () => {
  const story = new Story(3);
  for (const node of story.nodes) {
    node.pace.slowness = 1_500;
    node.start();
  }
  await poll(
    story,
    () => story.nodes.some(({ disk }) => disk.media.files().some(([path]) => path.startsWith('logs/'))),
    50,
  );
  for (const node of story.nodes) node.pace.slowness = 1;
  await assertFounded(story, 60);
});

const [FOUNDER, SELF] = ['a'.repeat(32), 'b'.repeat(32)];
const CLUSTER_ID = 'c'.repeat(32);
const PROMISED: FoundingRecord = {
  ...NO_RECORD,
  promise: { clusterId: CLUSTER_ID, proposer: FOUNDER, round: 1, nodes: [FOUNDER, SELF] },
};

/** Runs a node that has promised to join a founder. Returns what it said that it waits for, by second. */
async function reasons(
  seconds: number,
  respond: (kind: string, nowMs: number) => object | null,
): Promise<string[]> {
  const said: string[] = [];
  const end = new Error('the test is over');
  let nowMs = 0;
  const joining = new Joining({
    disk: new SimDisk(),
    identity: { nodeId: SELF, clusterId: SELF, startCount: 1, fresh: true, starts: [], founding: PROMISED },
    addresses: () => Promise.resolve(['n1:8400']),
    expect: 2,
    self: () => ({}) as never,
    hasLogs: false,
    forgetLogs: () => Promise.resolve(),
    monotonicMs: () => nowMs,
    wallMs: () => nowMs,
    newId: () => '',
    pause: async () => {
      nowMs += 1000;
      if (said.length === seconds) throw end;
    },
    ask: async (_address, question) => {
      const response = respond(JSON.parse(question.toString()).kind, nowMs);
      if (response === null) throw new CallError('no response', false);
      return Buffer.from(JSON.stringify(response));
    },
    logEvent: () => {},
    isMissing: (reason) => said.push(reason),
  });
  assert.is(await joining.wait().catch((error: unknown) => error), end);
  return said;
}

const MEMBER = { kind: 'member', clusterId: CLUSTER_ID, hasLeader: true };

test('a node mentions "cluster abandon" only after its founder has been silent for five minutes', async () => {
  const own = { proposal: PROMISED.promise, state: 'open' };
  const waiting = { kind: 'waiting', nodeId: FOUNDER, expect: 2, own };
  const said = await reasons(410, (_kind, nowMs) => (nowMs <= 100_000 ? waiting : null));
  assert.match(said[399]!, /waiting for the founding node/);
  assert.is(
    said.findIndex((reason) => reason.includes('cluster abandon')),
    400,
  );
});

test('a node gives no destructive advice while its cluster is slow to admit it', async () => {
  const said = await reasons(400, (kind) => (kind === 'join' ? null : MEMBER));
  assert.not.match(said.join(), /abandon|recover/);
  assert.match(said.at(-1)!, /the cluster at n1:8400 has not admitted this node yet/);
});

test('a node does not take a silent member for a cluster without a leader', async () => {
  const said = await reasons(60, (_kind, nowMs) => (nowMs === 0 ? MEMBER : null));
  assert.not.match(said.join(), /abandon|recover|without a leader/);
});

test.run();
