// A single node raises an old directory to the minimum active version before it opens a log.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ACTIVE_VERSION_MIN } from '../../src/node/active-version.ts';
import { BALLAST_PATH } from '../../src/node/disk/space.ts';
import { keepIdentity, readIdentity } from '../../src/node/identity.ts';
import { records, valuesOf, World } from '../replica/support.ts';
import { SimDisk } from '../support/sim-disk.ts';

const test = suite('node/raise');
const OLD = 3;
const IDENTITY = {
  nodeId: '01'.repeat(16),
  clusterId: '02'.repeat(16),
  startCount: 1,
  fresh: false,
  starts: [],
};

async function oldDirectory(): Promise<SimDisk> {
  const disk = new SimDisk();
  await keepIdentity(disk, { ...IDENTITY, activeVersion: OLD });
  const world = await World.start({ disk, versions: { min: 1, max: OLD } });
  await (await world.connect()).produce('default', records('a', 'b'));
  return disk.crash({ mode: 'process' });
}

const versionOn = async (disk: SimDisk) => (await readIdentity(disk)).activeVersion;

async function expectRaised(disk: SimDisk): Promise<void> {
  const world = await World.start({ disk });
  assert.equal(
    [world.node.directory.activeVersion.current, await versionOn(disk.after({ keep: 'none' }))],
    [ACTIVE_VERSION_MIN, ACTIVE_VERSION_MIN],
  );
  const { value } = await (await world.connect()).fetch('default');
  assert.equal(valuesOf(value.batches), ['0:a', '1:b']);
}

test('after a power cut at any step, the directory is either unchanged or raised', async () => {
  const versions = new Set();
  for (let step = 1; !versions.has(ACTIVE_VERSION_MIN); step++) {
    const disk = await oldDirectory();
    const logFiles = (one: SimDisk) =>
      one.media.files().flatMap(([path]) => (path.startsWith('logs/') ? [[path, one.contents(path)]] : []));
    const before = logFiles(disk);
    const halted = disk.haltAt(disk.operationCount + step);
    void World.start({ disk }).catch(() => {});
    await halted;
    const restarted = disk.crash({ keep: step % 2 === 0 ? 'none' : 'random' });
    const version = await versionOn(restarted);
    versions.add(version);
    if (version === OLD) assert.equal(logFiles(disk), before);
    await expectRaised(restarted);
  }
  assert.equal([...versions], [OLD, ACTIVE_VERSION_MIN]);
});

test('a full disk gives up its ballast for the raise', async () => {
  const disk = await oldDirectory();
  disk.place(BALLAST_PATH, Buffer.alloc(65_536));
  disk.totalBytes -= (await disk.space()).freeBytes;
  await expectRaised(disk);
});

test('a full disk without ballast keeps its version, and the error says what to do', async () => {
  const disk = await oldDirectory();
  disk.totalBytes -= (await disk.space()).freeBytes;
  const error = await World.start({ disk }).catch((failure: unknown) => failure);
  assert.match(String(error), /too full to store active version 9 in node.json: free 64 KiB/);
  assert.is(await versionOn(disk), OLD);
  disk.totalBytes += 65_536;
  await expectRaised(disk);
});

test.run();
