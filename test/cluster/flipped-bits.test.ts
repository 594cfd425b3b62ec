// One bit flips in a file of a data directory. The cluster must keep every acknowledged record, and must
// return to its full number of copies without an operator. `FLIPS=20` tries that many bits of each file.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CLUSTER_LOG } from '../../src/catalog/types.ts';
import { MARK_POSITIONS, SEGMENT_HEAD_SIZE } from '../../src/segment/head.ts';
import type { SimNode } from '../sim/node/sim-node.ts';
import { Prng, testSeed } from '../support/prng.ts';
import { assertRecovers, filesIn, LOG, restart, type Written, written } from './corruption.ts';

const test = suite('cluster/flipped-bits');
const SEED = testSeed('cluster/flipped-bits');
const FLIPS = Number(process.env['FLIPS'] ?? 1);

/** A file name, and the range of bytes in which a bit flips. The default is all bytes that are in use. */
type Target = readonly [file: RegExp, from?: number, to?: number];

const REPLICA_FILES: Record<string, Target> = {
  'log.json': [/\/log\.json$/],
  CURRENT: [/\/CURRENT$/],
  'a segment head': [/\.seg$/, 0, 64],
  'the first mark slot': [/\.seg$/, MARK_POSITIONS[0], MARK_POSITIONS[0] + 72],
  'the second mark slot': [/\.seg$/, MARK_POSITIONS[1], MARK_POSITIONS[1] + 72],
  'the first batch of a segment': [/\.seg$/, SEGMENT_HEAD_SIZE, SEGMENT_HEAD_SIZE + 100],
  'any batch': [/\.seg$/, SEGMENT_HEAD_SIZE],
  'a snapshot': [/\/snapshot-\d+$/],
};

const NODE_FILES = ['raft-state.a', 'raft-state.b', 'peers.json', 'time.json', 'node.starts'];

/** The log whose folder holds the file, or '' for a file of the node. */
const CASES: [name: string, log: string, target: Target][] = [
  ...[LOG, CLUSTER_LOG].flatMap((log) =>
    Object.entries(REPLICA_FILES).map(([name, target]): [string, string, Target] => [
      `${name} of ${log}`,
      log,
      target,
    ]),
  ),
  [`an index of ${LOG}`, LOG, [/\.idx$/]],
  ...NODE_FILES.map((name): [string, string, Target] => [name, '', [new RegExp(`^${name}$`)]]),
];

function flip(node: SimNode, folder: string, [file, from = 0, to]: Target, prng: Prng): string {
  const paths = filesIn(node, folder).filter((one) => file.test(one));
  assert.ok(paths.length > 0, `${node.name} has no file ${file} in ${folder}`);
  const path = prng.pick(paths);
  const used = node.disk.contents(path).findLastIndex((byte) => byte !== 0) + 1;
  const position = prng.between(from, (to ?? used) - 1);
  const mask = 1 << prng.next(8);
  node.disk.corrupt(path, position, mask);
  return `${node.name}, ${path}, byte ${position}, mask ${mask}`;
}

async function flipAndRecover(cluster: Written, log: string, target: Target, runs: boolean, prng: Prng) {
  const { story } = cluster;
  const named = story.cluster.catalog!.named(log);
  const node = prng.pick([...(named === null ? story.nodes : story.cluster.hosts(named))]);
  const folder = named === null ? '' : `logs/${named.uid}/`;
  let where = '';
  const corrupt = (): void => {
    where = flip(node, folder, target, prng);
  };
  // Most clean shutdowns write a snapshot.
  for (let i = 0; i < 20 && !filesIn(node, folder).some((path) => target[0].test(path)); i++) {
    await restart(story, node);
    await story.pass(2);
  }
  if (runs) {
    corrupt();
    await story.pass(prng.pick([0, 5]));
    node.crash({ mode: 'process', keep: 'all' });
    node.start();
  } else await restart(story, node, corrupt);
  await assertRecovers(cluster, node).catch(({ message }: Error) =>
    assert.unreachable(`${where}: ${message}`),
  );
}

for (const count of [3, 5]) {
  for (const [i, [name, log, target]] of CASES.entries()) {
    test(`${count} nodes recover from a flipped bit in ${name}, on a stopped or a running node`, async () => {
      const prng = new Prng(SEED + 100 * count + i);
      for (let round = 0; round < FLIPS; round++) {
        const cluster = await written(count, { large: log === LOG });
        for (const runs of [false, true]) await flipAndRecover(cluster, log, target, runs, prng);
      }
    });
  }
}

test.run();
