// Job ids and task queues in the dashboard, in a real browser.
import assert from 'node:assert/strict';
import { suite } from 'uvu';
import { Browser, hasBrowser } from './browser.ts';
import { serve, skipUnless } from '../support/sidecar.ts';
import { cleanUp, createQueue, snoozeWithSteps, withTypo } from '../cli/groups/job-id-queue.ts';

const test = suite('page/job-ids');
const inBrowser = skipUnless(hasBrowser, 'job ids in a browser: there is no chromium') ? test : test.skip;
let browser: Browser;

test.before(async () => {
  if (hasBrowser) browser = await Browser.start();
});
test.after.each(cleanUp);
test.after(() => browser?.close());

inBrowser('both search fields open a job by its id, and its page shows the id', async () => {
  const { address } = await serve();
  const [billing, mail] = [await createQueue({ address }, 'billing'), await createQueue({ address }, 'mail')];
  const [first, second] = [await mail.enqueue(), await billing.enqueue()];
  await browser.open(`http://${address}/`);
  await browser.sees('#groups', /billing/);
  await browser.enter('search-key', ` ${first} `);
  await browser.sees('main', new RegExp(`Queue mail .*Job 0 .*ID ${first}`));
  await browser.click('Close');
  await browser.sees('main', /Queue mail .*Settings/);
  await browser.enter('job-offset', second);
  await browser.sees('main', new RegExp(`Queue billing .*Job 0 .*ID ${second}`));
});

inBrowser('a delayed job can be canceled, or run and followed into its log', async () => {
  const { address } = await serve();
  const queue = await createQueue({ address }, 'billing');
  await browser.screen(360, 800, 'dark');
  await browser.open(`http://${address}/#/?job=${await queue.delay()}`);
  await browser.sees('#subject', /Scheduled .*Queue billing Key acme Task invoice Due .*"order": 7/);
  assert.ok((await browser.evaluate('document.documentElement.scrollWidth')) <= 360);
  await browser.click('Cancel');
  await browser.click('Cancel job');
  await browser.sees('#subject', /Scheduled job Canceled/);
  await browser.open(`http://${address}/#/?job=${await queue.delay()}`);
  await browser.click('Run now');
  await browser.click('Run job');
  await browser.sees('#job', new RegExp(`Job 0 .*ID ${queue.idAt(0)}`));
});

inBrowser("a job's page shows its steps and the reason of its snooze as text", async () => {
  const { address } = await serve();
  const queue = await createQueue({ address }, 'billing');
  const id = await queue.enqueue();
  const step = JSON.stringify({ seq: 1, step: '<b>charge</b>', value: `<i>${'x'.repeat(1_000)}` });
  await snoozeWithSteps(queue, 'billing', [step], '<u>approval</u>');
  await browser.screen(360, 800, 'dark');
  await browser.open(`http://${address}/#/?job=${id}`);
  await browser.sees(
    '#job',
    /Snoozed .*Snooze reason <u>approval<\/u> .*Steps .*<b>charge<\/b> .*"<i>x{196}…/,
  );
  assert.ok((await browser.evaluate('document.documentElement.scrollWidth')) <= 360);
});

inBrowser('a malformed, forgotten or foreign id gets an explanation', async () => {
  const { address } = await serve();
  const old = await createQueue({ address }, 'billing');
  await old.client.logs.delete('billing');
  const queue = await createQueue({ address }, 'billing');
  for (const [id, message] of [
    [withTypo(await queue.enqueue()), /wrong checksum/],
    [queue.delayedId(5), /no longer remembers/],
    [old.idAt(0), /deleted or restored/],
  ]) {
    await browser.open(`http://${address}/#/?job=${id}`);
    await browser.sees('#subject', message);
  }
});

test.run();
