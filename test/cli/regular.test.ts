// The command line accepts what it displays, and its commands follow the same conventions.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { allCommands } from '../../src/cli/commands.ts';
import { formatAge } from '../../src/cli/output/output.ts';
import { CHANGE_FIELDS, CREATE_FIELDS } from '../../src/http/logs/log-settings.ts';
import { duration } from '../../src/page/format.ts';
import { formatSize, parseDuration, parseSize } from '../../src/text/units.ts';
import { endAll, run, type Server, serve, skipUnless, temporaryFolder } from '../support/sidecar.ts';
import { hasTerminal, onTerminal } from '../support/terminal.ts';

const test = suite('cli/regular');
let server: Server;

test.before(async () => {
  server = await serve();
});
test.after(endAll);

const sidelog = (line, ...words) =>
  run([...line.split(' '), ...words], { env: { SIDELOG_TO: server.address } });
const described = async (path) => (await fetch(`http://${server.address}/v1/logs/${path}`)).json();

async function json(line, ...words) {
  const { code, stdout, stderr } = await sidelog(line, ...words);
  assert.is(code, 0, stderr);
  return JSON.parse(stdout);
}

/** Runs a command on a terminal, and returns its two-column table as an object. */
async function displayed(line) {
  const { screen } = await onTerminal([...line.split(' '), '--to', server.address]);
  return Object.fromEntries(screen.split('\n').map((row) => row.trim().split(/ {2,}/)));
}

function assertHas(actual, expected) {
  assert.equal(actual, { ...actual, ...expected });
}

test('the first help screen has twelve commands, and names the way to all others', async () => {
  const listedBy = ({ stdout }) => stdout.match(/(?<=^ {2})[a-z][a-z-]*(?: [a-z-]+)?(?= {2})/gm);
  const first = await sidelog('--help');
  assert.is(listedBy(first).length, 12);
  assert.match(first.stdout, 'sidelog help --all');
  assert.equal(
    listedBy(await sidelog('help --all')),
    (await allCommands()).map(({ name }) => name),
  );
});

test('show and describe name the same command, also in completion', async () => {
  for (const noun of 'log position schedule cron group job forward cluster certs bucket'.split(' ')) {
    const [show, describe] = await Promise.all(
      ['show', 'describe'].map((verb) => sidelog(`${noun} ${verb} --help`)),
    );
    assert.equal([show.code, show.stdout], [0, describe.stdout], noun);
  }
  assert.is((await json('log show default')).log, 'default');
  assert.is((await sidelog('completion --complete -- log show def')).stdout, 'default\n');
});

test('log create and log alter accept every setting that HTTP accepts', async () => {
  const changes =
    '--retain-bytes 1GiB --retain-time 1h --compressions none --budget 64MiB --drop-read --idempotency-window 1m --key-index';
  const changed = {
    retainBytes: 2 ** 30,
    retainMs: 3_600_000,
    compressions: ['none'],
    budgetBytes: 2 ** 26,
    dropRead: true,
    idempotencyWindowMs: 60_000,
    keyIndex: true,
  };
  const first = {
    ...changed,
    contentType: 'text/plain',
    ttlSeconds: 7200,
    replication: 1,
    segmentBytes: 2 ** 21,
  };
  const second = { durability: 'interval', intervalMs: 50, expiresAtMs: Date.UTC(2200, 0) };
  const third = { compact: true };
  // test/serve/topics/commands.test.ts checks these options.
  const topic = { partitions: 2 };
  const alterable = { ...changed, ...third, ...topic, recreatePartition: 0, convert: true };
  assert.equal(Object.keys(alterable).sort(), Object.keys(CHANGE_FIELDS).sort());
  assert.equal(
    Object.keys({ ...first, ...second, ...third, ...topic }).sort(),
    Object.keys(CREATE_FIELDS).sort(),
  );
  await json(
    `log create first ${changes} --content-type text/plain --ttl 2h --replication 1 --segment-bytes 2MiB`,
  );
  assertHas(await described('first'), first);
  await json(
    'log create second --durability interval --sync-interval 50ms --content-type a/b --expires-at 2200-01-01',
  );
  assertHas(await described('second'), second);
  await json('log create third --compact --retain-time 1h');
  assertHas(await described('third'), third);
  await json('log create altered');
  await json(`log alter altered ${changes}`);
  assertHas(await described('altered'), changed);
});

test('contradictory settings create no log', async () => {
  for (const options of [
    '--ttl 1h',
    '--content-type a/b --ttl 0',
    '--content-type a/b --expires-at 2020-01-01',
    '--content-type a/b --ttl 1h --expires-at 2200-01-01',
    '--durability fsync --sync-interval 1s',
  ]) {
    assert.is((await sidelog(`log create refused ${options}`)).code, 2, options);
  }
  assert.is((await described('refused')).code, 'LOG_NOT_FOUND');
});

test('log alter --drop-read asks before it deletes records', async () => {
  await json('log create read');
  await json('produce read x');
  await json('position put read reader next');
  assert.match((await sidelog('log alter read --drop-read')).stderr, /deletes the 1 record.*--yes/);
  assert.is((await described('read')).dropRead, false);
});

test('log create accepts the values that log describe displays', async () => {
  if (!skipUnless(hasTerminal, 'needs script')) return;
  const shown = await displayed('log describe default');
  const labels = {
    durability: 'durability',
    replication: 'replication',
    compressions: 'compressions',
    budget: 'budget',
    'sync-interval': 'sync interval',
    'retain-bytes': 'retention by size',
    'retain-time': 'retention by age',
    'segment-bytes': 'segment size',
    'content-type': 'content type',
    ttl: 'expires when idle for',
    'expires-at': 'expires at',
    'idempotency-window': 'idempotency window',
  };
  await json(
    'log create copy',
    ...Object.entries(labels).map(([flag, label]) => `--${flag}=${shown[label]}`),
  );
  const copy = await displayed('log describe copy');
  for (const label of Object.values(labels)) assert.is(copy[label], shown[label]);
});

test('group and job commands accept the displayed order, rate, counts and states', async () => {
  if (!skipUnless(hasTerminal, 'needs script')) return;
  await json('group create default one --by-key --rate 1500/m');
  const { order, rate, running, retrying } = await displayed('group show default one');
  assert.equal([running, retrying], ['0', '0']);
  await json('group create default two --max-held 1,000 --order', order, '--rate', rate);
  assertHas(await described('default/groups/two'), {
    byKey: true,
    rateLimit: 1500,
    ratePerMs: 60_000,
    maxHeld: 1000,
  });
  for (const state of ['RUNNING', 'Retrying', 'not reached', 'All']) {
    assert.is((await sidelog('job list default one --state', state)).code, 0, state);
  }
});

test('cron set accepts the displayed schedules, and cron show finds one cron', async () => {
  await json('cron set default daily', '0 9 * * * (Europe/Berlin)');
  await json('cron set default often', 'every 10m');
  assertHas(await json('cron show default daily'), { expression: '0 9 * * *', zone: 'Europe/Berlin' });
  assertHas(await json('cron show default often'), { everyMs: 600_000 });
  assert.match((await sidelog('cron show default other')).stderr, 'CRON_NOT_FOUND');
});

test('forward show finds one forward', async () => {
  const args = ['a', 'b'].flatMap((name) => ['--forward', `${name}=sidelog://${server.address}/default`]);
  const { address } = await serve({ args });
  assert.is((await json(`forward show b --to ${address}`)).name, 'b');
  assert.is((await sidelog(`forward show c --to ${address}`)).code, 1);
});

test('displayed sizes and durations can be parsed', () => {
  for (const bytes of [0, 100, 1536, 2 ** 26, 2 ** 40]) assert.is(parseSize(formatSize(bytes)), bytes);
  for (const ms of [0, 45_000, 200_000, 3_720_000, 90_000_000]) {
    for (const format of [formatAge, duration]) assert.is(parseDuration(format(ms)), ms);
  }
});

test('the error for a missing token names SIDELOG_TOKEN, over both protocols', async () => {
  const cwd = temporaryFolder();
  await run(['token', 'create', 'app'], { cwd });
  const { address } = await serve({ cwd, args: ['--tokens', 'tokens.csv', '--no-local-identity'] });
  assert.match((await sidelog(`log list --to ${address}`)).stderr, 'set SIDELOG_TOKEN, or pass --token');
  assert.match((await sidelog(`status --to ${address}`)).stderr, 'set SIDELOG_TOKEN');
});

test('job list names the existing groups, and the commands for states that it cannot list', async () => {
  await json('log create advice');
  await json('group create advice tasks');
  assert.match((await sidelog('job list advice workers')).stderr, '(it has tasks)');
  assert.match((await sidelog('job list advice tasks --state Scheduled')).stderr, 'sidelog schedule list');
  assert.match((await sidelog('job list advice tasks --state done')).stderr, 'sidelog job show');
});

test.run();
