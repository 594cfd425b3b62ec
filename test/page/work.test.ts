// Forwards and groups in /status, the metrics, `sidelog status`, completion and the dashboard.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { forwardViewOf } from '../../src/monitor/reports/forwards.ts';
import { TestCluster } from '../support/cluster.ts';
import { endAll, run, serve, skipUnless, until } from '../support/sidecar.ts';
import { hasTerminal, onTerminal } from '../support/terminal.ts';
import { Browser, hasBrowser } from './browser.ts';

const test = suite('page/work');
const inBrowser = skipUnless(hasBrowser, 'work in a browser: there is no chromium') ? test : test.skip;
const PATIENCE_MS = 60_000;

/** It takes "ok", rejects "bad" for good, and is too busy for anything else. */
const upstream = createServer(async (request, response) => {
  const body = Buffer.concat(await request.toArray()).toString();
  response.writeHead({ ok: 200, bad: 400 }[body] ?? 503).end();
});
let forward: string[] = [];

test.before(async () => {
  await once(upstream.listen(0, '127.0.0.1'), 'listening');
  forward = ['--forward', `out=http://127.0.0.1:${upstream.address().port}/in`];
});
test.after.each(endAll);
test.after(() => {
  upstream.closeAllConnections();
  upstream.close();
});

const get = (address, path) => fetch(`http://${address}${path}`, { headers: { connection: 'close' } });

/** The samples of forwards and groups, by name without prefix and labels. */
async function samples(address) {
  const text = await (await get(address, '/metrics')).text();
  const found = [...text.matchAll(/^sidelog_((?:forward|group)_\w+)\{.*\} (\S+)$/gm)];
  return Object.fromEntries(found.map(([, name, value]) => [name, Number(value)]));
}

/** The forward: 2 sent, 1 dead, 3 behind. The group: 1 done, 1 dead, 1 retrying, 1 running, 2 waiting. */
async function load(address) {
  const client = await connect(address);
  await until(() => client.logs.describe('out').catch(() => null), PATIENCE_MS);
  await client.groups.create('out', 'mail', { leaseMs: 600_000 });
  const records = ['ok', 'bad', 'ok', 'a', 'b', 'c'].map((value) => ({ value }));
  await client.produce('out', records);
  // Over HTTP, where a lease does not end with its connection.
  const url = `http://${address}/v1/logs/out/groups/mail/claim?limit=4`;
  const { records: claims } = await (await fetch(url, { method: 'POST' })).json();
  await client.settle('out', 'mail', [
    { token: claims[0].token },
    { token: claims[1].token, action: 'dead' },
    { token: claims[2].token, action: 'again', delayMs: 300_000 },
  ]);
  await client.close();
}

test('a backlog that is not known is null, not 0', () => {
  const blank = { behind: 0, oldestAgeMs: 0, end: 0 };
  for (const state of ['starting', 'unknown', 'held']) {
    assert.is(forwardViewOf({ ...blank, state }, false).behind, null);
  }
  assert.is(forwardViewOf({ ...blank, state: 'idle' }, false).behind, 0);
  assert.is(forwardViewOf({ ...blank, state: 'unconfigured', behind: 4 }, false).oldestAgeMs, null);
});

test('status and metrics have the figures, which never read 0 after a restart', async () => {
  const first = await serve({ args: forward });
  await load(first.address);
  const expected = {
    forward_behind_records: 3,
    forward_sent_records_total: 2,
    forward_dead_records_total: 1,
    forward_lost_records_total: 0,
    group_backlog_records: 4,
    group_in_work_records: 1,
    group_failed_records: 1,
    group_attempts_total: 4,
    group_done_records_total: 1,
    group_dead_records_total: 1,
  };
  const isExpected = (found) =>
    Object.entries(expected).every(([name, value]) => found[name] === value) &&
    found.forward_oldest_age_seconds > 0 &&
    found.group_oldest_age_seconds > 0;
  await until(async () => isExpected(await samples(first.address)), PATIENCE_MS);
  const statusOf = async ({ address }) => (await get(address, '/status')).json();
  await until(async () => /503/.test((await statusOf(first)).forwards[0].lastError), PATIENCE_MS);
  if (skipUnless(hasTerminal, 'the tables of sidelog status: there is no script')) {
    const { screen } = await onTerminal(['status', '--to', first.address]);
    assert.match(
      screen,
      /\nFORWARD +LOG +STATE +BEHIND +OLDEST +SENT +DEAD +LOST\nout +out +\w+ +3 .* 2 +1 +0\n/,
    );
    assert.match(screen, /\nmail +out +4 +1 .* 4 +1 +1 +0\n/);
  }
  const offered = async (...words) => {
    const env = { SIDELOG_TO: first.address };
    return (await run(['completion', '--complete', '--', ...words, ''], { env })).stdout;
  };
  assert.equal(await Promise.all([offered('work', 'out'), offered('forward', 'wait')]), ['mail\n', 'out\n']);
  await first.end('SIGKILL');

  // Nobody uses the log this time, and strangers may look.
  const again = await serve({ dataDir: first.dataDir, args: [...forward, '--http-open'] });
  const seen = [];
  await until(async () => isExpected(seen[seen.push(await samples(again.address)) - 1]), PATIENCE_MS);
  for (const name of Object.keys(seen.at(-1)).filter((name) => /behind|backlog|oldest/.test(name))) {
    assert.not.ok(
      seen.some((found) => found[name] === 0),
      name,
    );
  }
  await until(async () => (await statusOf(again)).forwards[0].state === 'retrying', PATIENCE_MS);
  const [{ target, lastError }] = (await statusOf(again)).forwards;
  assert.equal([target, lastError], ['', '']);
});

inBrowser(
  'the dashboard shows them on a node that does not lead, and not as 0 without a leader',
  async () => {
    const cluster = await TestCluster.start(3, { args: () => forward });
    await cluster.voters('out', 3);
    await load(cluster.nodes[0].address);
    const follower = await until(async () => {
      const statuses = await Promise.all(
        cluster.nodes.map(async (one) => (await get(one.address, '/status')).json()),
      );
      return cluster.nodes[statuses.findIndex((status) => status.forwardsElsewhere.includes('out'))];
    }, PATIENCE_MS);
    await follower.ask((client) => client.schedule('default', { value: 'later' }, { afterMs: 7_200_000 }));
    await follower.ask((client) =>
      client.cron.set('default', 'c', { value: 'x' }, { expression: '0 0 29 2 *' }),
    );
    const browser = await Browser.start();
    try {
      await browser.open(`http://${follower.address}/`);
      await browser.sees('#forwards', /out out → http:\S+ retrying 3 .* s 2 1 0 0$/);
      await browser.sees('#groups', /out group mail · log Helper logs 4 2 1 1 0 0 1 .* s 1 0$/);
      await browser.sees('#problems', /forward out: delivery failed .* 3 records unsent: .*503/);
      // Whichever node leads the schedule, one of these two does not.
      for (const { address } of [cluster.nodes.find((one) => one !== follower), follower]) {
        await browser.open(`http://${address}/`);
        await browser.sees('#schedules', /default 1 1 [\d: -]+ \(in 1 h 5\d min\)$/);
        await browser.sees('#overview', /^\s?Logs 3 \(and 1 helper log (?!.*schedule)/);
      }
      await browser.sees('#groups', /out group mail · log Helper logs 4 /);
      await browser.sees('#forwards', /retrying 3 /);
      for (const node of cluster.nodes) if (node !== follower) await node.end('SIGKILL');
      await browser.sees('#forwards', /unknown( –){6}$/);
      await browser.sees('#groups', /out group mail · log Helper logs( –){10}$/);
      assert.equal(browser.faults, []);
    } finally {
      await browser.close();
    }
  },
);

test.run();
