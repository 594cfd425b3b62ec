// `sidelog restore` with the backups of several nodes, and `sidelog backup` of stale or stopped nodes.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { STANDBY_FILE } from '../../src/features/bucket/standby/marker.ts';
import { decodeDescriptor, type LogDescriptor } from '../../src/replica/settings.ts';
import { NONE } from '../../src/wire/limits.ts';
import { exportDirectory } from '../node/backup/export-directory.ts';
import { Site } from '../node/backup/lagging-backups.ts';
import type { SimNode } from '../sim/node/sim-node.ts';
import { replicaOn } from '../sim/story.ts';
import { endAll, run, serve, temporaryFolder } from '../support/sidecar.ts';

const test = suite('cli/backup-combined');
test.after.each(endAll);

const fresh = (): string => join(temporaryFolder(), 'new');
const LOGS = ['a', 'b', 'c'];

async function exportStopped(node: SimNode): Promise<string> {
  const dataDir = await exportDirectory(node, 'sync.json');
  // By the real clock, a node that runs on simulated time has crashed long ago.
  const note = join(dataDir, 'sync.json');
  writeFileSync(note, JSON.stringify({ ...JSON.parse(readFileSync(note, 'utf8')), isStopped: true }));
  return dataDir;
}

function filesIn(dataDir: string, suffix: string): string[] {
  const names = readdirSync(join(dataDir, 'logs'), { recursive: true, encoding: 'utf8' });
  return names.filter((name) => name.endsWith(suffix)).map((name) => join(dataDir, 'logs', name));
}

async function backUp(node: SimNode): Promise<string> {
  const [folder, dataDir] = [fresh(), await exportStopped(node)];
  const { code, stderr } = await run(['backup', folder, '--data-dir', dataDir]);
  assert.is(code, 1);
  assert.match(stderr, /stored only on other nodes; back up the other nodes too/, stderr);
  return folder;
}

/** Starts five nodes, none of which has all logs. Every log has one record. */
async function startSite(replication: number): Promise<Site> {
  const site = await Site.start(9, 5);
  await site.story.finish(site.logs.delete({ log: 'jobs' }));
  for (const log of [...LOGS, 'd', 'e']) await site.create(log, { replication });
  for (const log of LOGS) await site.story.finish(site.append(log, 'first'));
  await site.story.pass(3);
  return site;
}

test('the backups of five nodes are combined, and no position is ahead of its output', async () => {
  const site = await startSite(3);
  const { story } = site;
  const has = (node: SimNode, log: string): boolean => replicaOn(node, log) !== null;
  const late = story.nodes.find((node) => has(node, 'a') && LOGS.some((log) => !has(node, log)))!;
  const output = LOGS.find((log) => !has(late, log))!;
  await story.finish(site.logs.putPosition({ log: 'a' }, 'billing', 1, NONE));
  await story.pass(3);
  const folders: string[] = [];
  for (const node of story.nodes) if (node !== late) folders.push(await backUp(node));
  for (const log of ['a', output]) await story.finish(site.append(log, 'second'));
  await story.finish(site.logs.putPosition({ log: 'a' }, 'billing', 2, NONE));
  await story.finish(site.logs.delete({ log: 'e' }));
  await story.pass(3);
  folders.push(await backUp(late));

  const [dataDir, secret] = [fresh(), fresh()];
  const { code, stderr } = await run(['restore', ...folders, '--data-dir', dataDir]);
  assert.is(code, 0, stderr);
  writeFileSync(secret, 'x'.repeat(44));
  const server = await serve({ dataDir, args: ['--cluster-secret-file', secret] });
  await using client = await connect(server.address);
  const ends = [];
  for (const log of ['a', output]) ends.push((await client.logs.describe(log)).committedEnd);
  assert.equal([ends, await client.positions.get('a', 'billing')], [[2, 1], 1]);
  assert.is(await client.logs.describe('e').catch(({ code }) => code), 'LOG_NOT_FOUND');
});

test('a missing log, and progress that nothing orders, need --accept-loss', async () => {
  const site = await startSite(1);
  await site.story.finish(site.logs.putPosition({ log: 'a' }, 'billing', 1, NONE));
  await site.story.pass(3);
  const folders: string[] = [];
  for (const node of site.story.nodes) folders.push(await backUp(node));
  const restore = (...args: string[]) => run(['restore', ...args, '--data-dir', fresh()]);
  assert.match(
    (await restore(...folders.slice(0, 2))).stderr,
    /nothing was restored: .* is in none of these backups/,
  );
  assert.match(
    (await restore(...folders)).stderr,
    /nothing was restored: the consumers of log "a" may be ahead/,
  );
  assert.is((await restore(...folders, '--accept-loss')).code, 0);
  const advice = 'restore it together with the backups of the other nodes';
  assert.match((await restore(folders[0]!)).stderr, advice);
  assert.match(
    (await run(['verify', '--data-dir', folders[0]!])).stdout,
    new RegExp(`^INCOMPLETE .*only on other nodes[^]*${advice}`, 'm'),
  );

  const single = fresh();
  await run(['backup', single, '--data-dir', (await serve()).dataDir]);
  for (const other of [single, 's3://bucket/prefix']) {
    const { code, stderr } = await restore(folders[0]!, other);
    assert.equal([code, /cannot be combined/.test(stderr)], [2, true]);
  }
});

test('the newest settings are restored, and records that only a damaged copy has need --accept-loss', async () => {
  const site = await Site.start(9);
  const { story } = site;
  const [older, newer, dataDir, dayMs] = [fresh(), fresh(), fresh(), 86_400_000];
  await site.create('orders', { retainMs: dayMs });
  await story.finish(site.append('jobs', '<first>'));
  await story.pass(12);
  await run(['backup', older, '--data-dir', await exportStopped(story.nodes[2]!)]);
  await story.finish(site.logs.alter({ log: 'orders' }, { retainMs: 30 * dayMs }));
  await story.finish(site.append('jobs', '<second>'));
  await story.pass(3);
  const damaged = await exportStopped(site.n1);
  const segment = filesIn(damaged, '.seg').find((path) => readFileSync(path).includes('<first>'))!;
  writeFileSync(segment, readFileSync(segment, 'latin1').replace('<first>', '<FIRST>'), 'latin1');
  await run(['backup', newer, '--data-dir', damaged]);

  const restore = ['restore', older, newer, '--data-dir', dataDir];
  const { code, stderr } = await run(restore);
  assert.is(code, 1);
  assert.match(stderr, /nothing was restored: .* log "jobs" is damaged .* offset 2, .* offset 1;/);
  assert.is((await run([...restore, '--accept-loss'])).code, 0);
  const descriptors = filesIn(dataDir, 'log.json').map(
    (path) => decodeDescriptor(readFileSync(path)) as LogDescriptor,
  );
  assert.is(descriptors.find(({ name }) => name === 'orders')!.settings.retainMs, 30 * dayMs);
});

test("the backup of a bucket's standby exits with 1, and can be restored", async () => {
  const [{ dataDir }, folder] = [await serve(), fresh()];
  writeFileSync(join(dataDir, STANDBY_FILE), '{}');
  const made = await run(['backup', folder, '--data-dir', dataDir]);
  assert.equal([made.code, /is a standby/.test(made.stderr)], [1, true]);
  const restored = await run(['restore', folder, '--data-dir', fresh()]);
  assert.equal([restored.code, /may lack acknowledged records/.test(restored.stderr)], [0, true]);
});

test.run();
