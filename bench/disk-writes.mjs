// The bytes that reach the block device under a small device's load: none, or one record a second. Each server has its
// own ext4 on a loop device, and all run at once. It exits with 1 if an idle node exceeds its target. It needs Linux and
// root, and runs in its own mount and network namespaces.
//
//   node bench/disk-writes.mjs [--seconds 600] [--redis PATH] [--nats PATH] [--baseline OLD.cjs] [--case idle,append,...]
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { sidelogClient } from './support/busy-logs/clients.mjs';
import { jetStreamSide, redisSide } from './support/busy-logs/sides.mjs';
import { enterNamespaces, LoopDisk } from './support/loop-disk.mjs';
import { Cluster, startNode } from './support/nodes.mjs';
import { appendAtRate } from './support/ordinary/fixed-rate.mjs';
import { freeAddress, product } from './support/processes.mjs';
import { VALUE } from './support/queues/line.mjs';
import { begin, rounded } from './support/rounds.mjs';

const IDLE_TARGET_MB = 50;
const WEEK_MS = 7 * 86_400_000;
/** By then the ballast is written, and the node has stored the ages from the setup. */
const WARM_MS = 60_000;
/** Each starts its servers on a disk. It resolves with the log that gets one record a second, or with null. */
const CASES = {
  idle,
  'idle-mirror': async (side) => {
    await mirror(side);
    return null;
  },
  'offline-forward': async (side) => {
    const node = await start(side, '--forward', `up=sidelog://${await freeAddress()}/up`);
    await withClient(node, (client) => client.produce('up', { value: VALUE }));
    return null;
  },
  'idle-cluster': async (side) => {
    await Cluster.start(side.disk.processes, { build: side.build });
    side.nodeCount = 3;
    return null;
  },
  append: async (side) => targetOf(await start(side), 'default'),
  retention: async (side) => {
    const node = await start(side);
    await withClient(node, (client) => client.logs.create('week', { retainMs: WEEK_MS }));
    return targetOf(node, 'week');
  },
  mirror,
  forward: async (side) => {
    const url = `sidelog://${hub.address}/${await createOnHub()}`;
    return targetOf(await start(side, '--forward', `up=${url}`), 'up');
  },
};

await enterNamespaces('disk-writes');
const programs = ['redis', 'nats', 'baseline'];
const { values, wanted, processes } = begin('disk-writes', Object.keys(CASES), programs, { seconds: 600 });
const { connect } = createRequire(import.meta.url)(product);
const hub = await startNode(processes);
let hubLogCount = 0;

const sides = [];
for (const name of wanted) {
  await addSide(name, CASES[name], product);
  if (values.baseline === undefined) continue;
  await addSide(`${name}, baseline`, CASES[name], resolve(values.baseline));
}
if (values.redis !== undefined) await addSide('append, Redis', peer(redisSide, values.redis));
if (values.nats !== undefined) await addSide('append, JetStream', peer(jetStreamSide, values.nats));

// Only now, because a server closes a connection that stays idle.
for (const { target } of sides) if (target !== null) target.client = await target.connect();

const seconds = values.quick ? 5 : Number(values.seconds);
await runFor(values.quick ? 1000 : WARM_MS);
const before = sides.map(({ disk }) => disk.counters());
await runFor(1000 * seconds);
const hasMet = sides.map((side, index) => reportSide(side, before[index]));
process.exit(values.quick || hasMet.every(Boolean) ? 0 : 1);

async function addSide(label, setUp, build = null) {
  const side = { label, build, disk: new LoopDisk(processes, values.dir), nodeCount: 1, target: null };
  side.target = await setUp(side);
  sides.push(side);
}

function start({ disk, build }, ...flags) {
  return startNode(disk.processes, { build, flags });
}

async function withClient({ address }, use) {
  const client = await connect(address);
  await use(client);
  await client.close();
}

function targetOf({ port }, log) {
  return { connect: () => sidelogClient(port), log };
}

/** Resolves with the name of a new log that has one record. */
async function createOnHub() {
  const log = `log-${hubLogCount++}`;
  await withClient(hub, async (client) => {
    await client.logs.create(log);
    await client.produce(log, { value: VALUE });
  });
  return log;
}

async function idle(side) {
  await withClient(await start(side), async (client) => {
    for (const log of ['a', 'b', 'c']) {
      await client.logs.create(log, { retainMs: WEEK_MS });
      await client.produce(log, { value: VALUE });
    }
  });
  return null;
}

async function mirror(side) {
  const log = await createOnHub();
  await start(side, '--mirror', `down=sidelog://${hub.address}/${log}`);
  return targetOf(hub, log);
}

function peer(startSide, program) {
  return async ({ disk }) => {
    const setup = { processes: disk.processes, isCloud: false, nodeCount: 1, logs: ['default'] };
    const system = await startSide(setup, program);
    return { connect: () => system.connect(system.ports[0]), log: 'default' };
  };
}

function runFor(ms) {
  return Promise.all(sides.map(({ target }) => (target === null ? delay(ms) : appendAtRate(target, 1, ms))));
}

/** Returns false if an idle node of this build has exceeded its target. */
function reportSide({ label, build, disk, nodeCount, target }, counters) {
  const { bytes, flushes, commits } = disk.counters();
  const perSecond = (count) => count / seconds / nodeCount;
  const megabytes = (perSecond(bytes - counters.bytes) * 86_400) / 1e6;
  const isMet = target !== null || build !== product || megabytes <= IDLE_TARGET_MB;
  const figures = [
    `${rounded(perSecond(bytes - counters.bytes) / 1024)} KiB`,
    `${rounded(perSecond(flushes - counters.flushes))} flushes`,
    `${rounded(perSecond(commits - counters.commits))} commits of ext4's journal`,
  ];
  const idleNote = isMet ? '' : `OVER ${IDLE_TARGET_MB}`;
  const note = target === null ? idleNote : `per record: ${figures.join(', ')}`;
  console.log(`${label.padEnd(28)}${rounded(megabytes).padStart(8)} MB a day  ${note}`.trimEnd());
  return isMet;
}
