// A log as a buffer, on the built file: the command, HTTP, rights, and a cluster that loses its leader while it is full.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { TestCluster } from '../support/cluster.ts';
import { endAll, exitOf, run, serve, spawnSidelog, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('cli/buffer');
test.after.each(endAll);

const MIB = 1024 * 1024;
const urlOf = ({ address }: { address: string }): string => `http://${address}/v1/stream/default`;
const post = (node: { address: string }): Promise<Response> => fetch(urlOf(node), { method: 'POST', body: 'x'.repeat(100_000) });
const bytesAt = async (node: { address: string }): Promise<number> => ((await (await fetch(`${urlOf(node)}?buffer`)).json()) as { bytes: number }).bytes;

test('the command and HTTP set and show the same, and a slip deletes nothing', async () => {
  const server = await serve();
  const sidelog = (...args: string[]): ReturnType<typeof run> => run([...args, '--to', server.address]);
  assert.match((await sidelog('log', 'buffer', 'default', '--budget', '1MiB')).stdout, /"budgetBytes":1048576,"dropRead":false/);
  for (let i = 0; i < 11; i++) assert.is((await post(server)).status, 204);
  const refused = await post(server);
  assert.equal([refused.status, refused.headers.get('retry-after')], [507, '1']);
  assert.match(await refused.text(), /sidelog log buffer/);
  assert.is((await fetch(`http://${server.address}/readyz`)).status, 200, 'readers must reach it');
  assert.is((await sidelog('consume', 'default', '--position', 'reader')).stdout.length, 11 * 100_001);

  assert.match((await sidelog('log', 'buffer', 'default', '--drop-read')).stderr, /deletes the 11 records .* add --yes/);
  assert.match((await sidelog('log', 'buffer', 'default', '--budget', '4KiB')).stderr, /at least 1MiB/);
  for (const query of ['', 'dropRead=yes', 'dropRead=true&budgetBytes=5', 'budget=0']) assert.is((await fetch(`${urlOf(server)}?${query}`, { method: 'PATCH' })).status, 400);
  assert.match((await sidelog('log', 'buffer', 'default')).stdout, /"budgetBytes":1048576,"dropRead":false/);

  assert.match(await (await fetch(`${urlOf(server)}?dropRead=true`, { method: 'PATCH' })).text(), /"budgetBytes":1048576,"dropRead":true/);
  await until(async () => (await post(server)).status === 204, 30_000);
});

test('only an administrator changes the rules; the command shows its token', async () => {
  const [tokens, policy] = [join(temporaryFolder(), 'tokens'), join(temporaryFolder(), 'policy')];
  const tokenOf = async (name: string): Promise<string> => (await run(['token', 'create', name, '--tokens', tokens])).stdout.trim();
  const [app, root] = [await tokenOf('app'), await tokenOf('root')];
  writeFileSync(policy, 'p, app, *, produce\np, app, *, consume\np, root, *, admin\n');
  const { address } = await serve({ args: ['--tokens', tokens, '--policy', policy, '--no-local-identity'] });
  const set = (token: string): ReturnType<typeof run> => run(['log', 'buffer', 'default', '--drop-read', '--yes', '--to', address], { env: { SIDELOG_TOKEN: token } });
  assert.match((await set(app)).stderr, /"app" has no permission for ALTER_BUFFER/);
  assert.match((await set(root)).stdout, /"dropRead":true/);
});

test('three budgets of records pass through a cluster whose leader dies while it is full: once, in order', async () => {
  const cluster = await TestCluster.start(3);
  await cluster.voters('default', 3);
  const leader = await cluster.leaderOf('default');
  const follower = cluster.nodes.find((node) => node !== leader)!;
  await until(async () => (await run(['log', 'buffer', 'default', '--budget', '1MiB', '--drop-read', '--to', follower.address])).code === 0, 30_000);
  const lines = Array.from({ length: 400 }, (_, i) => String(i).padEnd(8000, '.'));
  const producer = spawnSidelog(['produce', 'default', '--resume', 'app', '--timeout', '3m', '--to', follower.address], { stdio: ['pipe', 'ignore', 'inherit'] });
  producer.stdin!.end(`${lines.join('\n')}\n`);
  await until(async () => (await bytesAt(follower)) >= MIB, 30_000);
  await leader.end('SIGKILL');
  await follower.ask(async (client) => {
    let next = 0;
    for await (const records of client.subscribe('default', { from: { offset: 0 } }).chunks()) {
      for (const { value } of records) assert.is(String(value), lines[next++]);
      await until(() => client.positions.put('default', 'reader', next).then(() => true, () => false), 30_000);
      if (next === lines.length) break;
    }
  });
  assert.is(await exitOf(producer), 0);
  await leader.start();
  for (const node of cluster.nodes) await until(async () => (await bytesAt(node)) < MIB, 30_000);
  assert.match((await run(['log', 'buffer', 'default', '--to', leader.address])).stdout, /"budgetBytes":1048576,"dropRead":true/);
});

test.run();
