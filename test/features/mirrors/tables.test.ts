// Mirrors of compacted logs, on real disks.
import { spawnSync } from 'node:child_process';
import { isDeepStrictEqual } from 'node:util';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, until } from '../../support/sidecar.ts';
import { mirrorFlags, PATIENCE_MS, Site, startPair } from './support.ts';

const test = suite('features/mirrors/tables');
test.after.each(endAll);

async function untilTable(site: Site, rows: Record<string, string>): Promise<void> {
  await until(async () => isDeepStrictEqual(await site.table('events').catch(() => null), rows), PATIENCE_MS);
}

/** grep exits with 1 only if it has read every file without a match. */
function lacksOnDisk({ dataDir }: Site, text: string): boolean {
  return spawnSync('grep', ['-rqaF', text, dataDir]).status === 1;
}

test('a table that was offline beyond the retention equals its source, and an erased value leaves its disk', async () => {
  const [hub, gateway] = await startPair('--compact --retain-time 1s');
  const device = await Site.start(mirrorFlags(gateway.address, 'events'));
  const rows = { tea: '1', milk: '2', ada: 'top-secret' };
  await hub.put('events', rows);
  await untilTable(device, rows);
  await gateway.server.end();
  assert.not.ok(lacksOnDisk(gateway, 'top-secret'));
  await hub.put('events', { ada: null, milk: '3', salt: '4' });
  await until(
    async () => (await hub.ask((client) => client.logs.describe('events'))).logStart >= 6,
    PATIENCE_MS,
  );
  await gateway.start();
  for (const site of [gateway, device]) {
    await untilTable(site, { tea: '1', milk: '3', salt: '4' });
    await until(() => lacksOnDisk(site, 'top-secret'), PATIENCE_MS);
  }
});

test('a recreated source deletes no key until the operator decides', async () => {
  const [hub, gateway] = await startPair('--compact --retain-time 1d');
  await hub.put('events', { tea: '1' });
  await untilTable(gateway, { tea: '1' });
  await hub.user.lines('log delete events');
  await hub.user.lines('log create events --compact --retain-time 1h');
  await hub.put('events', { milk: '2' });
  const advice =
    /take over with "sidelog log promote events".*follow, which deletes the keys that the source lacks$/;
  await gateway.untilState('events', 'held', advice);
  assert.equal(await gateway.table('events'), { tea: '1' });
  await gateway.restart(mirrorFlags(hub.address, 'events', 'onReplaced=follow'));
  await untilTable(gateway, { milk: '2' });
  await gateway.restart(mirrorFlags(hub.address, 'events', 'onReplaced=follow'));
  assert.is((await gateway.untilState('events', 'following')).deletedKeys, 1);
  assert.equal((await gateway.status()).notes, [
    'the mirror events has followed a replaced source: it deleted 1 key that the source lacks',
  ]);
  assert.is((await gateway.ask((client) => client.logs.settings('events'))).retainMs, 3_600_000);
  await gateway.restart(mirrorFlags(hub.address, 'events', 'copyPositions=true'));
  await gateway.untilState('events', 'held', /remove copyPositions/);
});

test('a mirror becomes compacted with its source, and reloads the values that it had trimmed', async () => {
  const [hub, gateway] = await startPair('--compressions none');
  await hub.put('events', { tea: '1', milk: '2' });
  await untilTable(gateway, { tea: '1', milk: '2' });
  await gateway.user.lines('log trim events end');
  await hub.user.lines('log alter events --compact --retain-time 1s --yes');
  await hub.put('events', { milk: null });
  await untilTable(gateway, { tea: '1' });
  assert.ok((await gateway.ask((client) => client.logs.settings('events'))).compact);
});

test('a reload finishes although the old and the new keys together exceed the budget', async () => {
  const settings = '--compact --retain-time 1d --budget 1MiB';
  const rowsOf = (prefix: string): Record<string, string> =>
    Object.fromEntries(Array.from({ length: 16 }, (_, i) => [prefix + i, 'x'.repeat(50_000)]));
  const [hub, gateway] = await startPair(settings, 'onReplaced=follow');
  await hub.put('events', rowsOf('old'));
  await untilTable(gateway, rowsOf('old'));
  await gateway.server.end();
  await hub.user.lines('log delete events');
  await hub.user.lines(`log create events ${settings}`);
  await hub.put('events', rowsOf('new'));
  await gateway.start();
  await untilTable(gateway, rowsOf('new'));
});

test('a complete mirror whose source becomes compacted does not replay a deleted value', async () => {
  const [hub, gateway] = await startPair('--compressions none');
  await hub.put('events', { tea: '1', ada: 'deleted' });
  await hub.put('events', { ada: null });
  await untilTable(gateway, { tea: '1' });
  await gateway.server.end();
  await hub.user.lines('log alter events --compact --retain-time 1d --yes');
  await hub.put('events', { milk: '2' });
  await gateway.start();
  await untilTable(gateway, { tea: '1', milk: '2' });
  await gateway.untilState('events', 'following');
  const { committedEnd, compact } = await gateway.user.http('GET', 'logs/events');
  assert.equal([committedEnd, compact], [4, true]);
});

test('a mirror whose source becomes compacted deletes the keys that the source had trimmed', async () => {
  const [hub, gateway] = await startPair('--compressions none');
  for (const key of ['tea', 'milk']) await hub.put('events', { [key]: '1' });
  await untilTable(gateway, { tea: '1', milk: '1' });
  await hub.user.lines('log trim events 1');
  await hub.user.lines('log alter events --compact --retain-time 1d --yes');
  await gateway.restart();
  await untilTable(gateway, { milk: '1' });
});

test.run();
