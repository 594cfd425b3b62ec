// Partitioned topics in the dashboard.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { TopicUser } from '../serve/topics/support.ts';
import { serve } from '../support/in-process.ts';
import { endAll, skipUnless } from '../support/sidecar.ts';
import { Browser, hasBrowser } from './browser.ts';

const test = suite('page/topics');
test.after(endAll);

test("the overview has one row for a topic, and the topic's screen leads to its partitions", async () => {
  if (!skipUnless(hasBrowser, 'topics in a browser: there is no chromium')) return;
  const server = await serve();
  await new TopicUser(server).fill('orders', 2);
  const browser = await Browser.start();
  try {
    await browser.open(`http://${server.address}/`);
    await browser.sees('#logs', /^(?!.*orders\.p).*orders 2 partitions \S+ 1 of 1 \S+ 2 /);
    await browser.click('orders');
    await browser.sees('#partitions', /orders\.p0 .* orders\.p1 /);
    await browser.click('orders.p1');
    await browser.sees('#range', /1 of 1 record/);
    assert.equal(browser.faults, []);
  } finally {
    await browser.close();
  }
});

test('a grown log has one row, and its screen recommends no command that a topic refuses', async () => {
  if (!skipUnless(hasBrowser, 'topics in a browser: there is no chromium')) return;
  const server = await serve();
  const user = new TopicUser(server);
  await user.grow('orders', 3);
  await user.lines('group create orders.p0 mail');
  const browser = await Browser.start();
  try {
    await browser.open(`http://${server.address}/`);
    await browser.sees('#logs', /orders 3 partitions \S+ 1 of 1 \S+ 3 /);
    await browser.sees('#problems', /the group mail covers only some partitions of orders/);
    await browser.click('orders');
    await browser.sees('#partitions', /orders\.p0 .* orders\.p1 .* orders\.p2 /);
    await browser.sees('body', /^(?!.*sidelog (produce|cron set|position put) orders )/);
    assert.equal(browser.faults, []);
  } finally {
    await browser.close();
  }
});

test.run();
