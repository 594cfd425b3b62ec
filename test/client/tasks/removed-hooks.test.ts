// A worker deletes the group of a hook for dead jobs that the application has removed.
import { mock } from 'node:test';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { JobError } from '../../../src/client/client.ts';
import { DeadHooks } from '../../../src/client/tasks/dead-hooks.ts';
import { RemovedHooks } from '../../../src/client/tasks/removed-hooks.ts';
import { onceWarner } from '../../../src/client/warnings.ts';
import { ErrorCode, ProtocolError } from '../../../src/wire/errors.ts';
import { until } from '../../support/sidecar.ts';
import { drain, failureOf, start, stopAll, warningsOf } from './queues.ts';

const test = suite('client/tasks/removed-hooks');
test.after.each(() => {
  mock.restoreAll();
  return stopAll();
});

const DEAD_LOG = 'shop.tasks.dead';
const giveUp = () => Promise.reject(new JobError('gave up', { action: 'dead' }));

/** `removed` belongs to a worker without the hook, which sees the number of workers in `seen`. */
async function setUp(onDead: (input: unknown) => unknown) {
  const { client, queue: open } = await start();
  const [hooked, plain] = [open('shop'), open('shop')];
  const mail = plain.task('mail', giveUp);
  hooked.task('mail', { onDead }, giveUp);
  await plain.setup();
  const queue = { name: 'shop', tasks: new Map(), warnOnce: onceWarner() };
  const session = { client, queue, logUid: '' };
  const removed = new RemovedHooks(session, await DeadHooks.open(session));
  const list = client.groups.list.bind(client.groups);
  const seen = { workerCount: 0, checks: 0, error: null };
  mock.method(client.groups, 'list', async (log) => {
    seen.checks++;
    if (seen.error !== null) throw seen.error;
    return (await list(log)).map((group) => ({ ...group, workerCount: seen.workerCount }));
  });
  const check = (count: number) =>
    warningsOf(async () => {
      for (let done = 0; done < count; done++) await removed.check();
    });
  return { client, hooked, mail, removed, seen, check, groups: () => list(DEAD_LOG).catch(() => []) };
}

test('only consecutive checks without a worker delete a group, and the hook resumes', async () => {
  const deaths = [];
  const { hooked, mail, seen, check, groups } = await setUp((input) => deaths.push(input));
  await hooked.setup();
  await check(10);
  seen.workerCount = 1;
  await check(1);
  seen.workerCount = 0;
  await check(10);
  seen.error = new ProtocolError(ErrorCode.SHUTTING_DOWN);
  await failureOf(check(1));
  seen.error = null;
  await check(10);
  assert.is((await groups()).length, 1);
  assert.match(await check(1), 'has deleted the group on-dead.mail.');
  assert.equal(await groups(), []);
  await mail.enqueue('meanwhile');
  await drain(mail.queue);
  await drain(hooked);
  assert.equal(deaths, ['meanwhile']);
});

test('a hook that returns after more than an hour warns of the deaths that it skips', async () => {
  const { hooked, mail, check } = await setUp(() => {});
  await hooked.setup();
  await check(11);
  await mail.enqueue('meanwhile');
  await drain(mail.queue);
  const { now } = Date;
  mock.method(Date, 'now', () => now() + 3_601_000);
  assert.match(await warningsOf(() => hooked.setup()), 'skips the offsets 0 to 0');
});

test('a group stays while it has a dead or a retried call', async () => {
  const { client, hooked, mail, check, groups } = await setUp(giveUp);
  await mail.enqueue('a');
  await drain(hooked);
  assert.match(await check(11), 'has dead or retried calls');
  const [{ group }] = await groups();
  await client.groups.retryDead(DEAD_LOG, group);
  await check(1);
  assert.is((await groups()).length, 1);
});

test('a worker finds a hook that is added and rolled back later, and stops checking after FORBIDDEN', async () => {
  const { hooked, removed, seen, groups } = await setUp(() => {});
  seen.error = new ProtocolError(ErrorCode.SHUTTING_DOWN);
  await warningsOf(async () => {
    const watching = removed.watch(AbortSignal.timeout(60_000), 1);
    await until(() => seen.checks > 2);
    seen.error = null;
    await until(() => seen.checks > 5);
    await hooked.setup();
    await until(async () => (await groups()).length === 0);
    Object.assign(seen, { error: new ProtocolError(ErrorCode.FORBIDDEN), checks: 0 });
    await watching;
  });
  assert.is(seen.checks, 1);
});

test.run();
