// The TypeScript and Python libraries share ids, checkpoints and output.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { JobError } from '../../../../src/client/client.ts';
import { proxyWithoutFeatures } from '../../../libraries/missing-features.ts';
import { drain, failureOf, start, stopAll } from '../queues.ts';
import { OPTIONS, pythonPeer, startBoth, VALUES } from './both.ts';

const test = suite('client/tasks/languages/python');
test.after.each(stopAll);

const relayed = (by, id) => ({ by, value: VALUES, id, tenant: OPTIONS.key, headers: OPTIONS.headers });

test('Python continues the checkpoints and the output of TypeScript', async () => {
  const { client, queue, relay, python } = await startBoth();
  const { id } = await relay.enqueue(VALUES, OPTIONS);
  await drain(queue);
  await client.groups.retryDead('shared', 'tasks');
  await python('work');
  assert.equal(await relay.result(id), relayed('typescript', id));
  const events = [];
  for await (const event of queue.output(id)) events.push(event.value ?? event.state ?? event.type);
  const attempt = ['start', 'typescript', VALUES];
  assert.equal(events, [...attempt, 'reset', ...attempt, 'done']);
});

test('TypeScript continues the checkpoints of Python, and replays big integers exactly', async () => {
  const { client, queue, relay, python } = await startBoth();
  const [{ id }] = await python('enqueue', 'relay', [VALUES], OPTIONS);
  await python('work');
  await client.groups.retryDead('shared', 'tasks');
  await drain(queue);
  assert.equal(await relay.result(id), relayed('python', id));
  const attempt = ['start', 'python', VALUES, 'exact'];
  assert.equal(await python('output', id), [...attempt, 'reset', ...attempt, 'done']);
});

test('idempotency keys, delayed ids and links are the same in both languages', async () => {
  const { queue, echo, python } = await startBoth();
  const { id } = await echo.enqueue(VALUES, { ...OPTIONS, idempotencyKey: 'clé' });
  const repeated = await python('enqueue', 'echo', [VALUES], { ...OPTIONS, idempotency_key: 'clé' });
  assert.equal(repeated, [{ id, duplicate: true }]);
  const [delayed] = await python('enqueue', 'echo', [1], { after: 3600, idempotency_key: 'later' });
  assert.is((await echo.enqueue(1, { afterMs: 3_600_000, idempotencyKey: 'later' })).id, delayed.id);
  assert.is(await python('cancel', delayed.id), true);
  assert.is((await queue.status(delayed.id)).state, 'canceled');
  const [secret, expiresMs] = ['s'.repeat(32), 4e12];
  assert.is(
    await python('link', id, secret, expiresMs),
    queue.link(id, { secret, expiresAt: new Date(expiresMs) }),
  );
});

test('a server without budgets refuses a Python queue before anything is created', async () => {
  const { server, client } = await start();
  const python = pythonPeer((await proxyWithoutFeatures(server.address, 'budget')).address);
  assert.match((await failureOf(python('enqueue', 'echo', [1], {}))).stderr, 'needs sidelog 0.6');
  assert.match((await failureOf(python('work'))).stderr, 'needs sidelog 0.6');
  assert.is((await failureOf(client.logs.describe('shared'))).code, 'LOG_NOT_FOUND');
});

test('Python copies and guards the lost fields of a value that TypeScript emitted', async () => {
  const { server, client, queue: open } = await start();
  const [queue, python] = [open('shared'), pythonPeer(server.address)];
  const task = queue.task('collect', async (_, job) => {
    await job.step('quote', () => job.emit(Object.assign(new Error('x'), { code: 1 })));
    await job.emit('a value outside the steps makes the retry copy the output');
    throw new JobError('Python continues', { action: 'dead' });
  });
  const { id } = await task.enqueue();
  await drain(queue);
  await queue.status(id, { maxWaitMs: 60_000 });
  await client.groups.retryDead('shared', 'tasks');
  await python('work');
  assert.is(await python('read_field', id, 'code'), 1);
  assert.match(await python('read_field', id, 'message'), "the field 'message' of an emitted value");
});

test.run();
