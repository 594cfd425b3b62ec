// One worker for several logs, and many workers for one signal.
import { getEventListeners } from 'node:events';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { claimerFor } from '../../../src/client/groups/claimers.ts';
import { run } from '../../support/in-process.ts';
import { until } from '../../support/sidecar.ts';
import { failureOf, gate, numbered, withSidecar } from './support.ts';

const test = suite('client/groups/priority');
withSidecar(test);

test('a log waits until those before it are empty, also when they fill again', async ({ client, jobs }) => {
  const logs = [await jobs(['u1', 'u2']), await jobs([]), await jobs(['b1', 'b2', 'b3'])];
  const seen = [];
  const handler = async ({ value }, { log }) => {
    seen.push(`${value}@${logs.indexOf(log)}`);
    if (String(value) === 'b1') await client.produce(logs[1], { value: 'm1' });
    if (String(value) === 'b3') await client.produce(logs[0], { value: 'u3' });
  };
  await client.work(logs, 'g', handler, { untilEmpty: true });
  assert.is(seen.join(' '), 'u1@0 u2@0 b1@2 m1@1 b2@2 b3@2 u3@0');
});

test('an idle worker wakes for any log, and runs no more than it may', async ({ client, jobs }) => {
  const logs = [await jobs([]), await jobs([]), await jobs([])];
  const total = async (field) => {
    const groups = await Promise.all(logs.map((log) => client.groups.describe(log, 'g')));
    return groups.reduce((sum, group) => sum + group[field], 0);
  };
  const stop = new AbortController();
  const { open, opened } = gate();
  const attempts = [];
  const handler = (_, { attempt }) => {
    attempts.push(attempt);
    return opened;
  };
  const working = client.work(logs, 'g', handler, { signal: stop.signal });
  await until(async () => (await total('waitingClaims')) === 3);
  await Promise.all(logs.map((log) => client.produce(log, { value: 'a' })));
  await until(
    async () => attempts.length > 0 && (await total('held')) + (await total('waitingClaims')) === 1,
  );
  assert.is(attempts.length, 1);
  open();
  await until(async () => (await total('done')) === 3);
  stop.abort();
  await working;
  assert.equal(attempts, [1, 1, 1]);
});

test('a log that does not answer holds up no other', async () => {
  const asked = [];
  const claim = ({ rank }) => new Promise(() => asked.push(rank));
  const claimer = claimerFor(2, { claim, changed: () => claimer.fill(1) });
  claimer.fill(1);
  assert.equal(asked, [0]);
  await until(() => asked.length === 2);
});

test('a list of logs is checked', async ({ client }) => {
  for (const logs of [[], ['a', 'a'], ['a', 'b/c'], numbered(33)]) {
    assert.instance(await failureOf(client.work(logs, 'g', () => undefined)), TypeError);
  }
});

test('sidelog work takes further logs, and names the one that lacks the group', async (context) => {
  const { client, server, jobs } = context;
  const [first, second] = [await jobs(['a']), await jobs(['b'])];
  const work = (other) => {
    const options = ['--then-log', other, '--until-empty', '--to', server.address];
    return run(['work', second, 'g', ...options, '--', 'sh', '-c', 'echo $SIDELOG_JOB_LOG $(cat)']);
  };
  assert.is((await work(first)).stdout, `${second} b\n${first} a\n`);
  await client.logs.create('bare');
  assert.match((await work('bare')).stderr, 'log "bare" has no group "g"');
  assert.match((await work('absent')).stderr, /LOG_NOT_FOUND.*absent/);
});

test('one signal stops many workers with one listener', async ({ client, jobs }) => {
  const log = await jobs([]);
  const stop = new AbortController();
  const workers = numbered(20).map(() => client.work(log, 'g', () => undefined, { signal: stop.signal }));
  assert.is(getEventListeners(stop.signal, 'abort').length, 1);
  stop.abort();
  await Promise.all(workers);
  assert.is(getEventListeners(stop.signal, 'abort').length, 0);
});

test.run();
