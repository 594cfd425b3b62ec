// A topic's consumer groups in the HTTP API, `sidelog log describe` and the dashboard.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { consumerTable } from '../../src/cli/topics/consumers.ts';
import { connect } from '../../src/client/client.ts';
import { commit, joinGroup } from '../kafka/support/groups.ts';
import { connectTo, serveKafka } from '../kafka/support/server.ts';
import { run } from '../support/in-process.ts';
import { endAll, skipUnless } from '../support/sidecar.ts';
import { Browser, hasBrowser } from './browser.ts';

const test = suite('page/consumers');
const inBrowser = skipUnless(hasBrowser, 'consumer groups in a browser: there is no chromium')
  ? test
  : test.skip;
test.after(endAll);

let address = '';

test("a group's lag covers all partitions, and a plain log shows only the groups that have members", async () => {
  const server = await serveKafka();
  ({ address } = server);
  const describe = async (log: string): Promise<string> =>
    consumerTable(
      JSON.parse((await run(['log', 'describe', log, '--to', address])).stdout).consumerGroups ?? [],
    );
  assert.is((await run(['log', 'create', 'orders', '--partitions', '2', '--to', address])).code, 0);
  assert.match(await describe('orders'), /PARTITIONS\n$/);
  const client = await connect(address);
  for (const log of ['orders.p0', 'orders.p1', 'default']) {
    await client.produce(log, [{ value: 'a' }, { value: 'b' }, { value: 'c' }]);
    await client.positions.put(log, 'audit', 1);
  }
  await client.close();
  const kafka = await connectTo(server);
  kafka.clientId = '<b>app</b>';
  assert.is(await commit(kafka, await joinGroup(kafka, 'billing', ['orders', 'default']), 'orders', 2), 0);

  const { groups } = await (await fetch(`http://${address}/v1/logs/orders/consumers`)).json();
  assert.equal(
    groups.map(({ group, state, lag, members }) => [
      group,
      state,
      lag,
      members.map(({ partitions }) => partitions),
    ]),
    [
      ['audit', 'Empty', 4, []],
      ['billing', 'Stable', 1, [[0]]],
    ],
  );
  assert.match(
    await describe('orders'),
    /\naudit +Empty +4 +0 +- +- +-\nbilling +Stable +1 +up to 3 +<b>app<\/b> +\S+ +0\n\nUNREAD counts/,
  );
  assert.match(await describe('default'), /PARTITIONS\nbilling +Stable +0 +up to 3 /);
  assert.is((await fetch(`http://${address}/v1/logs/missing/consumers`)).status, 404);
  assert.equal((await (await fetch(`http://${address}/status`)).json()).compactedLogs, []);
});

test('a stopped consumer of another interface has unread records in an added partition', async () => {
  const sidelog = async (...args: string[]): Promise<string> =>
    (await run([...args, '--to', address])).stdout;
  await sidelog('log', 'create', 'grown', '--partitions', '2');
  for (const log of ['grown.p0', 'grown.p1']) await sidelog('position', 'put', log, 'export', '0');
  await sidelog('log', 'alter', 'grown', '--partitions', '4');
  for (const value of ['a', 'b']) await sidelog('produce', 'grown.p2', value);
  const { consumerGroups } = JSON.parse(await sidelog('log', 'describe', 'grown'));
  assert.match(consumerTable(consumerGroups), /\nexport +Empty +0 +up to 2 /);
  assert.equal(consumerGroups[0].unreadPartitions, [{ partition: 2, startOffset: null, unread: 2 }]);
  assert.not.match(await sidelog('position', 'list', 'grown'), '"offset":null');
  assert.not.match(await (await fetch(`http://${address}/metrics`)).text(), /unread_records.*"export"/);
});

inBrowser("the overview shows unread partitions, and a topic's screen lists the groups", async () => {
  const browser = await Browser.start();
  try {
    await browser.open(`http://${address}/`);
    await browser.sees(
      '#readers',
      /billing ?orders\.p0 2 1 .*billing ?orders\.p1 none up to 3 .*export ?grown\.p2 none up to 2/,
    );
    await browser.click('orders');
    await browser.sees(
      '#consumers',
      /audit Empty 4 0 billing Stable <b>app<\/b> ?partitions 0 1 up to 3 ?no commit in partition 1$/,
    );
    assert.equal(browser.faults, []);
  } finally {
    await browser.close();
  }
});

test.run();
