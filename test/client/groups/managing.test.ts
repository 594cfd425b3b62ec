// Changing a group and handling its jobs one by one, through the client, over HTTP and on the command line.
import { hostname } from 'node:os';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { changesOf } from '../../../src/cli/groups/settings.ts';
import { JobError } from '../../../src/client/client.ts';
import { withTimeout } from '../../../src/client/groups/timeout.ts';
import { send } from '../../http/support.ts';
import { run } from '../../support/in-process.ts';
import { skipUnless, until } from '../../support/sidecar.ts';
import { hasTerminal, onTerminal } from '../../support/terminal.ts';
import { aborted, failureOf, numbered, withSidecar } from './support.ts';

const test = suite('client/groups/managing');
withSidecar(test);

/** A log whose jobs 0 to 2 are dead, 3 is delayed, 4 is held by "w1", and 5 is not reached. */
async function mixedJobs({ client, jobs }) {
  const log = await jobs(numbered(6));
  const tokens = (await client.claim(log, 'g', { limit: 5, name: 'w1' })).map(({ token }) => token);
  await client.settle(log, 'g', [
    ...tokens.slice(0, 3).map((token, i) => ({ token, action: 'dead', error: `why ${i}\nand more` })),
    { token: tokens[3], action: 'snooze', delayMs: 3_600_000 },
  ]);
  await until(async () => (await client.groups.describe(log, 'g')).deadWaiting === 3);
  return log;
}

const offsetsOf = (claims) => claims.map(({ record }) => record.offset);

test('the client alters a group, and an app may still create it as it first did', async ({
  client,
  jobs,
}) => {
  const log = await jobs(numbered(2));
  const first = { maxHeld: 1, delayMs: 0, labels: { team: 'mail', old: 'x' } };
  assert.equal(await client.groups.create(log, 'h', first), { created: true, backlog: 2 });
  await client.groups.alter(log, 'h', { maxHeld: 0, maxAttempts: 3, labels: { old: null } });
  assert.equal(await client.groups.create(log, 'h', first), { created: false });
  const { maxHeld, maxAttempts, delayMs, labels } = await client.groups.describe(log, 'h');
  assert.equal([maxHeld, maxAttempts, delayMs, labels], [0, 3, 0, { team: 'mail' }]);
  await client.groups.pause(log, 'h');
  assert.equal(await client.claim(log, 'h'), []);
  await client.groups.resume(log, 'h');
  const [{ token }] = await client.claim(log, 'h');
  assert.is(await client.extend(log, 'h', token, { leaseMs: 3_600_000 }), 'ok');
  assert.ok((await client.groups.describeJob(log, 'h', 0)).leftMs > 3_000_000);
  assert.equal(await client.groups.purge(log, 'h'), { canceled: 2 });
});

test('the client pages through dead jobs, and handles single ones', async (context) => {
  const { client } = context;
  const { groups } = client;
  const log = await mixedJobs(context);
  const page = await groups.listJobs(log, 'g', { state: 'dead', limit: 2 });
  const rest = await groups.listJobs(log, 'g', { state: 'dead', from: page.next });
  assert.equal([page.jobs.length, rest.jobs[0].error, rest.next], [2, 'why 2\nand more', null]);
  await groups.retryJob(log, 'g', page.jobs[1]);
  await groups.discardJob(log, 'g', 0);
  await groups.runJob(log, 'g', 3);
  await groups.cancelJob(log, 'g', 5);
  assert.is((await failureOf(groups.retryJob(log, 'g', 0))).code, 'WRONG_STATE');
  const offsets = [];
  await until(async () => offsets.push(...offsetsOf(await client.claim(log, 'g', { limit: 9 }))) >= 2);
  assert.equal(offsets.sort(), [1, 3]);
  assert.equal(await groups.discardDead(log, 'g'), { discarded: 1, left: 0 });
});

test('wrong arguments are refused before they are sent', async ({ client: { groups } }) => {
  const wrong = [
    [groups.alter('a', 'g', { byKey: true }), /no "byKey"/],
    [groups.alter('a', 'g', { timeoutMs: 5 }), /timeoutMs/],
    [groups.alter('a', 'g', { labels: new Map() }), /labels/],
    [groups.alter('a', 'g', { labels: { a: 1 } }), /labels\.a/],
    [groups.alter('a', 'g', { labels: { a: 'x'.repeat(70_000) } }), /at most 4096/],
    [groups.listJobs('a', 'g'), /state/],
    [groups.cancelJob('a', 'g', '3'), /offset/],
    [groups.describeJob('a', 'g', null), /offset/],
  ];
  const errors = await Promise.all(wrong.map(([call]) => failureOf(call)));
  for (const [i, { message }] of errors.entries()) assert.match(message, wrong[i][1]);
});

test('a handler snoozes without using an attempt, under the name of its worker', async ({ client, jobs }) => {
  const log = await jobs(['a'], { maxAttempts: 1 });
  const seen = [];
  const handler = async (_, { attempt }) => {
    const { worker } = await client.groups.describeJob(log, 'g', 0);
    if (seen.push([attempt, worker]) < 3) throw new JobError('later', { action: 'snooze', delayMs: 1 });
  };
  const errors = [];
  await client.work(log, 'g', handler, { untilEmpty: true, onError: (error) => errors.push(error) });
  assert.equal(seen, Array(3).fill([1, `${hostname().slice(0, 60)}:${process.pid}`]));
  assert.equal(errors, []);
});

test("the group's timeout aborts a handler, and is its error", async ({ client, jobs }) => {
  const log = await jobs(['a'], { maxAttempts: 1, timeoutMs: 1_000 });
  const errors = [];
  const handler = (_, { signal }) => aborted(signal).then(() => Promise.reject(new Error('aborted')));
  const onError = ({ code, message }) => errors.push([code, message]);
  await client.work(log, 'g', handler, { untilEmpty: true, onError });
  assert.equal(errors, [['TIMED_OUT', "the attempt did not finish in the group's timeout of 1000 ms"]]);
  // The server stores its own message if the lease ends before the worker's report arrives.
  const { error } = await client.groups.describeJob(log, 'g', 0);
  assert.match(error, /group's timeout of 1000 ms|^the attempt timed out$/);
});

test('a handler that blocks the process beyond the timeout gets the same error', async ({ client, jobs }) => {
  const log = await jobs(['a'], { maxAttempts: 1, timeoutMs: 1_000 });
  const codes = [];
  const handler = async (_, { signal }) => {
    await null;
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_100);
    await aborted(signal);
    throw new Error('aborted');
  };
  await client.work(log, 'g', handler, { untilEmpty: true, onError: ({ code }) => codes.push(code) });
  assert.equal(codes, ['TIMED_OUT']);
});

test('a job that is canceled in work is aborted, and told why', async ({ client, jobs }) => {
  const log = await jobs(['a'], { leaseMs: 3_000 });
  const messages = [];
  const handler = async (_, { signal }) => {
    await client.groups.cancelJob(log, 'g', 0);
    await aborted(signal);
    signal.throwIfAborted();
  };
  await client.work(log, 'g', handler, {
    untilEmpty: true,
    onError: ({ message }) => messages.push(message),
  });
  assert.match(messages.join(), /^the job was canceled/);
  const { done, canceled } = await client.groups.describe(log, 'g');
  assert.equal([done, canceled], [0, 1]);
});

test('a handler that ignores its timeout is given up after the grace', async () => {
  const late = new Error('late');
  const timeout = { afterMs: 1, graceMs: 1, expire: () => late };
  assert.is(await failureOf(withTimeout(new Promise(() => undefined), timeout)), late);
});

test('HTTP does all of it too', async (context) => {
  const log = await mixedJobs(context);
  const url = `http://${context.server.address}/v1/logs/${log}/groups/g`;
  const altered = (await send(url, 'PATCH', { maxAttempts: 20, labels: { a: 'b' } })).json;
  assert.equal([altered.maxAttempts, altered.labels, altered.workers[0].name], [20, { a: 'b' }, 'w1']);
  const { jobs, next } = (await send(`${url}/jobs?state=dead`)).json;
  assert.equal([jobs.map(({ offset }) => offset), next], [[0, 1, 2], null]);
  const paths = [`1/retry?letterOffset=${jobs[1].letterOffset}`, '0/discard', '0/retry', '3/run', '5/cancel'];
  const statuses = [];
  for (const path of paths) statuses.push((await send(`${url}/jobs/${path}`, 'POST')).status);
  assert.equal(statuses, [204, 204, 409, 204, 204]);
  const [{ token, offset }] = (await send(`${url}/claim?worker=w2&wait=10s`, 'POST')).json.records;
  await send(`${url}/extend?lease=1h&worker=w2`, 'POST', { token });
  const held = (await send(`${url}/jobs/${offset}`)).json;
  assert.equal([held.state, held.worker, held.leftMs > 3_000_000], ['held', 'w2', true]);
  await send(`${url}/settle`, 'POST', { token, action: 'snooze', delayMs: 60_000 });
  assert.is((await send(`${url}/jobs/${offset}`)).json.state, 'delayed');
  assert.equal((await send(`${url}/discard-dead`, 'POST')).json, { discarded: 1, left: 0 });
  assert.equal((await send(`${url}/purge`, 'POST')).json, { canceled: 3 });
});

test('HTTP says what it expects', async ({ server, jobs }) => {
  const url = `http://${server.address}/v1/logs/${await jobs([])}/groups/g`;
  const wrong = [
    ['PATCH', '', { byKey: true }, /no field "byKey"/],
    ['PATCH', '', { labels: { a: 1 } }, /strings or null/],
    ['PATCH', '', { labels: { a: 'x'.repeat(5_000) } }, /4096 bytes/],
    ['GET', '/jobs', undefined, /state is missing/],
    ['GET', '/jobs/1e3', undefined, /named by its offset/],
    ['GET', `/jobs/${'9'.repeat(30)}`, undefined, /named by its offset/],
    ['POST', '/purge', { limit: 1 }, /no body/],
    ['POST', '/claim?worker=%1B', undefined, /printable ASCII/],
  ];
  for (const [method, path, body, pattern] of wrong) {
    const { status, json } = await send(url + path, method, body);
    assert.is(status, 400, path);
    assert.match(json.message, pattern);
  }
});

test('options of the command line become settings', () => {
  const given = (values) => JSON.parse(JSON.stringify(changesOf(values)));
  assert.equal(given({ rate: '500/15m', isolation: 'off' }), {
    rateLimit: 500,
    ratePerMs: 900_000,
    isolation: false,
  });
  assert.equal(given({ rate: 'none', timeout: 'none', 'max-held': '0' }), {
    timeoutMs: 0,
    maxHeld: 0,
    rateLimit: 0,
  });
  assert.equal(given({ label: ['a=b=c-', 'old-'] }), { labels: { a: 'b=c-', old: null } });
  for (const rate of ['10', '0/s', '1/0s', '1/2d', '1/s/s'])
    assert.throws(() => changesOf({ rate }), /10\/s/);
  assert.throws(() => changesOf({ label: ['a'] }), /KEY=VALUE/);
});

test('the command line handles jobs, and asks before it gives many up', async (context) => {
  const log = await mixedJobs(context);
  const sidelog = (noun, verb, ...rest) =>
    run([noun, verb, log, 'g', ...rest, '--to', context.server.address]);
  const [listed, ...refused] = await Promise.all([
    sidelog('job', 'list', '--limit', '2'),
    sidelog('group', 'purge'),
    sidelog('group', 'discard-dead'),
  ]);
  const rows = listed.stdout.trim().split('\n').map(JSON.parse);
  assert.is(rows.map(({ offset, state }) => `${offset} ${state}`).join(), '4 held,3 delayed,0 dead,1 dead');
  assert.match(listed.stderr, 'more than 2 jobs are dead');
  for (const { stderr } of refused) assert.match(stderr, /3 (records|dead letters).*add --yes/);
  const retried = await sidelog('job', 'retry', '4', '99', '1');
  assert.equal([retried.code, JSON.parse(retried.stdout).offset], [1, 1]);
  assert.match(retried.stderr, /WRONG_STATE.*4.*\n.*OFFSET_OUT_OF_RANGE.*99/);
  assert.match(
    (await sidelog('group', 'delete', '--yes')).stderr,
    /2 dead letters.*\n.*: a new group would miss 1 unfinished job /,
  );
});

test('a terminal shows workers, the dead letters that wait, and the whole error of a job', async (context) => {
  if (!skipUnless(hasTerminal, 'it needs script')) return;
  const log = await mixedJobs(context);
  await context.client.groups.discardJob(log, 'g', 0);
  await context.client.groups.pause(log, 'g');
  const lines = [`group list ${log}`, `group show ${log} g`, `job show ${log} g 1`];
  const [list, group, job] = await Promise.all(
    lines.map((line) => onTerminal([...line.split(' '), '--to', context.server.address])),
  );
  assert.match(list.screen, /DEAD +LOST +WORKERS +STATE\n.* 2 +0 +1 +paused/);
  assert.match(group.screen, /2 waiting in log .*1 discarded.*\nw1 +\S+ +1 /s);
  assert.match(job.screen, /state +dead\n.*sidelog job retry .*last error:\n {2}why 1\n {2}and more\n/s);
});

test("sidelog work snoozes by an exit code, and obeys the group's timeout", async ({
  client,
  server,
  jobs,
}) => {
  const log = await jobs(['a'], { maxAttempts: 1, timeoutMs: 2_000 });
  const options = ['--snooze-on-exit', '75', '--snooze', '1ms', '--until-empty', '--to', server.address];
  const script = '[ $SIDELOG_JOB_FENCE = 1 ] && exit 75; sleep 60';
  const { stderr } = await run(['work', log, 'g', ...options, '--', 'sh', '-c', script]);
  assert.match(
    stderr,
    /^sidelog: offset 0, attempt 1 of 1: .*timeout of 2000 ms; it becomes a dead letter\n$/,
  );
  assert.is((await client.groups.describe(log, 'g')).snoozed, 1);
});

test.run();
