// `consume`, `group` and `work` on all partitions of a topic.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { withClient } from '../../support/clients.ts';
import { serve } from '../../support/in-process.ts';
import { proxyTo } from '../../support/proxy.ts';
import { endAll, run, type Server, spawnSidelog, until } from '../../support/sidecar.ts';
import { TopicUser } from './support.ts';

const test = suite('serve/topics/whole');
let server: Server;
let user: TopicUser;

test.before(async () => {
  server = await serve({ args: ['--max-logs', '100'] });
  user = new TopicUser(server);
});
test.after(endAll);

const sorted = async (command: string): Promise<string[]> => (await user.lines(command)).sort();
/** Appends each character as a record. */
const append = (log: string, text: string): Promise<unknown> =>
  withClient(server.address, (client) =>
    client.produce(
      log,
      Array.from(text, (value) => ({ value })),
    ),
  );
const notes = async (): Promise<string> => String((await user.json('status'))[0]!['notes']);

test('consume prints all partitions, and --count with --position neither skips nor repeats a record', async () => {
  await user.grow('read', 3);
  await append('read.p1', '34');
  assert.equal(await sorted('consume read --last 1 --template {partition}:{value}'), ['0:0', '1:4', '2:2']);
  assert.equal(
    (await user.json('consume read --json')).map(({ partition }) => partition).sort(),
    [0, 1, 1, 1, 2],
  );
  const first = await user.lines('consume read --position a --count 2 --follow');
  assert.is(first.length, 2);
  assert.is([...first, ...(await user.lines('consume read --position a'))].sort().join(''), '01234');
});

test('--exec stops at the first failure, and advances no position', async () => {
  const exec = (...args: string[]) =>
    run(['consume', 'read', '--to', server.address, '--position', 'b', '--exec', ...args]);
  const failed = await exec('echo ran; false', '--follow');
  assert.equal([failed.code, failed.stdout], [1, 'ran\n']);
  assert.is((await exec('cat')).stdout.split('\n').sort().join(''), '01234');
});

test('consume downloads a batch once, wherever it starts', async () => {
  await user.lines(`produce default ${'x'.repeat(50_000)}`);
  await user.lines('position put default start 0');
  const proxy = await proxyTo(server.address);
  for (const from of ['earliest', '0', 'position:start', 'time:2020-01-01T00:00:00Z']) {
    let size = 0;
    proxy.onResponse = (chunk, { client }) => {
      size += chunk.length;
      client.write(chunk);
    };
    assert.is((await user.lines(`consume default --from ${from} --to ${proxy.address}`)).length, 1);
    assert.ok(size < 60_000, `${from}: ${size} bytes`);
  }
});

test('a follower and a worker read an added partition from its start', async () => {
  await user.fill('live', 2);
  await user.lines('group create live mail --from next --by-key --attempts 7 --dead-log live-dead');
  let printed = '';
  const follower = spawnSidelog(['consume', 'live', '--last', '1', '-f', '--to', server.address]);
  follower.stdout.on('data', (chunk) => (printed += chunk));
  await withClient(server.address, async (client) => {
    const done: string[] = [];
    void client.work('live', 'mail', ({ value }) => void done.push(String(value)));
    await until(() => printed.length === 4);
    await user.lines('log alter live --partitions 3');
    await append('live.p2', 'ab');
    await until(() => printed.endsWith('a\nb\n') && done.length >= 2);
    assert.equal(done, ['a', 'b']);
    const { byKey, maxAttempts, deadLog } = await client.groups.describe('live.p2', 'mail');
    assert.equal([byKey, maxAttempts, deadLog], [true, 7, 'live-dead']);
  });
});

test('an added partition of a drop-read topic gets a group that has no workers', async () => {
  await user.lines('log create queue --partitions 2 --drop-read');
  await user.lines('group create queue stopped --paused --fair --label team=a');
  await user.lines('log alter queue --partitions 3');
  await append('queue.p2', 'a');
  const { backlog, paused, fair, labels, deadLog } = (await user.json('group show queue stopped'))[2]!;
  assert.equal(
    [backlog, paused, fair, labels, deadLog],
    [1, true, true, { team: 'a', 'sidelog.copied': 'true' }, 'queue.p2.stopped.dead'],
  );
  assert.equal(await user.json('position list queue.p2'), []);
  assert.match(await user.refusal('log alter queue --partitions 63'), 'needs 120 more logs');
});

test('a script can still give the group of each partition its own settings', async () => {
  const createGroup = (index: number) =>
    user.lines(`group create own.p${index} mail --dead-log own-dead${index}`);
  await user.lines('log create own --partitions 2');
  for (const index of [0, 1]) await createGroup(index);
  await user.lines('log alter own --partitions 3');
  await createGroup(2);
  assert.is((await user.json('group show own.p2 mail'))[0]!['deadLog'], 'own-dead2');
});

test('a reader of a topic also gets a position in its empty partitions', async () => {
  await user.lines('consume queue --position a --accept-loss');
  assert.is((await user.json('position list queue.p1')).length, 1);
});

test('a job of a plain log keeps running while its worker discovers a topic', async () => {
  await user.fill('later', 2);
  for (const log of ['default', 'later']) await user.lines(`group create ${log} both`);
  let started = 0;
  const handler = async (): Promise<void> => {
    started++;
    await until(() => started >= 3);
  };
  const options = { parallel: 3, untilEmpty: true, shutdownTimeoutMs: 0 };
  await withClient(server.address, (client) => client.work(['default', 'later'], 'both', handler, options));
  assert.is(started, 3);
});

test('status reports a group that lacks a partition until it is created again', async () => {
  await user.fill('jobs', 2);
  assert.match(await user.refusal('group show jobs mail'), 'sidelog group create jobs mail');
  await user.lines('group create jobs.p0 mail --from next');
  await user.lines('log alter jobs --partitions 3');
  await user.lines('group create jobs.p1 mail --from next');
  await user.lines('produce jobs.p2 new');
  assert.match(await notes(), 'the group mail covers only some partitions of jobs, and lacks jobs.p2');
  const worker = await run(['work', 'jobs', 'mail', '--to', server.address, '--', 'true']);
  assert.match(worker.stderr, 'sidelog group create jobs mail');
  await user.lines('group pause jobs mail');
  await user.lines('group create jobs mail');
  assert.not.match(await notes(), 'covers only');
  // The refusal for the last partition's backlog comes before any deletion.
  assert.match(await user.refusal('group delete jobs mail'), '1 record left');
  const groups = await user.json('group list jobs');
  assert.equal(
    groups.map(({ backlog, paused }) => `${backlog} ${paused}`),
    ['0 true', '0 true', '1 false'],
  );
  await user.lines('group delete jobs mail --yes');
  assert.equal(await user.json('group list jobs'), []);
});

test('partitions take turns, and a log of lower priority waits for all of them', async () => {
  await user.fill('busy', 3);
  await append('busy.p0', '0000');
  for (const log of ['busy', 'default']) await user.lines(`group create ${log} turns`);
  const command = ['sh', '-c', 'sleep 0.06; echo $SIDELOG_JOB_LOG'];
  const options = ['--then-log', 'default', '--until-empty', '--to', server.address];
  const logs = (await run(['work', 'busy', 'turns', ...options, '--', ...command])).stdout.trim().split('\n');
  assert.equal([logs.length, ...logs.slice(-2)], [8, 'busy.p0', 'default']);
});

test('the first creation replaces a copied group, and keeps its backlog', async () => {
  await user.lines('log create script --partitions 2 --drop-read');
  for (const index of [0, 1]) await user.lines(`group create script.p${index} mail`);
  await user.lines('log alter script --partitions 3');
  await append('script.p2', 'ab');
  await user.lines('position put script.p2 reader 2');
  const [result] = await user.json('group create script.p2 mail --by-key --dead-log dlq --from next');
  const { byKey, deadLog, backlog, labels } = (await user.json('group show script.p2 mail'))[0]!;
  assert.equal([result!['created'], byKey, deadLog, backlog, labels], [true, true, 'dlq', 2, {}]);
  assert.match(await user.refusal('group create script.p2 mail'), 'GROUP_EXISTS');
});

test('a copy is kept if it is in use or was altered, or if the creation for its topic is repeated', async () => {
  await user.lines('log create kept --partitions 2');
  await user.lines('group create kept mail');
  await user.lines('group alter kept mail --attempts 7');
  for (const count of [3, 6]) await user.lines(`log alter kept --partitions ${count}`);
  await user.lines('group pause kept.p2 mail');
  await append('kept.p3', 'a');
  await withClient(server.address, async (client) => {
    await client.work('kept.p3', 'mail', () => {}, { untilEmpty: true });
    void client.work('kept.p4', 'mail', () => {});
    await until(async () => (await client.groups.describe('kept.p4', 'mail')).workers.length > 0);
    for (const index of [2, 3, 4])
      assert.match(await user.refusal(`group create kept.p${index} mail --attempts 9`), 'GROUP_EXISTS');
  });
  await user.lines('group create kept mail');
  assert.is((await user.json('group show kept.p5 mail'))[0]!['maxAttempts'], 7);
});

test('a copy is paused only if the group is paused on all partitions', async () => {
  await user.lines('log create pause --partitions 2');
  await user.lines('group create pause mail');
  for (const index of [0, 1]) {
    await user.lines(`group pause pause.p${index} mail`);
    await user.lines(`log alter pause --partitions ${3 + index}`);
    await user.lines('group pause pause.p2 mail');
  }
  assert.is((await user.json('group show pause.p3 mail'))[0]!['paused'], true);
  await user.lines('group resume pause.p1 mail');
  await user.lines('log alter pause --partitions 5');
  assert.is((await user.json('group show pause.p4 mail'))[0]!['paused'], false);
});

test('a used copy accepts a creation with the original settings of its group, and no others', async () => {
  const original = '--attempts 3 --fair --timeout 1m';
  await user.lines('log create deploy --partitions 2');
  await user.lines(`group create deploy mail ${original}`);
  await user.lines('group alter deploy mail --attempts 8 --timeout 2m --dead-log deploy-dead');
  for (const count of [3, 4]) {
    const added = `deploy.p${count - 1}`;
    await user.lines(`log alter deploy --partitions ${count}`);
    await append(added, 'a');
    await withClient(server.address, (client) => client.work(added, 'mail', () => {}, { untilEmpty: true }));
    assert.is((await user.json(`group create ${added} mail ${original}`))[0]!['created'], false);
    assert.match(await user.refusal(`group create ${added} mail --attempts 4`), 'GROUP_EXISTS');
    assert.is((await user.json(`group show ${added} mail`))[0]!['maxAttempts'], 8);
  }
});

test('a group with the maximum size of labels is copied', async () => {
  await user.lines('log create full --partitions 2');
  await user.lines(`group create full mail --label a=${'x'.repeat(4095)}`);
  await user.lines('log alter full --partitions 3');
  assert.equal((await user.json('group show full.p2 mail'))[0]!['labels'], { a: 'x'.repeat(4095) });
});

test.run();
