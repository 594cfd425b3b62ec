// What happens to a forward's real processes and directories: copies, backups, full disks, and other builds.
import { cpSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { BALLAST_BYTES, BALLAST_PATH } from '../../../src/node/disk/space.ts';
import { mountSmall, unmount } from '../../chaos/disks.mjs';
import { isLatest, testEachRelease } from '../../releases/release.ts';
import { withClient } from '../../support/clients.ts';
import { TestCluster, transferLeader } from '../../support/cluster.ts';
import { dataDirAtVersion } from '../../support/old-version.ts';
import { run, serve } from '../../support/in-process.ts';
import { endAll, freeAddress, skipUnless, temporaryFolder, until } from '../../support/sidecar.ts';
import { ask, checksum, createLog, drained, forwardFlags, LOG, produce } from './processes.ts';
import { readAll, series, statusWhen } from './processes.ts';

const test = suite('operating a forward');
test.after.each(endAll);

const newFolder = () => join(temporaryFolder(), 'data');

async function startHub(options = {}) {
  const hub = await serve(options);
  await createLog(hub.address);
  return hub;
}

/** An edge whose hub is away, with a backlog. */
async function edgeWithBacklog(records, options = {}) {
  const hubAddress = await freeAddress();
  const args = [...forwardFlags(hubAddress), ...(options.args ?? [])];
  const edge = await serve({ ...options, args });
  for (let at = 0; at < records.length; at += 500) await produce(edge.address, records.slice(at, at + 500));
  return { edge, args, hubAddress };
}

/**
 * Takes all free space, but not the space of the ballast. The server is paused meanwhile, because it deletes
 * its ballast just before the disk is full, and the unfinished write would then take that space too.
 */
async function fillDisk(disk, { child, dataDir }) {
  const hasBallast = () =>
    statSync(join(dataDir, BALLAST_PATH), { throwIfNoEntry: false })?.size === BALLAST_BYTES;
  await until(hasBallast, 30_000);
  child.kill('SIGSTOP');
  assert.throws(() => writeFileSync(join(disk, 'filler'), Buffer.alloc(64 * 2 ** 20)), /ENOSPC/);
  assert.ok(hasBallast(), 'the server still has its ballast');
  child.kill('SIGCONT');
}

test('a cloned directory holds, and loses nothing under a new origin', async () => {
  const hub = await startHub();
  const args = forwardFlags(hub.address);
  const image = await serve({ args });
  await image.end();
  const copy = newFolder();
  cpSync(image.dataDir, copy, { recursive: true });
  const [first, second] = await Promise.all([image.dataDir, copy].map((dataDir) => serve({ dataDir, args })));
  await produce(first.address, series('first', 0, 5));
  await drained(first.address);
  await produce(second.address, series('second', 0, 9));
  const held = await statusWhen(second.address, ({ state }) => state === 'held');
  assert.equal([held.behind, /two logs share one identity/.test(held.lastError)], [9, true]);
  assert.is((await ask(second.address, '/new-origin', 'POST')).status, 200);
  await drained(second.address);
  assert.is(
    checksum(await readAll(hub.address)),
    checksum([...series('first', 0, 5), ...series('second', 0, 9)]),
  );
});

test('a node that was started on a disk snapshot still holds after a restore, and skips nothing', async () => {
  const hub = await startHub();
  const args = forwardFlags(hub.address);
  const [snapshot, backup, dataDir] = [newFolder(), newFolder(), newFolder()];
  const image = await serve({ args });
  await image.end();
  cpSync(image.dataDir, snapshot, { recursive: true });
  const lost = await serve({ dataDir: image.dataDir, args });
  await produce(lost.address, series('lost', 0, 20));
  await drained(lost.address);
  await lost.end();
  const returned = await serve({ dataDir: snapshot, args });
  await produce(returned.address, series('new', 0, 5));
  await returned.end();
  assert.is((await run(['backup', backup, '--data-dir', snapshot])).code, 0);
  assert.is((await run(['restore', backup, '--data-dir', dataDir])).code, 0);
  const { address } = await serve({ dataDir, args });
  const status = await statusWhen(address, ({ state, behind }) => state === 'held' || behind === 0);
  assert.equal([status.state, status.behind], ['held', 5]);
  assert.is((await ask(address, '/new-origin', 'POST')).status, 200);
  await drained(address);
  assert.is(
    checksum(await readAll(hub.address)),
    checksum([...series('lost', 0, 20), ...series('new', 0, 5)]),
  );
});

test('the backlog in a restored backup does not arrive twice, and what is appended after it does arrive', async () => {
  const { edge, args, hubAddress } = await edgeWithBacklog(series('a', 0, 10), { ownProcess: true });
  const [backup, dataDir] = [newFolder(), newFolder()];
  assert.is((await run(['backup', backup, '--data-dir', edge.dataDir])).code, 0);
  await startHub({ listen: hubAddress });
  await produce(edge.address, series('a', 10, 30));
  await drained(edge.address);
  await edge.end('SIGKILL');
  assert.is((await run(['restore', backup, '--data-dir', dataDir])).code, 0);
  // Without the forward at first: the log's end at the restore must be noted all the same.
  const restored = await serve({ ownProcess: true, dataDir });
  const { forwards } = await until(async () => {
    const status = await (await fetch(`http://${restored.address}/status`)).json();
    return status.forwards.length > 0 && status;
  });
  assert.equal([forwards[0].state, forwards[0].behind], ['unconfigured', 10]);
  await produce(restored.address, series('b', 0, 5));
  await restored.end('SIGKILL');
  await drained((await serve({ dataDir, args })).address);
  assert.is(checksum(await readAll(hubAddress)), checksum([...series('a', 0, 30), ...series('b', 0, 5)]));
});

test('an edge whose disk was filled to the last byte drains, dead letter and all, and takes records again', async () => {
  const disk = join(temporaryFolder(), 'small');
  const whyNot = mountSmall(disk, 64);
  if (!skipUnless(whyNot === '', `no small file system: ${whyNot}`)) return;
  try {
    const records = series('a', 0, 24_000, 1000);
    const dataDir = join(disk, 'data');
    const { edge, hubAddress } = await edgeWithBacklog(records, { dataDir, ownProcess: true });
    await produce(edge.address, series('large', 0, 1, 600_000));
    await fillDisk(disk, edge);
    await until(() => /records are refused/.test(edge.output.stderr));
    await startHub({ listen: hubAddress, args: ['--max-batch', '512KiB'] });
    assert.is((await drained(edge.address)).dead, 1);
    const later = series('b', 0, 1);
    await produce({ address: edge.address, requestTimeoutMs: 90_000 }, later);
    await drained(edge.address);
    assert.is(checksum(await readAll(hubAddress)), checksum([...records, ...later]));
  } finally {
    await endAll();
    unmount(disk);
  }
});

testEachRelease(
  test,
  'an upstream without the cursor gets nothing, and everything once it is upgraded',
  async ({ program }) => {
    const listen = await freeAddress();
    await startHub({ program, listen, dataDir: await dataDirAtVersion(program, 1) });
    const edge = await serve({ args: forwardFlags(listen) });
    await produce(edge.address, series('a', 0, 3));
    await statusWhen(edge.address, ({ lastError }) => /exactly once.*upgrade finalize/.test(lastError));
    assert.equal(await readAll(listen), []);
    assert.is((await fetch(`http://${edge.address}/readyz`)).status, 200);
    assert.is((await run(['upgrade', 'finalize', '--yes', '--to', listen], { program })).code, 0);
    await drained(edge.address);
    assert.is(checksum(await readAll(listen)), checksum(series('a', 0, 3)));
  },
  isLatest,
);

test('the status names a leader that lacks the forward', async () => {
  const hub = await startHub();
  const cluster = await TestCluster.start(3);
  const [n1, n2, n3] = cluster.nodes;
  const lead = (node) => n1.ask((client) => transferLeader(client, LOG, node.name));
  await n1.end();
  await n1.start(forwardFlags(hub.address));
  await statusWhen(n1.address, ({ state }) => state === 'idle' || state === 'unconfigured');
  await cluster.voters(LOG, 3);
  await lead(n2);
  await produce(n1.address, series('a', 0, 3));
  const lacking = await statusWhen(
    n3.address,
    ({ state, behind }) => state === 'unconfigured' && behind === 3,
  );
  assert.match(lacking.lastError, /^n2 leads the log/);
  await lead(n1);
  await drained(n3.address);
  assert.is(checksum(await readAll(hub.address)), checksum(series('a', 0, 3)));
});

test('run --drain waits for the forward, and a stop says what is unsent', async () => {
  const hubAddress = await freeAddress();
  const flags = ['--data-dir', newFolder(), '--listen', '127.0.0.1:0', ...forwardFlags(hubAddress)];
  const app = ['--', process.execPath, 'dist/sidelog.cjs', 'produce', LOG];
  const offline = await run(['run', '--drain', '200ms', ...flags, ...app], { input: 'a\nb\n' });
  assert.match(offline.stderr, /"forward has unsent records".*"records":2,"reason":"no connection/);
  await startHub({ listen: hubAddress });
  const online = await run(['run', '--drain', '20s', ...flags, ...app], { input: 'c\n' });
  assert.not.match(online.stderr, 'unsent');
  assert.equal(
    (await readAll(hubAddress)).map(({ value }) => String(value)),
    ['a', 'b', 'c'],
  );
});

test('a log that does not sync before each ack ends the start in one line', async () => {
  const first = await serve();
  await withClient(first.address, (client) => client.logs.create(LOG, { durability: 'memory' }));
  await first.end();
  const flags = [
    '--data-dir',
    first.dataDir,
    '--listen',
    '127.0.0.1:0',
    ...forwardFlags(await freeAddress()),
  ];
  const { code, stderr } = await run(['serve', ...flags]);
  assert.is(code, 2);
  assert.match(stderr, /^sidelog: forward orders: .*durability fsync\n$/);
});

test.run();
