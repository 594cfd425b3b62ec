// A node that has free bytes and still cannot write, for want of quota or inodes, leads no log that others can.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { SimNode } from '../sim/node/sim-node.ts';
import { Story } from '../sim/story.ts';

const test = suite('cluster/short-leader');
const LOGS = ['busy', 'idle-1', 'idle-2', 'idle-3', 'idle-4'];
const MIB = 1024 * 1024;

async function ledByFirst(story: Story): Promise<SimNode> {
  const first = story.nodes[0]!;
  for (const log of LOGS) {
    await story.create(first, log);
    await story.transfer(log, first);
  }
  await story.pass(1);
  return first;
}

function useUpQuota({ disk }: SimNode): void {
  disk.fail(({ call, path }) =>
    call.startsWith('write') && !path.startsWith('raft-state') ? 'EDQUOT' : null,
  );
}

const leadersOf = (story: Story) => new Set(LOGS.map((log) => story.leaderOf(log)?.name));
const isLedByOthers = (story: Story) => [...leadersOf(story)].every((name) => name === 'n2' || name === 'n3');

test('out of quota it passes its leads to both others, also those of idle logs', async () => {
  const story = await new Story(3).start();
  const short = await ledByFirst(story);
  useUpQuota(short);
  await story.produce(short, 'busy', 'lost or not').catch(() => {});
  await story.until(() => isLedByOthers(story), 3);
  assert.is(new Set(LOGS.slice(1).map((log) => story.leaderOf(log))).size, 2);
  await story.produce(short, 'idle-1', 'x');
});

test('it does so even where the others have less room than its own reserve', async () => {
  const story = new Story(3, { reserveBytes: -1 });
  for (const { disk } of story.nodes.slice(1)) disk.totalBytes = 100 * MIB;
  const short = await ledByFirst(await story.start());
  useUpQuota(short);
  await story.produce(short, 'busy', 'lost or not').catch(() => {});
  await story.until(() => isLedByOthers(story), 3);
  await story.produce(short, 'idle-1', 'x');
});

test('out of inodes it passes them on before a write fails, and tells the others to give it none', async () => {
  const story = await new Story(3).start();
  const short = await ledByFirst(story);
  const space = short.disk.space.bind(short.disk);
  short.disk.space = async () => ({ ...(await space()), freeFiles: 1 });
  await story.until(() => isLedByOthers(story), 4);
  assert.is(short.node!.load.freeBytes, 0);
});

test.run();
