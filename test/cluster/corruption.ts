// Helpers for tests that corrupt the files of simulated nodes.
import * as assert from 'uvu/assert';
import type { SimNode } from '../sim/node/sim-node.ts';
import { partOf, replicaOn, Story } from '../sim/story.ts';

export const LOG = 'orders';

export interface Written {
  readonly story: Story;
  readonly uid: string;
  /** All acknowledged values, in order. */
  readonly values: string[];
}

/** Starts a cluster with one log. A `large` log has two segments, and is closed with a snapshot. */
export async function written(count: number, { large = false, replication = count } = {}): Promise<Written> {
  const story = await new Story(count).start();
  const { logUid } = await story.create(story.nodes[0]!, LOG, { replication });
  await story.until(() => story.cluster.unfinished() === '');
  const values = Array.from({ length: large ? 19 : 3 }, (_, i) => `${i}`.padEnd(large ? 60_000 : 10, '.'));
  for (const value of values) await story.produce(story.leaderOf(LOG)!, LOG, value);
  await story.pass(1);
  return { story, uid: Buffer.from(logUid).toString('hex'), values };
}

export function filesIn({ disk }: SimNode, folder: string): string[] {
  return disk.media.files().flatMap(([path]) => (path.startsWith(folder) ? path : []));
}

export async function restart(story: Story, node: SimNode, whileStopped = (): void => {}): Promise<void> {
  node.stop();
  await story.until(() => node.process === null);
  whileStopped();
  node.start();
}

/** Cheaper than `Story.until`, which evaluates its condition after every event. */
export async function poll(story: Story, holds: () => boolean, seconds = 30): Promise<void> {
  for (let waited = 0; waited < seconds && !holds(); waited += 0.5) await story.pass(0.5);
  assert.ok(holds(), `not true within ${seconds} s: ${holds}; ${story.cluster.unfinished()}`);
}

/** Waits until all nodes are ready and all replicas are in sync, then appends, and reads at `reader`. */
export async function assertRecovers({ story, values }: Written, reader: SimNode): Promise<void> {
  const isReady = (node: SimNode): boolean => node.node !== null && partOf(node).notReady === null;
  const isOpen = (node: SimNode): boolean => replicaOn(node, LOG)?.group.core.serving === 'ready';
  const hosts = (): readonly SimNode[] => story.cluster.hosts(story.cluster.catalog!.named(LOG));
  await story.pass(2);
  await poll(story, () => story.nodes.every(isReady) && hosts().every(isOpen));
  // A read finds corrupt batches, and is refused while they are being repaired.
  await story.read(reader, LOG).catch(() => {});
  await story.pass(3);
  await poll(story, () => story.cluster.unfinished() === '');
  values.push(`value ${values.length}`);
  await story.produce(story.leaderOf(LOG)!, LOG, values.at(-1)!);
  await story.pass(1);
  const expected = values.map((value, offset) => `${offset}:${value}`).join();
  assert.ok((await story.read(reader, LOG)).join() === expected, `${reader.name} serves all records`);
  for (const node of story.nodes) {
    assert.equal(node.node!.replicas.leftOut(), []);
    assert.equal(filesIn(node, 'trash/'), []);
  }
  const { logs } = await story.finish(partOf(story.nodes[0]!).status());
  assert.equal(logs.map(({ problem }) => problem).filter(Boolean), []);
}
