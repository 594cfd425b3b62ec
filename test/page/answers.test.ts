// Finished jobs, emitted values, and the places where the dashboard must not say something false, in a real browser.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { suite } from 'uvu';
import { cleanUp, createQueue } from '../cli/groups/job-id-queue.ts';
import { drain, gate, openQueue, stopAll } from '../client/tasks/queues.ts';
import { withClient } from '../support/clients.ts';
import { TestCluster } from '../support/cluster.ts';
import { run, serve, skipUnless, until } from '../support/sidecar.ts';
import { Browser, hasBrowser } from './browser.ts';

const test = suite('page/answers');
const inBrowser = skipUnless(hasBrowser, 'the dashboard in a browser: there is no chromium')
  ? test
  : test.skip;
let browser: Browser;

test.before(async () => {
  if (hasBrowser) browser = await Browser.start();
});
test.after.each(async () => {
  await Promise.all([stopAll(), cleanUp()]);
  assert.deepEqual(browser.faults, []);
});
test.after(() => browser?.close());

/** Saves a screenshot if PICTURES names a folder. */
async function picture(name: string) {
  if (!process.env.PICTURES) return;
  const { data } = await browser.send('Page.captureScreenshot');
  writeFileSync(`${process.env.PICTURES}/${name}.png`, Buffer.from(data, 'base64'));
}

inBrowser(
  'a running job shows its output, and a finished one is listed after its record is deleted',
  async () => {
    const { address } = await serve();
    await browser.screen(1200, 800, 'light');
    await browser.open(`http://${address}/`);
    await browser.sees('#logs', new RegExp(`sidelog produce \\w+ hello --to ${address}`));
    await picture('empty');
    const queue = openQueue('shop', { connection: address, resultsMs: 600_000 });
    const [more, end] = [gate(), gate()];
    queue.task('mail', { onDead() {} }, () => {});
    const task = queue.task('export', async (_, job) => {
      await job.emit({ percent: 10 });
      await more.opened;
      for (let row = 0; row < 120; row++) void job.emit(`<b>${row}`);
      await end.opened;
    });
    const { id } = await task.enqueue({ year: 2026 }, { key: 'acme' });
    await browser.open(`http://${address}/#/shop?group=tasks&state=done`);
    await browser.sees('#job-list', /^No jobs have finished yet/);
    const working = drain(queue);
    try {
      await browser.open(`http://${address}/#/shop?group=tasks&open=0`);
      await browser.sees('#job', /Running .*Output 1 value.*\{"percent":10\}/);
      more.open();
      await browser.sees('#job', /121 values.* "<b>119" .* "<b>20" The first 21 values are not shown/);
      await picture('output');
      assert.match(
        (await run(['job', 'show', id, '--to', address])).stdout,
        /"valueJson":"\\"<b>119.*"outputCount":121/,
      );
    } finally {
      more.open();
      end.open();
    }
    await working;
    await withClient({ address }, (client) =>
      until(async () => (await client.logs.describe('shop')).logStart > 0),
    );
    await browser.open(`http://${address}/`);
    await browser.sees('#groups', /^(?!.*on-dead).* shop group tasks /);
    await browser.click('1');
    await browser.sees('#job-list', /0 – – done \d\d:.* 1 deleted .*The log has deleted records/);
    await picture('finished');
    await browser.click('0');
    await browser.sees('#job', /Finished .*121 values/);
  },
);

inBrowser('finished jobs are paged, and are found at the front of a long backlog', async () => {
  const { address } = await serve();
  await withClient({ address }, async (client) => {
    await client.logs.create('bulk');
    await client.groups.create('bulk', 'g', { leaseMs: 600_000 });
    await client.produce(
      'bulk',
      Array.from({ length: 500 }, (_, i) => ({ value: `row ${i}` })),
    );
    const claims = await client.claim('bulk', 'g', { limit: 500 });
    await client.settle(
      'bulk',
      'g',
      claims.slice(0, 25).map(({ token }) => ({ token })),
    );
  });
  await browser.open(`http://${address}/#/bulk?group=g&state=finished`);
  await browser.sees('#job-list', /Payload 24 – – done row 24 .* row 5 .*were not checked.*keeps no results/);
  await browser.click('Next ›');
  await browser.sees('#job-list', /Payload 4 .* row 0 The most/);
});

inBrowser('trimmed dead jobs are explained, and the focus stays with its job', async () => {
  const { address } = await serve();
  const { client, ...queue } = await createQueue({ address }, 'mail');
  const die = async (name) => {
    await queue.enqueue();
    await queue.settle({ action: 'dead', error: `no mailbox ${name}@example.org` });
  };
  for (const name of ['ada', 'bob']) await die(name);
  await browser.open(`http://${address}/#/mail?group=tasks&state=dead`);
  await browser.sees('#job-ranking', /1 kind in 2 jobs/);
  const focused = () => browser.evaluate('document.activeElement.title');
  await browser.evaluate(`document.querySelector('[title^="Discard job 1 "]').focus()`);
  await die('eve');
  await browser.sees('#job-list', /eve@/);
  assert.match(await focused(), /^Discard job 1 /);
  await client.groups.discardJob('mail', 'tasks', 1);
  await browser.sees('#job-list', /^(?!.*bob@).*ada@/);
  assert.equal(await focused(), '');
  await client.logs.trim('mail.tasks.dead', 3);
  await browser.sees('#job-list', /^2 dead jobs cannot be listed or retried/);
  await browser.sees('#job-actions', /^Discard all$/);
  await picture('trimmed');
  await browser.click('Discard all');
  await browser.click('Discard 2 dead jobs');
  await browser.sees('#job-tabs', /Dead 0/);
});

inBrowser('a scheduled job opens from its row and by its id, and all times are local', async () => {
  const { address } = await serve();
  const { client, enqueue } = await createQueue({ address }, 'mail');
  const at = new Date(`${new Date().getUTCFullYear() + 1}-06-01T12:00:00Z`);
  const { firstId } = await client.schedule('mail', { value: '{"to":"ada"}' }, { at });
  await browser.send('Emulation.setTimezoneOverride', { timezoneId: 'Asia/Kolkata' });
  const page = new RegExp(`Scheduled ID ${firstId} .*Due \\d+-06-01 17:30:00 \\(in \\d+ d.*"to": "ada"`);
  await browser.open(`http://${address}/#/mail?group=tasks&state=scheduled`);
  await browser.sees('#job-list', /-06-01 17:30:00 \(in /);
  await picture('scheduled');
  await browser.click(`${firstId}`);
  await browser.sees('#subject', page);
  for (const [place, field] of [
    ['#/mail?group=tasks', 'job-offset'],
    ['#/', 'search-key'],
  ]) {
    await browser.open(`http://${address}/${place}`);
    await browser.sees('main', /Waiting/);
    await browser.enter(field, `${firstId}`);
    await browser.sees('#subject', page);
  }
  await enqueue();
  await browser.open(`http://${address}/#/mail?before=1&open=0`);
  await browser.sees('#records', /(\d\d:\d\d:\d\d\.\d+) .*Appended [\d-]+T\1\+05:30/);
});

inBrowser('a log shows its positions behind 100 others, and is not live without a server', async () => {
  const server = await serve();
  await withClient({ address: server.address }, async (client) => {
    for (const log of ['busy', 'quiet', 'unread']) await client.logs.create(log);
    for (const log of ['busy', 'quiet']) await client.produce(log, { value: 'x' });
    await Promise.all(Array.from({ length: 101 }, (_, i) => client.positions.put('busy', `reader-${i}`, 0)));
    await client.positions.put('quiet', 'billing', 1);
  });
  await browser.open(`http://${server.address}/#/unread`);
  await browser.sees('#readers', /This log has no positions.* --to 127/);
  await browser.open(`http://${server.address}/#/quiet`);
  await browser.sees('#readers', /^Positions Position .* billing quiet 1 0$/);
  await browser.sees('#range', /^Live/);
  await server.end('SIGKILL');
  await browser.sees('#range', /^Not updating/);
});

inBrowser(
  "a node's downtime continues at a change of leader, and another node's log shows its positions",
  async () => {
    const cluster = await TestCluster.start(3);
    await cluster.nodes[0].ask(async (client) => {
      await client.logs.create('solo', { replication: 1 });
      await client.positions.put('solo', 'billing', 0);
      await client.logs.create('orders');
    });
    const holder = await cluster.leaderOf('solo');
    const [viewer, other] = cluster.nodes.filter((node) => node !== holder);
    await browser.open(`http://${viewer.address}/#/solo`);
    await browser.sees('#readers', /billing solo 0 0/);
    await holder.end('SIGKILL');
    await browser.sees('#problems', /has been down for ([89]|1\d) s/);
    await other.end('SIGKILL');
    await other.start();
    const text = await until(async () => {
      await browser.sees('#problems', new RegExp(`${holder.name} has been down for`));
      return browser.evaluate(`document.getElementById('problems').innerText`);
    });
    assert.doesNotMatch(text, new RegExp(`${holder.name} has been down for (at least|[0-7] s)`));
  },
);

test.run();
