// The memory budget of a whole node, on a simulated disk and clock.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Budget } from '../../src/memory-gate/budget.ts';
import { contextOf, MEMORY_PER_RECORD_BYTE } from '../../src/kafka/coordinator/context.ts';
import { MemoryBudget, planMemory } from '../../src/node/memory-budget.ts';
import type { LogReplica } from '../../src/replica/replica.ts';
import { cgroupLimit, memoryPlanOf, processMemoryLimit } from '../../src/start/memory-limit.ts';
import { records, sized, type TestClient, valuesOf, World } from '../replica/support.ts';

const test = suite('memory/budget');
const MIB = 1024 * 1024;
const SMALL_PLAN = { processBytes: 128 * MIB, bufferBytes: 4 * MIB, cacheBytes: 4 * MIB };

/** Appends 1 MB to each of the logs `log-0` to `log-7`. */
async function writeLogs(client: TestClient): Promise<void> {
  for (let log = 0; log < 8; log++) {
    await client.createLog(`log-${log}`);
    await client.produce(`log-${log}`, records('first'));
    for (let i = 0; i < 4; i++) await client.produce(`log-${log}`, sized(250_000));
  }
}

async function readsDisk(world: World, client: TestClient, log: string): Promise<boolean> {
  const before = world.node.counters.diskBytesRead;
  const { batches } = (await client.fetch(log, { value: 0, maxBytes: 1 })).value;
  assert.equal(valuesOf(batches), ['0:first']);
  return world.node.counters.diskBytesRead > before;
}

test('the setting overrides the limit of the container, and each form of "no limit" is recognized', () => {
  assert.is(processMemoryLimit({ memoryBudget: 512 * MIB }, 256 * MIB), 512 * MIB);
  assert.is(processMemoryLimit({ memoryBudget: null }, 256 * MIB), 256 * MIB);
  for (const none of [0, 2 ** 63, 2 ** 64]) assert.is(processMemoryLimit({ memoryBudget: null }, none), null);
  assert.is(planMemory(null).cacheBytes, 64 * MIB);
  assert.is(planMemory(256 * MIB).bufferBytes, 60 * MIB);
  assert.is(planMemory(64 * MIB).bufferBytes, 8 * MIB);
});

test('a small device without a limit gets half of its RAM', () => {
  const limitOn = (mib: number) => processMemoryLimit({ memoryBudget: null }, Infinity, mib * MIB);
  assert.equal([200, 512, 1024, 2048].map(limitOn), [128 * MIB, 256 * MIB, 512 * MIB, null]);
  assert.is(processMemoryLimit({ memoryBudget: null }, 400 * MIB, 512 * MIB), 400 * MIB);
});

test('a limit that other processes share does not enlarge the caches', () => {
  assert.is(memoryPlanOf({ memoryBudget: null }, 1106 * MIB).cacheBytes, 64 * MIB);
  assert.is(memoryPlanOf({ memoryBudget: 1106 * MIB }).cacheBytes, 400 * MIB);
});

test("a limit that other processes share does not lower the limit of Kafka's groups", async () => {
  const groupBytesMax = async (memoryBudget: number | null): Promise<number> => {
    const world = await World.start({ memoryPlan: memoryPlanOf({ memoryBudget }, 256 * MIB, 0) });
    const replica = { overlay: { nextOffset: 0 }, group: { term: 1 } } as LogReplica;
    return contextOf(world.service, replica).totalSizeMax * MEMORY_PER_RECORD_BYTE;
  };
  assert.equal([await groupBytesMax(null), await groupBytesMax(256 * MIB)], [128 * MIB, 15 * MIB]);
});

test('the lowest limit among the ancestors of the cgroup counts', () => {
  const limitOf = (memberships: string, files: Record<string, string>, own?: number) =>
    cgroupLimit(own, (path) =>
      path === '/proc/self/cgroup' ? memberships : (files[path.replace('/sys/fs/cgroup/', '')] ?? ''),
    );
  const slice = { 'a/memory.max': '300\n', 'a/b/memory.max': 'max\n', 'a/b/c/memory.max': '500\n' };
  assert.is(limitOf('0::/a/b/c\n', slice, 500), 300);
  assert.is(limitOf('0::/a/b/c\n', { ...slice, 'a/b/memory.high': '200\n' }, 500), 200);
  assert.is(limitOf('0::/other\n', slice, 0), Infinity);
  assert.is(limitOf('0::/init\n', { 'memory.max': '100\n' }), 100);
  assert.is(limitOf('4:memory:/a/b\n0::/\n', { 'memory/a/memory.limit_in_bytes': '400\n' }, 2 ** 63), 400);
  assert.is(limitOf('', {}, 700), 700);
});

test('the limit of cgroup v1 is found with co-mounted controllers, and in memory.stat', () => {
  const limitOf = (memberships: string, files: Record<string, string>): number =>
    cgroupLimit(0, (path) => (path === '/proc/self/cgroup' ? memberships : (files[path] ?? '')));
  const mounted = (root: string, directory: string): Record<string, string> => ({
    '/proc/self/mountinfo':
      '29 25 0:25 / /cg/pids rw - cgroup cgroup rw,pids\n' +
      `30 25 0:26 ${root} ${directory} rw,nosuid shared:9 - cgroup cgroup rw,cpu,memory,hugetlb\n`,
  });
  const shared = '5:pids:/b\n4:hugetlb,memory,cpu:/a\n0::/\n';
  assert.is(limitOf(shared, { '/sys/fs/cgroup/memory/a/memory.limit_in_bytes': '400\n' }), 400);
  assert.is(limitOf(shared, { '/sys/fs/cgroup/hugetlb,memory,cpu/a/memory.limit_in_bytes': '400\n' }), 400);
  assert.is(limitOf(shared, { ...mounted('/', '/cg/all'), '/cg/all/a/memory.limit_in_bytes': '300\n' }), 300);
  assert.is(
    limitOf(shared, { ...mounted('/', '/cg/all'), '/cg/pids/a/memory.limit_in_bytes': '300\n' }),
    Infinity,
  );
  assert.is(limitOf('4:name=memory:/a\n0::/\n', { '/sys/fs/cgroup/memory.max': '100\n' }), 100);

  // A container sees only its own cgroup, but memory.stat includes the limit of its pod.
  const container = {
    ...mounted('/pod/app', '/cg/all'),
    '/cg/all/memory.limit_in_bytes': '9223372036854771712\n',
    '/cg/all/memory.stat': 'cache 5\nhierarchical_memory_limit 200\nhierarchical_memsw_limit 900\n',
  };
  assert.is(limitOf('4:memory:/pod/app\n', container), 200);
  assert.is(
    limitOf('4:memory:/pod/app/job\n', { ...container, '/cg/all/job/memory.limit_in_bytes': '50\n' }),
    50,
  );
});

test('a small budget lowers the number of concurrent disk reads', async () => {
  const limitAt = async (bytes: number | null): Promise<number> =>
    (await World.start({ memoryPlan: planMemory(bytes) })).node.context.readGate.limit;
  assert.is(await limitAt(128 * MIB), 2);
  assert.is(await limitAt(256 * MIB), 2);
  assert.is(await limitAt(384 * MIB), 4);
  assert.is(await limitAt(512 * MIB), 6);
  assert.is(await limitAt(null), 6);
});

test('the tails of all logs share the budget, and the oldest records are evicted first', async () => {
  const world = await World.start({ memoryPlan: SMALL_PLAN });
  const client = await world.connect();
  await writeLogs(client);
  const { memoryBudget } = world.node.context;
  assert.ok(memoryBudget.cachedBytes <= 4 * MIB, `${memoryBudget.cachedBytes} bytes`);
  assert.ok(memoryBudget.evictedBytes > 0);
  assert.is(await readsDisk(world, client, 'log-0'), true);
  assert.is(await readsDisk(world, client, 'log-7'), false);
  assert.equal(world.pauses, []);
});

test('idle logs return their memory, and a log that is being read keeps it', async () => {
  const world = await World.start();
  const client = await world.connect();
  await writeLogs(client);
  const { memoryBudget } = world.node.context;
  assert.ok(memoryBudget.usage().tails > 8_000_000);
  for (let second = 0; second < 16; second++) {
    await world.advance(1000);
    assert.is(await readsDisk(world, client, 'log-3'), false);
  }
  assert.ok(memoryBudget.usage().tails < 3 * MIB);
  await world.advance(11_000);
  assert.is(memoryBudget.cachedBytes, 0);
  assert.is(world.node.isBusy, false);
  assert.is(await readsDisk(world, client, 'log-3'), true);
  assert.is((await client.produce('log-3', records('last'))).value.baseOffset, 5);
});

test('unwritten records are never evicted, and pause clients at half of a small budget', async () => {
  const world = await World.start({ memoryPlan: SMALL_PLAN, segmentBytes: 64 * MIB });
  const client = await world.connect();
  const ids = Array.from({ length: 6 }, () => client.sendProduce('default', sized(900_000)));
  await world.settle();
  assert.is(world.pauses[0], true);
  assert.equal(
    ids.map((id) => client.produced(id)!.value.baseOffset),
    [0, 1, 2, 3, 4, 5],
  );
  const reader = await (await world.crash()).connect();
  assert.is((await reader.fetch('default', { value: 5 })).value.batches.length, sized(900_000).length);
});

test('deleted logs leave the accounts', async () => {
  const world = await World.start({ createDefault: false });
  const client = await world.connect();
  await writeLogs(client);
  for (let log = 0; log < 8; log++) await client.deleteLog(`log-${log}`);
  assert.is(world.node.context.slabs.usedBytes, 0);
});

test('HTTP bodies evict caches first, and are refused only when in-flight data fills the budget', () => {
  const tasks: (() => void)[] = [];
  const node = new MemoryBudget(planMemory(256 * MIB), (task) => tasks.push(task));
  const cache = {
    bytes: 60 * MIB,
    evictOne(): boolean {
      this.bytes -= MIB;
      return true;
    },
  };
  node.addCache('tails', cache);
  node.addHolder('unwritten', { bytes: 16 * MIB });
  const bodies = new Budget(4 * MIB, 128 * MIB, node);
  assert.is(bodies.take(40 * MIB), true);
  assert.is(cache.bytes, 60 * MIB, 'eviction waits for the end of the turn');
  for (const task of tasks) task();
  assert.is(cache.bytes, 4 * MIB);
  assert.is(bodies.take(5 * MIB), false);
  assert.is(bodies.take(1000), true, 'a small request is never refused');
  assert.is(node.usage().http, 40 * MIB + 1000);
});

test.run();
