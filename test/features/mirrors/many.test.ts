// Many mirrors on one node, and nodes that copy logs to each other, under the smallest memory budget.
import { readFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { proxyTo } from '../../support/proxy.ts';
import { endAll, freeAddress, until } from '../../support/sidecar.ts';
import { PATIENCE_MS, Site } from './support.ts';

const test = suite('features/mirrors/many');
test.after.each(endAll);

const BUDGET_MIB = 128;
const BUDGET = ['--memory-budget', `${BUDGET_MIB}MiB`];
const BATCH = Array.from({ length: 100 }, () => ({ value: Buffer.alloc(1_000) }));

function mirrors(prefix: string, count: number, address: string, log = 'default'): string[] {
  return Array.from({ length: count }, (_, i) => `--mirror=${prefix}${i}=sidelog://${address}/${log}`);
}

function fill(site: Site, batches: number): Promise<unknown> {
  return site.ask((client) =>
    Promise.all(Array.from({ length: batches }, () => client.produce('default', BATCH))),
  );
}

function untilCopied(site: Site, prefix: string, count: number, end: number): Promise<unknown> {
  return until(async () => {
    const { mirrors: rows } = await site.status();
    const done = rows.filter(
      (row) => row.log.startsWith(prefix) && row.behind === 0 && row.sourceOffset === end,
    );
    return done.length === count;
  }, PATIENCE_MS);
}

test('100 mirrors catch up within the budget', async () => {
  const hub = await Site.start();
  await fill(hub, 20);
  const standby = await Site.start([...BUDGET, ...mirrors('copy', 100, hub.address)], { ownProcess: true });
  await untilCopied(standby, 'copy', 100, 2_000);
  const status = readFileSync(`/proc/${standby.server.child.pid}/status`, 'utf8');
  const mibOf = (field: string): number => Number(status.match(`${field}:\\s+(\\d+)`)![1]) / 1024;
  // The kernel can reclaim the pages of the executable.
  const peakMib = mibOf('VmHWM') - mibOf('RssFile');
  assert.ok(peakMib < BUDGET_MIB, `${peakMib} MiB`);
});

test('mirrors that wait for records or for a stalled source do not stop another one', async () => {
  const hub = await Site.start();
  await hub.user.lines('log create quiet');
  await fill(hub, 20);
  const stalled = await proxyTo(hub.address);
  const withheld = new Set<object>();
  stalled.onResponse = (chunk, { client }) => {
    // Only a page is this large.
    if (chunk.length > 10_000) withheld.add(client);
    if (!withheld.has(client)) client.write(chunk);
  };
  const waiting = [...mirrors('idle', 8, hub.address, 'quiet'), ...mirrors('stuck', 8, stalled.address)];
  const standby = await Site.start([...BUDGET, ...waiting, ...mirrors('copy', 1, hub.address)]);
  await untilCopied(standby, 'idle', 8, 0);
  await until(() => withheld.size >= 2, PATIENCE_MS);
  await fill(hub, 40);
  await untilCopied(standby, 'copy', 1, 6_000);
  assert.ok(withheld.size < 8, 'the mirrors of the stalled source take turns');
});

test('two nodes that mirror each other and forward to each other both make progress', async () => {
  const addresses = [await freeAddress(), await freeAddress()] as const;
  const sites = addresses.map((address) => new Site(address, { ownProcess: true }));
  for (const [i, site] of sites.entries()) {
    const other = addresses[1 - i]!;
    const forward = ['--forward', `default=sidelog://${other}/inbox`];
    await site.start([...BUDGET, ...mirrors('copy', 4, other), ...forward]);
    await site.user.lines('log create inbox');
  }
  await Promise.all(sites.map((site) => fill(site, 150)));
  for (const site of sites) {
    await untilCopied(site, 'copy', 4, 15_000);
    const forwarded = async (): Promise<number> =>
      (await site.ask((client) => client.logs.describe('inbox'))).committedEnd;
    await until(async () => (await forwarded()) === 15_000, PATIENCE_MS);
  }
});

test.run();
