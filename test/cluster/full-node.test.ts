// A real node whose file system is full to the last byte, beside two that have room.
import { spawnSync } from 'node:child_process';
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { TestCluster } from '../support/cluster.ts';
import { endAll, run, skipUnless, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('cluster/full-node');

const MIB = 1024 * 1024;

function fill(folder) {
  assert.throws(() => appendFileSync(join(folder, 'filler'), Buffer.alloc(32 * MIB)), /ENOSPC/);
}

/** Resolves with the first event of the dashboard that has records. */
async function newestRecords(address, log) {
  const response = await fetch(`http://${address}/events?log=${log}`);
  let text = '';
  for await (const chunk of response.body) {
    text += Buffer.from(chunk).toString();
    const event = /^data:(\{"page".*)\n/m.exec(text);
    if (event !== null) return JSON.parse(event[1]).page;
  }
}

async function check(cluster, folder) {
  const [other, , full] = cluster.nodes;
  full.dataDir = join(folder, 'data');
  await Promise.all(cluster.nodes.map((node) => node.start()));
  await cluster.voters('default', 3);
  const produce = async (input) => {
    const args = ['produce', 'default', '--producer', 'app', '--to', other.address];
    const { code, stderr } = await run(args, { input });
    assert.is(code, 0, stderr);
  };
  // The first round makes the node give up its ballast.
  for (let round = 0; round < 2; round++) {
    fill(folder);
    await produce(`${'x'.repeat(500_000)}\n`.repeat(12));
  }
  await produce('newest\n');
  await until(
    async () => JSON.stringify(await newestRecords(full.address, 'default')).includes('newest'),
    20_000,
  );
  const stream = await fetch(`http://${full.address}/v1/stream/default?offset=now`);
  assert.match(stream.headers.get('stream-next-offset'), /_0*25$/);
  const backup = await run(['backup', join(temporaryFolder(), 'backup'), '--data-dir', full.dataDir]);
  assert.is(backup.code, 1);
  assert.match(backup.stderr, 'the disk of this node is full');
}

test('the dashboard and streams show the newest records there, and a backup says that it may be old', async () => {
  const folder = temporaryFolder();
  const mount = spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=24m', 'tmpfs', folder], { stdio: 'ignore' });
  if (!skipUnless(mount.status === 0, 'a node on a full disk: mounting a tmpfs is not permitted')) return;
  const cluster = await TestCluster.prepare(3);
  try {
    await check(cluster, folder);
  } finally {
    await Promise.all(cluster.running.map((node) => node.end('SIGKILL')));
    spawnSync('umount', ['-l', folder]);
    await endAll();
  }
});

test.run();
