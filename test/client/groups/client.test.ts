// client.work, and the calls beneath it, against a real server.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect, JobError } from '../../../src/client/client.ts';
import { splitDeadHeaders } from '../../../src/wire/dead-letter.ts';
import { Op } from '../../../src/wire/ops.ts';
import { proxyTo } from '../../support/proxy.ts';
import { withClient } from '../support.ts';
import { serve } from '../../support/in-process.ts';
import { freePort, until } from '../../support/sidecar.ts';
import { aborted, failureOf, gate, numbered, withSidecar } from './support.ts';

const test = suite('client/groups/client');
withSidecar(test, ['--max-batch', '64KiB', '--max-frame', '72KiB']);

const QUIET = { onError: () => undefined };
const TO_THE_END = { ...QUIET, untilEmpty: true };

async function deadLetters(client, log) {
  const { records } = await client.fetch(`${log}.g.dead`);
  return records.map(({ value, headers }) => ({ value: String(value), ...splitDeadHeaders(headers).facts }));
}

test('a server without the feature bits is refused in words, and is sent nothing', () =>
  withClient(async (client, server) => {
    const { originCursor, groups, jobs } = client.server.features;
    assert.equal([originCursor, groups, jobs], [false, false, false]);
    const calls = [
      client.work('t', 'g', () => undefined),
      client.claim('t', 'g'),
      client.groups.create('t', 'g'),
      client.groups.pause('t', 'g'),
      client.groups.describe('t', 'g'),
      client.origins.get('t', 'edge'),
    ];
    for (const error of await Promise.all(calls.map(failureOf))) {
      assert.is(error.code, 'UNSUPPORTED_FEATURE');
      assert.match(error.message, /node n1 \(fake\/1\) runs a build without .*upgrade finalize/);
    }
    assert.equal(server.received, [Op.HELLO]);
  }));

test('an origin appends once, and is told its cursor when it repeats itself', async ({ client, jobs }) => {
  const log = await jobs([]);
  assert.is(await client.origins.get(log, 'edge'), null);
  const move = { origin: 'edge', expected: null, next: 2, check: 'c' };
  const { baseOffset, nextOffset } = await client.origins.append(log, [{ value: 'a' }, { value: 'b' }], move);
  assert.equal([baseOffset, nextOffset], [0, 2]);
  const { code, detail } = await failureOf(client.origins.append(log, [{ value: 'a' }], move));
  assert.equal([code, detail.nextOffset, String(detail.check)], ['CURSOR_MISMATCH', 2, 'c']);
  await client.origins.append(log, [], { origin: 'edge', expected: 2, next: 7 });
  assert.is((await client.origins.get(log, 'edge')).next, 7);
  assert.is((await client.fetch(log)).records.length, 2);
  assert.instance(await failureOf(client.origins.append(log, [], { origin: 'edge', next: 8 })), TypeError);
});

test('a handler gets the record as a read shows it', async ({ client, jobs }) => {
  const log = await jobs([{ value: null, key: 'k', headers: [['a', 'b']], clientTime: 7 }, 'plain']);
  const seen = [];
  await client.work(log, 'g', (record) => seen.push(record), TO_THE_END);
  assert.equal(seen, (await client.fetch(log)).records);
});

test('a worker claims for free handlers only', async ({ client, jobs }) => {
  const log = await jobs(numbered(10));
  const { open, opened } = gate();
  let started = 0;
  const handler = () => {
    started++;
    return opened;
  };
  const working = client.work(log, 'g', handler, { ...TO_THE_END, parallel: 3 });
  await until(() => started === 3);
  const { held, waitingClaims } = await client.groups.describe(log, 'g');
  assert.equal([held, waitingClaims], [3, 0]);
  open();
  await working;
  assert.is(started, 10);
});

test('settlements and the next claim leave in one write', async ({ server, jobs }) => {
  const log = await jobs(numbered(500));
  const proxy = await proxyTo(server.port);
  const client = await connect(proxy.address);
  proxy.writes.length = 0;
  await client.work(log, 'g', () => undefined, { ...TO_THE_END, parallel: 100 });
  const opsOf = (bytes) =>
    bytes.length === 0 ? [] : [bytes[4], ...opsOf(bytes.subarray(4 + bytes.readUInt32BE()))];
  const rounds = Array.from({ length: 5 }, () => [Op.SETTLE, Op.CLAIM]);
  assert.equal(proxy.writes.map(opsOf), [[Op.CLAIM], ...rounds]);
  await client.close();
});

test('what a handler throws decides what becomes of its record', async ({ client, jobs }) => {
  const log = await jobs(['flaky', 'broken', 'hopeless', 'odd', 'not now'], { maxAttempts: 2 });
  const calls = [];
  const errors = [];
  const handler = ({ value }, { attempt }) => {
    const name = String(value);
    calls.push(`${name} ${attempt}`);
    if (name === 'broken' || (name === 'flaky' && attempt === 1)) throw new Error(`no ${attempt}`);
    if (name === 'hopeless') throw new JobError('é'.repeat(70_000), { action: 'dead' });
    if (name === 'odd') throw Object.create(null);
    if (name === 'not now' && calls.indexOf('not now 1') === calls.length - 1) {
      throw new JobError('later', { action: 'release' });
    }
  };
  await client.work(log, 'g', handler, { untilEmpty: true, onError: (_, record) => errors.push(record) });
  const expected = 'broken 1,broken 2,flaky 1,flaky 2,hopeless 1,not now 1,not now 1,odd 1,odd 2';
  assert.is(calls.sort().join(), expected);
  assert.is(errors.length, 7);
  const letters = Object.fromEntries(
    (await deadLetters(client, log)).map(({ value, error }) => [value, error]),
  );
  assert.equal(Object.keys(letters).sort(), ['broken', 'hopeless', 'odd']);
  assert.match(letters.broken, /^Error: no 2\n +at handler /);
  assert.equal(await client.groups.retryDead(log, 'g', { limit: 2 }), { retried: 2, skipped: 0, left: 1 });
});

test('many long errors do not burst a frame', async ({ client, jobs }) => {
  const log = await jobs(numbered(1_200));
  const handler = (_, { attempt }) => assert.is(attempt, 2, 'x'.repeat(2_000));
  await client.work(log, 'g', handler, { ...TO_THE_END, parallel: 1_200 });
  const { done, attempts } = await client.groups.describe(log, 'g');
  assert.equal([done, attempts], [1_200, 2_400]);
});

test('a job outlasts its lease, and a new connection', async ({ client, server, jobs }) => {
  const log = await jobs(['slow'], { leaseMs: 4_000 });
  const proxy = await proxyTo(server.port);
  const own = await connect(proxy.address);
  const handler = async (_, { signal }) => {
    proxy.cut();
    assert.equal(await client.claim(log, 'g', { maxWaitMs: 4_500 }), []);
    signal.throwIfAborted();
  };
  await own.work(log, 'g', handler, TO_THE_END);
  const { done, attempts } = await client.groups.describe(log, 'g');
  assert.equal([done, attempts], [1, 1]);
  await own.close();
});

test('a worker that is cut off aborts its signal, and does not undo the other', async ({
  client,
  server,
  jobs,
}) => {
  const log = await jobs(['a'], { leaseMs: 200 });
  const proxy = await proxyTo(server.port);
  const own = await connect(proxy.address);
  const stop = new AbortController();
  const errors = [];
  let taken = null;
  let fence = null;
  const handler = async (_, job) => {
    proxy.holdRequests();
    await aborted(job.signal);
    [taken] = await client.claim(log, 'g', { maxWaitMs: 10_000, leaseMs: 60_000 });
    fence = job.fence;
    proxy.resume();
    stop.abort();
  };
  await own.work(log, 'g', handler, { signal: stop.signal, onError: ({ code }) => errors.push(code) });
  assert.equal(errors, ['LEASE_LOST']);
  assert.ok(taken.alone && taken.attempt === 2 && taken.fence > fence);
  assert.is(await client.settle(log, 'g', { token: taken.token }), 'ok');
  await own.close();
});

test('deleting the group aborts the jobs, and ends the worker', async ({ client, jobs }) => {
  const log = await jobs(['a']);
  let reason = null;
  const handler = async (_, { signal }) => {
    await client.groups.delete(log, 'g');
    await aborted(signal);
    reason = signal.reason;
  };
  assert.is((await failureOf(client.work(log, 'g', handler, QUIET))).code, 'GROUP_NOT_FOUND');
  assert.match(reason.message, 'cannot be extended');
});

test('a worker that stops gives back what was on its way, uncounted', async ({ client, server, jobs }) => {
  const log = await jobs(numbered(3));
  const proxy = await proxyTo(server.port);
  const own = await connect(proxy.address);
  const stop = new AbortController();
  let started = 0;
  proxy.holdAnswers();
  const working = own.work(log, 'g', () => started++, { parallel: 3, signal: stop.signal });
  await until(async () => (await client.groups.describe(log, 'g')).held === 3);
  stop.abort();
  proxy.resume();
  await working;
  assert.is(started, 0);
  const claims = await client.claim(log, 'g', { limit: 3 });
  assert.is(claims.map(({ attempt }) => attempt).join(), '1,1,1');
  await own.close();
});

test('close waits for a job, which can still use the client', async ({ client, server, jobs }) => {
  const log = await jobs(numbered(2));
  const own = await connect(server.address);
  let closing = null;
  await own.work(log, 'g', async () => {
    closing = own.close();
    await own.produce('default', { value: 'result' });
  });
  await closing;
  const { done, attempts } = await client.groups.describe(log, 'g');
  assert.equal([done, attempts], [1, 1]);
});

test('close gives up a job that does not end', async ({ server, jobs }) => {
  const log = await jobs(['a']);
  const own = await connect(server.address);
  const { open, opened } = gate();
  const handler = (_, job) => new Promise(() => open(job));
  const working = failureOf(own.work(log, 'g', handler));
  const job = await opened;
  assert.match((await failureOf(own.close({ timeoutMs: 20 }))).message, 'not finished and settled in 20 ms');
  assert.is((await working).code, 'CLIENT_CLOSED');
  assert.ok(job.signal.aborted);
});

test('a record that may have killed its workers runs with nothing beside it', async ({ client, jobs }) => {
  const log = await jobs(['suspect'], { maxAttempts: 4 });
  for (const leaseMs of [100, 500]) await client.claim(log, 'g', { leaseMs, maxWaitMs: 10_000 });
  const running = new Set();
  let beside = null;
  const handler = async ({ value }) => {
    running.add(value);
    const isSuspect = String(value) === 'suspect';
    if (isSuspect) await client.produce(log, { value: 'late' });
    // The others are under way when the suspect's second lease ends.
    else await until(async () => (await client.groups.describeJob(log, 'g', 0)).state !== 'held');
    if (isSuspect) beside = [running.size - 1, (await client.groups.describe(log, 'g')).held - 1];
    await client.ping();
    running.delete(value);
  };
  await client.produce(log, [{ value: 'x' }, { value: 'y' }]);
  await client.work(log, 'g', handler, { ...TO_THE_END, parallel: 8 });
  assert.equal(beside, [0, 0]);
  assert.is((await client.groups.describe(log, 'g')).done, 4);
});

test('a worker reports a crashed server, rides it out, and settles the job that it had', async () => {
  const listen = `127.0.0.1:${await freePort()}`;
  const server = await serve({ ownProcess: true, listen });
  const client = await connect({ address: listen, backoff: { maxMs: 50 } });
  await client.groups.create('default', 'g');
  await client.produce('default', [{ value: 'a' }, { value: 'b' }]);
  const seen = [];
  const handler = async ({ value }, { attempt }) => {
    seen.push(`${value} ${attempt}`);
    if (seen.length > 1) return;
    await server.end('SIGKILL');
  };
  const { open, opened } = gate();
  const working = client.work('default', 'g', handler, { untilEmpty: true, onError: open });
  assert.match((await opened).message, /^no connection: .*ECONNREFUSED/);
  await serve({ listen, dataDir: server.dataDir });
  await working;
  assert.equal(seen, ['a 1', 'b 1']);
  await client.close();
});

test('a wrong token or argument is refused, and changes nothing', async ({ client, jobs }) => {
  const log = await jobs(['a']);
  await client.groups.create(log, 'other');
  const [{ token }] = await client.claim(log, 'g');
  assert.match((await failureOf(client.settle(log, 'other', { token }))).message, 'has not issued');
  assert.equal(await client.extend(log, 'other', [token]), ['unknown-token']);
  const wrong = [
    [client.settle(log, 'g', { token: 'x' }), /token/],
    [client.settle(log, 'g', token), /settlement/],
    [client.settle(log, 'g', { token, error: 'failed' }), /error needs action/],
    [client.claim(log, 'g', { leaseMs: 5 }), /leaseMs/],
    [client.work(log, 'a/b', () => undefined), /group/],
    [client.work(log, 'g'), /handler/],
    [client.work(log, 'g', () => undefined, { concurrency: 2 }), /expected parallel/],
  ].map(async ([call, pattern]) => {
    const error = await failureOf(call);
    assert.instance(error, TypeError);
    assert.match(error.message, pattern);
  });
  await Promise.all(wrong);
  assert.equal(await client.settle(log, 'g', [{ token }, { token }]), ['ok', 'already-settled']);
  assert.equal(await client.settle(log, 'g', []), []);
});

test('a signal ends a waiting claim on the server too', async ({ client, jobs }) => {
  const log = await jobs([]);
  const stop = new AbortController();
  const claiming = client.claim(log, 'g', { maxWaitMs: 60_000, signal: stop.signal });
  await until(async () => (await client.groups.describe(log, 'g')).waitingClaims === 1);
  stop.abort();
  assert.equal(await claiming, []);
  assert.is((await client.groups.describe(log, 'g')).waitingClaims, 0);
});

test.run();
