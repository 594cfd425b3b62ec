// A compacted log in /status, the metrics, `sidelog status` and the dashboard.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { describeReports } from '../../src/cli/status-reports.ts';
import { connect } from '../../src/client/client.ts';
import { readAll } from '../support/clients.ts';
import { endAll, serve, skipUnless, until } from '../support/sidecar.ts';
import { Browser, hasBrowser } from './browser.ts';

const test = suite('page/compaction');
const inBrowser = skipUnless(hasBrowser, 'compaction in a browser: there is no chromium') ? test : test.skip;
test.after(endAll);

const TIMEOUT_MS = 90_000;
const KEY = '<b>ada</b>';
let address = '';

const get = async (path: string): Promise<string> => (await fetch(`http://${address}${path}`)).text();

test('status and metrics show the counts, and a forward that did not deliver a record', async () => {
  ({ address } = await serve({ args: ['--forward', 'orders=local://customers'] }));
  const client = await connect(address);
  await client.logs.create('orders');
  await client.produce('orders', { key: 'bob', value: null });
  await until(() => client.forwards.skip('orders').catch(() => null), TIMEOUT_MS);
  await client.logs.create('customers', { keyIndex: true });
  await client.produce('customers', [{ key: KEY, value: '<i>1</i>' }, { value: 'no key'.repeat(100) }]);
  await client.logs.alter('customers', { compact: true, retainMs: 1000 });
  await until(async () => (await client.logs.compaction('customers')).keylessExpired === 1, TIMEOUT_MS);
  await client.logs.alter('customers', { retainMs: 3_600_000 });
  await client.produce('customers', { key: 'cy', value: null });
  await until(async () => (await readAll(client, 'customers')).length === 2, TIMEOUT_MS);
  await client.close();
  const samples = [
    'sidelog_compaction_live_keys{log="customers"} 1',
    'sidelog_compaction_keyless_expired_records_total{log="customers"} 1',
    'sidelog_compaction_stopped{log="customers"} 0',
    'sidelog_forward_compacted_target{log="orders",forward="orders",target="customers"} 1',
  ];
  await until(async () => {
    const lines = (await get('/metrics')).split('\n');
    return samples.every((sample) => lines.includes(sample));
  }, TIMEOUT_MS);
  const printed = describeReports(JSON.parse(await get('/status')));
  assert.match(printed, /COMPACTED LOG +LIVE KEYS .*\ncustomers +1 .* 1\n/);
  assert.match(
    printed,
    'forward orders: the compacted log customers lacks records of orders (1 dead, 0 lost)',
  );
});

inBrowser('the dashboard shows the counts, and marks copies and tombstones', async () => {
  const browser = await Browser.start();
  try {
    await browser.open(`http://${address}/`);
    await browser.sees('#problems', /the compacted log customers lacks records of orders/);
    await browser.sees('#compaction', /customers active 1 .* ago 0 1$/);
    await browser.click('customers');
    await browser.sees('#records', /cy tombstone .* <b>ada<\/b> copy ?<i>1<\/i>/);
    await browser.evaluate("[...document.querySelectorAll('#records .record a')].at(-1).click()");
    await browser.sees('#detail', /Copy Compaction appended this unchanged value again/);
    await browser.enter('key', KEY);
    await browser.sees('#job-list', /copy ?<i>1<\/i>/);
    await browser.click('All records');
    await browser.enter('key', 'cy');
    await browser.sees('#job-list', /tombstone/);
    await browser.open(`http://${address}/`);
    await browser.click('orders');
    await browser.sees('#records', /bob tombstone/);
    assert.equal(browser.faults, []);
  } finally {
    await browser.close();
  }
});

test.run();
