// `npm run pictures`: takes the manual's pictures of the dashboard, with three real nodes under a small load.
import { writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../src/client/client.ts';
import { TestCluster } from '../support/cluster.ts';
import { serve, until } from '../support/sidecar.ts';
import { Browser } from './browser.ts';

// A stack trace would show local paths in the picture of a dead job.
Error.stackTraceLimit = 0;

const hub = await serve();
const cluster = await TestCluster.start(3, {
  args: () => ['--forward', `clicks=sidelog://${hub.address}/default`],
});
const { address } = cluster.nodes[0]!;
const client = await connect(address);
const browser = await Browser.start();

function order(id: number) {
  const items = [{ sku: `A-${100 + (id % 37)}`, count: 1 + (id % 3) }];
  const value = JSON.stringify({ id, state: id % 5 ? 'paid' : 'refunded', cents: (id * 731) % 9000, items });
  const headers = [['task', id % 5 ? 'invoice' : 'refund'], ['region', id % 3 ? 'eu-west' : 'us-east']];
  return { key: `user-${id % 2 ? 7 : id % 97}`, headers, value };
}

/** Appends about `count` records five times a second; the reader catches up now and then. */
async function load(log: string, reader: string, count: number): Promise<never> {
  const producer = client.producer(log, { name: 'shop' });
  for (let round = 0, id = 0; ; round++) {
    for (let i = count * (1.5 + Math.sin(round / 11 + count)); i > 0; i--) producer.append(order(id++));
    await producer.flush();
    if (round % (reader.length * 6) === 0) await client.positions.put(log, reader, id).catch(() => null);
    await sleep(200);
  }
}

async function invoice({ offset }: { offset: number }): Promise<void> {
  await sleep(60);
  if (offset % 211 === 0) throw new Error(`order ${offset} has no billing address`);
  if (offset % 701 === 1) throw new Error('the card was declined');
  if (Math.random() < 0.02) throw new Error('the tax service did not respond');
}

/** Without a height, all of the page. */
async function take(name: string, scheme: 'light' | 'dark', width: number, height = 0): Promise<void> {
  await browser.screen(width, 600, scheme);
  await browser.screen(width, height || (await browser.evaluate('document.body.scrollHeight')), scheme);
  await browser.evaluate('scrollTo(0, 0)');
  const { data } = await browser.send<{ data: string }>('Page.captureScreenshot');
  writeFileSync(`docs/pictures/${name}.png`, data, 'base64');
}

await until(() => client.logs.describe('clicks').catch(() => null), 60_000);
await client.logs.create('orders');
await client.groups.create('orders', 'invoices', { deadLog: 'orders.dead', maxAttempts: 3, fair: true });
await client.logs.create('emails');
await client.groups.create('emails', 'sqs');
void client.work('emails', 'sqs', () => sleep(10));
for (const hours of [1, 5, 24]) {
  const value = JSON.stringify({ template: 'reminder', to: `user-${hours}@example.com` });
  await client.schedule('emails', { value }, { afterMs: hours * 3_600_000 });
}
await client.cron.set('emails', 'digest', { value: '{"template":"digest"}' }, { expression: '0 9 * * 1' });
for (const name of ['billing-1', 'billing-2']) {
  void (await connect(address)).work('orders', 'invoices', invoice, { name, parallel: 9, onError: () => undefined });
}
void Promise.all([load('orders', 'billing', 25), load('clicks', 'warehouse', 60)]);
await browser.open(`http://${address}/`);
await sleep(62_000);
await take('page', 'light', 1120);
await take('page-phone', 'light', 390, 800);
await browser.open(`http://${address}/#/orders`);
await browser.sees('#records', /user-/);
await browser.evaluate('document.querySelectorAll(".record a")[2].click()');
await browser.sees('#detail', /region/);
await take('page-dark', 'dark', 1120, 940);
await browser.open(`http://${address}/#/orders?group=invoices&state=dead`);
await browser.screen(1120, 600, 'light');
await sleep(62_000);
await take('page-group', 'light', 1120, 800);
await browser.evaluate('document.querySelector(".job a").click()');
await browser.sees('#job', /region/);
await take('page-job', 'light', 1120);
for (const [key, length] of [['acme', 5000], ['globex', 1400], ['initech', 600]]) {
  await client.produce('orders', Array.from({ length }, (_, id) => ({ ...order(id), key })));
}
await browser.open(`http://${address}/#/orders?group=invoices`);
await browser.sees('#job-ranking', /initech/);
// The first import has all workers until its first jobs finish.
await sleep(3000);
await take('page-tenants', 'dark', 1120, 760);
await browser.close();
process.exit(0);
