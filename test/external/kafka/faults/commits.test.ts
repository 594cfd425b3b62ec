// Consumer groups of real clients, with members on different nodes, commit through pauses and lost responses.
import { setTimeout as delay } from 'node:timers/promises';
import { suite } from 'uvu';
import { Prng, testSeed } from '../../../support/prng.ts';
import { endAll } from '../../../support/sidecar.ts';
import { ConsumerLoad, SESSION_TIMEOUT_MS } from './consumers.ts';
import { availableLibraries } from './drivers.ts';
import { KafkaNodes } from './nodes.ts';

const test = suite('kafka/faults: commits');
const seed = testSeed('kafka commits');
let cluster: KafkaNodes;
let load: ConsumerLoad;

test.after.each(async () => {
  await Promise.all([load?.stop(), cluster?.close()]);
  await endAll();
});

test('no stale commit is stored after pauses and lost responses, with a leader without --kafka', async () => {
  const libraries = availableLibraries();
  if (libraries.length === 0) return;
  cluster = await KafkaNodes.start({ hasProxies: true, hasPlainNode: true });
  load = new ConsumerLoad(libraries, cluster);
  await load.progress('startup');
  const prng = new Prng(seed);
  const [plain, ...brokers] = cluster.nodes;
  // A paused node still has its members' commits in its sockets when their partitions have gone to other members.
  const pauseMs = (): number => SESSION_TIMEOUT_MS + prng.between(2_000, 3_000);
  const faults: [string, () => Promise<unknown>][] = [
    ['lost responses', () => cluster.loseResponses(() => delay(prng.between(1_000, 2_000)))],
    ['a kill and restart of the leader', () => cluster.restart(plain!, 'SIGKILL')],
    ['a pause of the leader', () => cluster.pause(plain!, prng.between(3_000, 4_000))],
    ...brokers.map((node) => [`a pause of ${node.name}`, () => cluster.pause(node, pauseMs())] as const),
  ];
  for (const [label, fault] of prng.shuffle(faults)) {
    await cluster.makeLeader(plain!);
    await fault();
    await load.progress(label);
  }
  await load.finish();
});

test.run();
