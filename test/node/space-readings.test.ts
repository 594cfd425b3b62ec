// A node reads the free space every second, even while one of its own maintenance writes is slow.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { DiskError } from '../../src/index/disk.ts';
import { records, World } from '../replica/support.ts';

const test = suite('node/space-readings');
const MIB = 1024 * 1024;

/** Starts a node on a disk that does not finish the syncs of `path` until `release` is called. */
async function startWithSlowFile(path: string) {
  const held: (() => void)[] = [];
  let isSlow = true;
  const world = await World.start({
    ballastBytes: MIB,
    diskOptions: {
      totalBytes: 1024 * MIB,
      schedule: (end, operation) => {
        if (isSlow && operation.call === 'sync' && operation.path === path) held.push(end);
        else queueMicrotask(end);
      },
    },
  });
  const release = (): void => {
    isSlow = false;
    for (const end of held.splice(0)) end();
  };
  return { world, held, release, client: await world.connect() };
}

const slowWrites = [
  { name: 'ballast', path: 'ballast', cause: (world: World) => world.advance(10_000) },
  {
    name: 'probe of a suspect disk',
    path: 'trial',
    cause: (world: World) => {
      world.node.context.diskHealth.noteError(new DiskError('EIO', 'read', 'some-file'));
      return world.advance(1_000);
    },
  },
];

for (const { name, path, cause } of slowWrites) {
  test(`a disk that fills up during the write of the ${name} is noticed within a second`, async () => {
    const { world, held, release, client } = await startWithSlowFile(path);
    await cause(world);
    assert.is(held.length, 1);
    assert.is((await client.produce('default', records('a'))).code, 'OK');

    world.disk.totalBytes = world.disk.usedBytes + 4 * MIB;
    await world.advance(1_000);
    assert.is((await client.produce('default', records('b'))).code, 'STORAGE_FULL');
    assert.is(world.events.filter(({ event }) => event === 'records are refused').length, 1);

    world.disk.totalBytes = 1024 * MIB;
    await world.advance(1_000);
    assert.is((await client.produce('default', records('c'))).code, 'OK');
    assert.is(held.length, 1);
    release();
    await world.stop();
  });
}

test.run();
