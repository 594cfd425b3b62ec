// `sidelog playground`, as a person uses it.
import { readdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { addressesInARow } from '../support/cluster.ts';
import { endAll, exitOf, run, spawnSidelog, until } from '../support/sidecar.ts';

const test = suite('cluster/playground');
test.after(endAll);

test('three nodes go on without the one that is killed, and leave nothing behind', async () => {
  const [address] = await addressesInARow(3);
  const folders = (): string[] => readdirSync(tmpdir()).filter((name) => name.startsWith('sidelog-playground-'));
  const before = folders();
  const child = spawnSidelog(['playground', '--port', address!.split(':')[1]!]);
  let screen = '';
  child.stdout!.on('data', (chunk: Buffer) => (screen += chunk.toString('utf8')));
  await until(() => screen.includes('In another terminal, try:'), 30_000);
  assert.is((await run(['log', 'create', 'copied', '--replication', '3', '--to', address!])).code, 0);
  assert.match((await run(['log', 'alter', 'copied', '--replication', '2', '--to', address!])).stderr, /expected 1, 3 or 5/);
  child.stdin!.write('2\n');
  await until(() => /n2 is dead.\nn[13] leads log default/.test(screen), 20_000);
  child.stdin!.write('2\n');
  await until(() => screen.includes('n2 is back.'), 20_000);
  // As when its terminal is closed.
  child.kill('SIGHUP');
  assert.is(await exitOf(child), 0);
  assert.equal(folders(), before);
});

test.run();
