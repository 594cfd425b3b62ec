// What each library has to show, against real servers.
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { proxyTo } from '../support/proxy.ts';
import { TestCluster } from '../support/cluster.ts';
import * as real from '../support/sidecar.ts';
import { withSidecar } from '../client/groups/support.ts';
import { proxyWithoutFeatures } from './missing-features.ts';
import type { Language } from './support.ts';
import { eventually, Program } from './support.ts';

async function recordsOf(client, log) {
  const records = [];
  for (;;) {
    const page = await client.fetch(log, { from: { offset: records.length } });
    if (page.records.length === 0) return records;
    records.push(...page.records);
  }
}

async function valuesOf(client, log) {
  return (await recordsOf(client, log)).map(({ value }) => String(value));
}

/** The error of each dead letter, by the job's value. */
async function errorsOf(client, log) {
  const letters = await recordsOf(client, `${log}.g.dead`);
  const errorOf = ({ headers }) => String(headers.find(([name]) => name === 'dead-error')[1]);
  return Object.fromEntries(letters.map((letter) => [letter.value, errorOf(letter)]));
}

/** A server of its own with these jobs, which comes back at the same address. */
async function restartable(values, settings = {}) {
  const listen = `127.0.0.1:${await real.freePort()}`;
  const server = await real.serve({ listen });
  const client = await connect({ address: listen, backoff: { maxMs: 50 } });
  await client.groups.create('default', 'g', settings);
  for (const value of values) await client.produce('default', { value });
  return { server, client, restart: () => real.serve({ listen, dataDir: server.dataDir }) };
}

function addAppending(test) {
  test('a record keeps its key and headers, and an idempotency key stores it once', async (context) => {
    const { client, jobs, start, append } = context;
    const log = await jobs([]);
    const headers = [
      ['a', '1'],
      ['a', 'ä'],
    ];
    assert.is(await append(log, 'plain', { key: 'k', headers }), 'offset 0 new');
    assert.is(await append(log, 'once', { idempotency_key: 'x' }), 'offset 1 new');
    assert.is(await append(log, 'once', { idempotency_key: 'x' }), 'offset 1 duplicate');
    const other = start(['append', log, 'other', '{"idempotency_key":"x"}']);
    await other.endsWith(1);
    assert.match(other.stderr, 'failed with IDEMPOTENCY_KEY_REUSED');
    const [plain, ...rest] = await recordsOf(client, log);
    const stored = plain.headers.map(([name, value]) => [name, String(value)]);
    assert.equal([String(plain.key), stored, rest.length], ['k', headers, 1]);
  });

  test('a producer that fails halfway says how far it came, and invites no repeat', async (context) => {
    const { client, server, jobs, start } = context;
    const log = await jobs([]);
    await real.run(['log', 'buffer', log, '--budget', '1MiB', '--to', server.address]);
    const bulk = () => start(['bulk', log, 5]).endsWith(0);
    const halfway = await bulk();
    const stored = (await recordsOf(client, log)).length;
    assert.equal([halfway, stored > 0], [[`STORAGE_FULL final after ${stored}`], true]);
    assert.equal(await bulk(), ['STORAGE_FULL retriable after 0']);
  });

  test('a scheduled record enters at its time, once, unless it is canceled', async (context) => {
    const { client, jobs, start, append } = context;
    const log = await jobs([]);
    const cron = { at: 3600 + Math.floor(Date.now() / 1000), idempotency_key: 'run' };
    const [, id] = /^id (\d+) new$/.exec(await append(log, 'never', cron));
    assert.is(await append(log, 'never', cron), `id ${id} duplicate`);
    const sentAt = Date.now();
    assert.match(await append(log, 'soon', { after: 0.5, key: 'k' }), /^id \d+ new$/);
    const entered = await eventually(async () => (await recordsOf(client, log))[0]);
    assert.ok(Date.now() >= sentAt + 500, 'not early');
    assert.is(String(entered.key), 'k');
    assert.equal(await start(['cancel', log, id]).endsWith(0), ['canceled']);
    assert.equal(await start(['cancel', log, id]).endsWith(0), ['not pending']);
    assert.equal(await valuesOf(client, log), ['soon']);
  });

  test('a reader follows a log through a crash, and the next begins at its position', async ({ start }) => {
    const { server, client, restart } = await restartable(['a']);
    const first = start(['follow', 'default', 'reader'], server.address);
    await first.says('0 a');
    await server.end('SIGKILL');
    await restart();
    await client.produce('default', { value: 'b', headers: [['h', 'v']] });
    await first.says('1 b h=v');
    first.child.kill('SIGKILL');
    assert.equal(await first.endsWith(null), ['0 a', '1 b h=v']);
    await client.produce('default', { value: 'c' });
    const second = start(['follow', 'default', 'reader'], server.address);
    await second.says('2 c');
    assert.equal(second.lines, ['2 c']);
    second.child.kill('SIGKILL');
    await client.close();
  });

  test('SIDELOG_FROM stops it with a message that names SIDELOG_TO', async ({ start }) => {
    const nobody = `127.0.0.1:${await real.freePort()}`;
    const refused = start(['append', 'default', 'a'], nobody, { SIDELOG_FROM: nobody });
    await refused.endsWith(1);
    assert.match(refused.stderr, 'SIDELOG_FROM is no longer supported; rename it to SIDELOG_TO');
  });

  test('it proves itself by a token, through TLS, and trusts no other authority', async ({ start }) => {
    const [ours, theirs, folder] = [0, 1, 2].map(real.temporaryFolder);
    for (const dir of [ours, theirs]) await real.run(['certs', 'init', '--dir', dir]);
    const tokens = join(folder, 'tokens.csv');
    const [token] = /sl_[\w-]+/.exec((await real.run(['token', 'create', 'app'], { cwd: folder })).stdout);
    const server = await real.serve({ args: ['--tls-dir', ours, '--tokens', tokens, '--no-local-identity'] });
    const good = { SIDELOG_TLS_CA: join(ours, 'ca.pem'), SIDELOG_TOKEN: token };
    const append = (env) => start(['append', 'default', 'a'], server.address, { ...good, ...env });
    assert.equal(await append({}).endsWith(0), ['offset 0 new']);
    for (const [env, code] of [
      [{ SIDELOG_TOKEN: '' }, 'AUTH_REQUIRED'],
      [{ SIDELOG_TOKEN: 'sl_wrong' }, 'AUTH_FAILED'],
      [{ SIDELOG_TLS_CA: join(theirs, 'ca.pem') }, 'CONNECT_FAILED'],
    ]) {
      const refused = append(env);
      await refused.endsWith(1);
      assert.match(refused.stderr, `failed with ${code}`);
    }
    await server.end();
  });
}

function addSettling(test) {
  test('what a handler does decides about its job, and errors keep their causes', async (context) => {
    const { client, jobs, start } = context;
    const log = await jobs(['ok', 'fail', 'long', 'crash', 'dead', 'snooze', 'retry'], { maxAttempts: 2 });
    const worker = start(['work', log, 4]);
    const describe = () => client.groups.describe(log, 'g');
    await eventually(async () => (await describe()).backlog === 1);
    const names = (await describe()).workers.map(({ name }) => name);
    assert.equal(names, ['tested']);
    const begun = (await worker.stop()).filter((line) => line.startsWith('begin')).sort();
    const attempts = begun.map((line) => line.slice('begin '.length)).join();
    assert.is(attempts, '0 1,1 1,1 2,2 1,2 2,3 1,3 2,4 1,5 1,5 1,6 1');
    const errors = await errorsOf(client, log);
    assert.match(errors.fail, /^.*no mail.*the root$/m);
    assert.match(errors.long, /^.*no mailä+\??…\??ä+.*the root$/m);
    assert.match(errors.crash, 'crashed');
    assert.match(errors.dead, 'hopeless');
    const { done, open } = await describe();
    assert.equal([done, open[0].state, open[0].leftMs > 3_000_000], [2, 'delayed', true]);
  });

  test('a worker that stops finishes what it has begun, and costs no other job an attempt', async (context) => {
    const { client, jobs, start } = context;
    const log = await jobs(['hold'], { leaseMs: 2_000 });
    const worker = start(['work', log, 2]);
    const waitingClaims = async () => (await client.groups.describe(log, 'g')).waitingClaims;
    await eventually(async () => worker.lines.length > 0 && (await waitingClaims()) === 1);
    worker.child.kill('SIGTERM');
    await eventually(async () => (await waitingClaims()) === 0);
    await client.produce(log, { value: 'ok' });
    await sleep(2_500); // Longer than the lease, which it must go on extending.
    worker.goOn();
    assert.equal(await worker.endsWith(0), ['begin 0 1', 'end 0']);
    const { done, attempts, expiredLeases } = await client.groups.describe(log, 'g');
    assert.equal([done, attempts, expiredLeases], [1, 1, 0]);
  });

  test('a group that is not there ends the worker with its code', async ({ start }) => {
    const worker = start(['work', 'default', 1]);
    await worker.endsWith(1);
    assert.match(worker.stderr, /^failed with GROUP_NOT_FOUND: .*has no group g/);
  });

  test('a job that kills its workers uses up no attempts of others after its second', async (context) => {
    const { client, jobs, start } = context;
    const log = await jobs(['exit', 'ok', 'ok', 'ok'], { maxAttempts: 3, leaseMs: 1_000 });
    for (let crashes = 0; crashes < 3; crashes++) await start(['work', log, 4, 'until-empty']).endsWith(9);
    await start(['work', log, 4, 'until-empty']).endsWith(0);
    assert.equal(Object.keys(await errorsOf(client, log)), ['exit']);
    assert.is((await client.groups.describe(log, 'g')).done, 3);
  });

  test('a server with only groups works: a snooze is a delay, and the rest is refused', async (context) => {
    const server = await real.serve();
    const { address } = await proxyWithoutFeatures(server.address, 'jobs');
    const start = (...args) => context.start(args, address);
    await real.run(['group', 'create', 'default', 'g', '--to', server.address]);
    await start('append', 'default', 'snooze').endsWith(0);
    const lines = await start('work', 'default', 1, 'until-empty').endsWith(0);
    assert.equal(lines, ['begin 0 1', 'begin 0 2', 'end 0']);
    for (const options of ['{"after":1}', '{"idempotency_key":"x"}']) {
      const refused = start('append', 'default', 'a', options);
      await refused.endsWith(1);
      assert.match(refused.stderr, 'failed with UNSUPPORTED_FEATURE');
    }
    await server.end();
  });
}

/** These wait for seconds of real time, so they run side by side. */
const LEASE_RULES = {
  async 'while the server refuses connections, a job goes on beyond 5 s'({ start }) {
    const { server, client, restart } = await restartable(['hold'], { leaseMs: 120_000 });
    const worker = start(['work', 'default', 1, 'until-empty'], server.address);
    await worker.says('begin 0 1');
    await server.end('SIGKILL');
    await sleep(7_000);
    worker.goOn();
    await worker.says('end 0');
    await restart();
    assert.equal(await worker.endsWith(0), ['begin 0 1', 'end 0']);
    await client.close();
  },

  async 'behind a proxy that drops connections, a job is given up long before its lease ends'(context) {
    const log = await context.jobs(['hold'], { leaseMs: 600_000 });
    const proxy = await proxyTo(context.server.port);
    const worker = context.start(['work', log, 1], proxy.address);
    await worker.says('begin 0 1');
    proxy.drop();
    await worker.says('lost 0');
    worker.child.kill('SIGKILL');
  },

  async 'a job outlasts a broken connection'({ server, client, jobs, start }) {
    const log = await jobs(['hold']);
    const proxy = await proxyTo(server.port);
    const worker = start(['work', log, 1, 'until-empty'], proxy.address);
    await worker.says('begin 0 1');
    proxy.cut();
    await sleep(7_000);
    worker.goOn();
    assert.equal(await worker.endsWith(0), ['begin 0 1', 'end 0']);
    assert.is((await client.groups.describe(log, 'g')).expiredLeases, 0);
  },

  async 'a worker that was frozen begins no job that another has done meanwhile'({ client, jobs, start }) {
    const log = await jobs([], { leaseMs: 1_000 });
    const describe = () => client.groups.describe(log, 'g');
    const worker = start(['work', log, 1]);
    await eventually(async () => (await describe()).waitingClaims === 1);
    worker.child.kill('SIGSTOP');
    await client.produce(log, { value: 'ok' });
    await eventually(async () => (await describe()).expiredLeases === 1);
    await client.work(log, 'g', () => undefined, { untilEmpty: true });
    await client.produce(log, { value: 'ok' });
    worker.child.kill('SIGCONT');
    await worker.says('end 1');
    assert.not((await worker.stop()).includes('end 0'));
  },

  async 'a handler is told when its job is canceled'({ client, jobs, start }) {
    const log = await jobs(['hold'], { leaseMs: 600_000 });
    const worker = start(['work', log, 1]);
    await worker.says('begin 0 1');
    await client.groups.cancelJob(log, 'g', 0);
    await worker.says('lost 0');
    await worker.stop();
  },

  async "at the group's timeout a handler is told, and one that hangs loses its place"(context) {
    const log = await context.jobs(['hold', 'hang', 'ok'], { timeoutMs: 2_000, maxAttempts: 1 });
    const lines = await context.start(['work', log, 1, 'until-empty']).endsWith(0);
    assert.equal(lines, ['begin 0 1', 'lost 0', 'begin 1 1', 'begin 2 1', 'end 2']);
    const errors = await errorsOf(context.client, log);
    // The server and the worker both end the attempt, each in its own words.
    for (const value of ['hold', 'hang']) assert.match(errors[value], /timeout|timed out/);
  },
};

async function survivesKills({ start }) {
  const cluster = await TestCluster.start(3);
  const addresses = cluster.nodes.map(({ address }) => address);
  const client = await connect(addresses.join());
  await client.logs.create('jobs');
  await cluster.voters('jobs', 3);
  await client.groups.create('jobs', 'g', { delayMs: 1 });
  const leaderFirst = [...new Set([(await cluster.leaderOf('jobs')).address, ...addresses])].join();
  const [app, ...workers] = ['flood', 'work', 'work'].map((role) => start([role, 'jobs', 8], leaderFirst));
  const goesOn = (since = app.lines.length) => eventually(() => app.lines.length > since + 100);
  const endLeader = async (signal) => {
    await goesOn();
    const leader = await cluster.leaderOf('jobs');
    await leader.end(signal);
    await goesOn();
    return leader;
  };
  const killed = await endLeader('SIGKILL');
  app.child.kill('SIGSTOP'); // Else it takes the processor from the node that starts.
  await killed.start();
  app.child.kill('SIGCONT');
  await endLeader('SIGTERM');
  workers[0].child.kill('SIGKILL');
  app.goOn();
  const acked = await app.endsWith(0);
  await eventually(async () => (await client.groups.describe('jobs', 'g')).backlog === 0);
  const worked = new Set([...(await workers[0].endsWith(null)), ...(await workers[1].stop())]);
  const stored = (await valuesOf(client, 'jobs')).map((value, offset) => `${offset} ${value}`);
  assert.equal(stored.toSorted(), acked.toSorted(), 'each is stored once, where its receipt says');
  const undone = stored.filter((_, offset) => !worked.has(`end ${offset}`));
  assert.equal(undone, []);
  await client.close();
}

export function addScenarios(test: Test, { toolchain, build }: Language): void {
  if (real.skipUnless(real.hasProgram(toolchain), `it needs ${toolchain}`)) {
    withSidecar(test);
    test.before(async (context) => {
      const program = await build();
      context.start = (args, to = context.server.address, env = {}) =>
        new Program(program, args, { SIDELOG_TO: to, ...env });
      context.append = async (log, value, options) =>
        (await context.start(['append', log, value, JSON.stringify(options)]).endsWith(0)).join();
    });
    addAppending(test);
    addSettling(test);
    test('it keeps the rules of leases', async (context) => {
      const broken = Object.entries(LEASE_RULES).map(([rule, check]) =>
        check(context).then(
          () => [],
          (error) => [`${rule}: ${error.message} ${error.details ?? ''}`],
        ),
      );
      assert.equal((await Promise.all(broken)).flat(), []);
    });
    test('many threads append once each, and all jobs are done, while leaders are killed', survivesKills);
  } else test.skip('needs what is not here');
}
