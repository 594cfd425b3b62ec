// A simulated cluster whose log has several short segments, for tests that destroy single records or files.
import * as assert from 'uvu/assert';
import { DamageError } from '../../src/segment/damage.ts';
import { ignoreError } from '../../src/wire/errors.ts';
import type { SimNode } from '../sim/node/sim-node.ts';
import { kill, partOf, replicaOn, Story } from '../sim/story.ts';
import { filesIn, LOG } from './corruption.ts';

export const VALUES = Array.from({ length: 14 }, (_, i) => `<record ${i}>`);
const PER_SEGMENT = 3;

export async function stoppedCluster(): Promise<{ story: Story; segments: string[] }> {
  const story = await new Story(3).start();
  const uid = (await story.create(story.nodes[0]!, LOG)).logUid.toString('hex');
  await story.pass(1);
  const logs = story.nodes.map((node) => replicaOn(node, LOG)!.log);
  for (const [offset, value] of VALUES.entries()) {
    if (offset > 0 && offset % PER_SEGMENT === 0) for (const log of logs) log.completeSegment();
    await story.produce(story.leaderOf(LOG)!, LOG, value);
    await story.pass(0.1);
  }
  kill(...story.nodes);
  const segments = filesIn(story.nodes[0]!, `logs/${uid}`).filter((path) => path.endsWith('.seg'));
  return { story, segments: segments.sort() };
}

/** Flips one bit of a record's value. */
export function flip(node: SimNode, offset: number): void {
  const positionIn = (path: string): number => node.disk.contents(path).indexOf(VALUES[offset]!);
  const path = filesIn(node, 'logs/').find((one) => positionIn(one) >= 0)!;
  node.disk.corrupt(path, positionIn(path), 1);
}

export async function start(story: Story, nodes: readonly SimNode[] = story.nodes): Promise<void> {
  for (const node of nodes) node.start();
  await story.pass(8);
}

export async function recoverIfAdvised(story: Story): Promise<void> {
  const cluster = partOf(story.nodes[0]!);
  const { logs } = await story.finish(cluster.status());
  if (logs.some(({ recovery }) => recovery)) await story.finish(cluster.directory.cluster.recover(LOG));
}

/** Reads each node's own replica, because a client's read may be passed to another node. */
export async function assertHasAllBut(
  story: Story,
  nodes: readonly SimNode[],
  lost: number[],
): Promise<void> {
  for (const node of nodes) {
    const { log } = replicaOn(node, LOG)!;
    let text = '';
    for (let index = log.firstIndex; index <= log.lastIndex; index++) {
      const read = await story.finish(log.read(index, 1, index).catch(ignoreError(DamageError, null)));
      text += read?.buffers.join();
    }
    const missing = [...VALUES.keys()].filter((offset) => !text.includes(VALUES[offset]!));
    assert.equal(missing, lost, `${node.name} lacks offsets ${missing}`);
  }
}
