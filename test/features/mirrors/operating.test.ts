// Mirrors with permissions, compressed batches, and the pages that show them.
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { makeToken, tokenLine } from '../../../src/access/tokens.ts';
import { describeReports } from '../../../src/cli/status-reports.ts';
import { BatchBuilder } from '../../../src/wire/batch.ts';
import { Compression } from '../../../src/wire/ops.ts';
import { Browser, hasBrowser } from '../../page/browser.ts';
import { TopicUser } from '../../serve/topics/support.ts';
import { endAll, skipUnless, temporaryFolder, until } from '../../support/sidecar.ts';
import { mirrorFlags, Site, startPair } from './support.ts';

const test = suite('features/mirrors/operating');
test.after.each(endAll);

function fileWith(text: string): string {
  const path = join(temporaryFolder(), 'file');
  writeFileSync(path, text, { mode: 0o600 });
  return path;
}

test('a mirror from the settings file needs only consume, and reads a replaced token', async () => {
  const [root, shop, other] = ['root', 'shop', 'other'].map((name) => makeToken(name, Infinity, randomBytes));
  const tokens = fileWith([root, shop, other].map((made) => `${tokenLine(made!.token).trim()}\n`).join(''));
  const policy = fileWith('p, root, *, admin\np, root, *, produce\np, shop, orders, consume\n');
  const hub = await Site.start(['--tokens', tokens, '--policy', policy, '--no-local-identity']);
  await new TopicUser(hub.server, root!.secret).fill('orders', 2);
  const tokenFile = fileWith(other!.secret);
  const copy = { url: `sidelog://${hub.address}/orders`, tokenFile, position: 'shop', copyPositions: true };
  const gateway = await Site.start(['--config', fileWith(JSON.stringify({ mirrors: { copy } }))]);
  await gateway.untilState('copy', 'retrying', /FORBIDDEN/);
  writeFileSync(tokenFile, shop!.secret);
  await gateway.expectValues('copy.p1', ['1']);
});

test('a mirror that may only read copies a drop-read log without a soft position', async () => {
  const [root, shop] = ['root', 'shop'].map((name) => makeToken(name, Infinity, randomBytes));
  const tokens = fileWith([root, shop].map((made) => `${tokenLine(made!.token).trim()}\n`).join(''));
  const policy = fileWith('p, root, *, admin\np, root, *, produce\np, root, *, read\np, shop, jobs, read\n');
  const hub = await Site.start(['--tokens', tokens, '--policy', policy, '--no-local-identity']);
  const admin = new TopicUser(hub.server, root!.secret);
  await admin.lines('log create jobs --drop-read');
  await admin.lines('produce jobs a');
  const gateway = await Site.start(mirrorFlags(hub.address, 'jobs', `tokenFile=${fileWith(shop!.secret)}`));
  await gateway.expectValues('jobs', ['a']);
  assert.equal(await admin.json('position list jobs'), []);
});

test('a soft position shows what it has yielded, survives a restore, and is replaced by a position', async () => {
  const [hub, gateway] = await startPair('--drop-read');
  const listed = (): Promise<string[]> =>
    hub.ask(async ({ positions }) =>
      (await positions.list('events')).map(({ name, offset }) => `${name} ${offset}`),
    );
  const name = String(await until(async () => (await listed())[0]?.split(' ')[0]));
  const restore = await gateway.backUp();
  await gateway.server.end();
  await hub.append('events', 'a', 'b');
  await hub.ask(({ logs }) => logs.trim('events', 1));
  assert.match(
    String((await hub.status()).notes),
    `the soft position ${name} of events has yielded 1 record`,
  );
  await restore();
  await until(async () => String(await listed()) === `${name} 2`);
  assert.not.match(String((await hub.status()).notes), 'yielded');
  await gateway.restart(mirrorFlags(hub.address, 'events', 'position=shop'));
  await until(async () => String(await listed()) === 'shop 2');
});

test('compressed records arrive, and a batch that cannot be decompressed counts as lost', async () => {
  const [hub, gateway] = await startPair();
  for (const value of ['a', 'broken', 'b']) {
    const builder = new BatchBuilder();
    builder.add({ value });
    const raw = builder.records();
    const packed = value === 'broken' ? raw : gzipSync(raw);
    const batch = builder.finish({}, { compression: Compression.GZIP, rawLen: raw.length, packed });
    await hub.ask((client) => client.produceBatch('events', batch));
  }
  await gateway.expectValues('events', ['a', 'b']);
  assert.match(
    describeReports(await gateway.status()),
    /MIRROR +STATE.*\nevents +following +0 .* 1 +sidelog:\S+\/events\n/,
  );
});

test('the dashboard shows a mirror, and an unknown lag without its source', async () => {
  if (!skipUnless(hasBrowser, 'mirrors in a browser: there is no chromium')) return;
  const [hub, gateway] = await startPair();
  const browser = await Browser.start();
  try {
    await browser.open(`http://${gateway.address}/`);
    await browser.sees('#mirrors', /events sidelog:\S+\/events following 0 .* ago 0$/);
    await hub.server.end();
    await browser.sees('#mirrors', /events retrying – /);
    assert.equal(browser.faults, []);
  } finally {
    await browser.close();
  }
});

test.run();
