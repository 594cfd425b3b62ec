// `npm run pictures`: takes the README's pictures of the page, with three real nodes under a small load.
import { writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../src/client/client.ts';
import { TestCluster } from '../support/cluster.ts';
import { Browser } from './browser.ts';

const cluster = await TestCluster.start(3);
const { address } = cluster.nodes[0]!;
const client = await connect(address);
const browser = await Browser.start();

function order(id: number) {
  const items = [{ sku: `A-${100 + (id % 37)}`, count: 1 + (id % 3) }];
  const value = JSON.stringify({ id, state: id % 5 ? 'paid' : 'refunded', cents: (id * 731) % 9000, items });
  return { key: `user-${id % 97}`, headers: [['region', id % 3 ? 'eu-west' : 'us-east']], value };
}

/** Appends about `count` records five times a second; the reader catches up now and then. */
async function load(log: string, reader: string, count: number): Promise<never> {
  await client.logs.create(log);
  const producer = client.producer(log, { name: 'shop' });
  for (let round = 0, id = 0; ; round++) {
    for (let i = count * (1.5 + Math.sin(round / 11 + count)); i > 0; i--) producer.append(order(id++));
    await producer.flush();
    if (round % (reader.length * 6) === 0) await client.positions.put(log, reader, id).catch(() => null);
    await sleep(200);
  }
}

async function take(name: string, width: number, height: number, scheme: 'light' | 'dark'): Promise<void> {
  await browser.screen(width, height, scheme);
  await browser.evaluate('scrollTo(0, 0)');
  const { data } = await browser.send<{ data: string }>('Page.captureScreenshot');
  writeFileSync(`${process.env['PICTURES'] ?? 'docs/pictures'}/${name}.png`, data, 'base64');
}

void Promise.all([load('orders', 'billing', 20), load('clicks', 'warehouse', 150), load('payments', 'audit', 8)]);
await browser.open(`http://${address}/`);
await sleep(62_000);
await take('page', 1120, 900, 'light');
await take('page-phone', 390, 800, 'light');
await browser.click('orders');
await browser.sees('#records', /user-/);
await browser.evaluate('document.querySelectorAll(".record a")[2].click()');
await browser.sees('#detail', /region/);
await take('page-dark', 1120, 900, 'dark');
if (process.env['PICTURES']) {
  await take('x1', 390, 1500, 'dark');
  await take('x2', 800, 1700, 'light');
}
await browser.close();
process.exit(0);
