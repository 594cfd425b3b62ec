// Consumer groups of real clients, with members on different nodes, read through kills and a rolling restart. The
// output shows how long each group took to continue.
import { setTimeout as delay } from 'node:timers/promises';
import { suite } from 'uvu';
import { Prng, testSeed } from '../../../support/prng.ts';
import { endAll } from '../../../support/sidecar.ts';
import { ConsumerLoad } from './consumers.ts';
import { availableLibraries, type Library } from './drivers.ts';
import { KafkaNodes } from './nodes.ts';

const test = suite('kafka/faults: consumer groups');
const seed = testSeed('kafka consumer groups');
let cluster: KafkaNodes;
let load: ConsumerLoad;

test.after.each(async () => {
  await Promise.all([load?.stop(), cluster?.close()]);
  await endAll();
});

/** Adds Java's consumer with `group.protocol=consumer`. */
function withKip848(libraries: Library[]): Library[] {
  const modern = libraries.flatMap(({ name, command: [java, ...args] }) =>
    name === 'java' ? { name: 'java-848', command: [java!, '-Dkip848=true', ...args] } : [],
  );
  return [...libraries, ...modern];
}

test('groups skip no record while each node is killed, in a rolling restart, and when a member is killed', async () => {
  const libraries = withKip848(availableLibraries());
  if (libraries.length === 0) return;
  cluster = await KafkaNodes.start({ hasProxies: true });
  load = new ConsumerLoad(libraries, cluster);
  await load.progress('startup');
  const prng = new Prng(seed);
  for (const node of prng.shuffle([...cluster.nodes])) {
    await delay(prng.next(500));
    const role = node === (await cluster.leader()) ? 'leader' : 'follower';
    await cluster.restart(node, 'SIGKILL', () => load.progress(`kill -9 of the ${role} ${node.name}`));
  }
  for (const node of prng.shuffle([...cluster.nodes])) {
    let reading: Promise<void> | undefined;
    await cluster.restart(node, 'SIGTERM', async () => {
      reading = load.progress(`a graceful restart of ${node.name}`);
    });
    await reading;
  }
  await Promise.all(load.groups.map((group) => group.killReader()));
  await load.progress('kill -9 of the reading members');
  await load.finish();
});

test.run();
