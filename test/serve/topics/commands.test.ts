// Partitioned topics through the command and HTTP.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { withClient } from '../../support/clients.ts';
import { serve } from '../../support/in-process.ts';
import { endAll, type Server, until } from '../../support/sidecar.ts';
import { TopicUser } from './support.ts';

const test = suite('serve/topics/commands');
let server: Server;
let user: TopicUser;

test.before(async () => {
  server = await serve({ args: ['--max-logs', '60'] });
  user = new TopicUser(server);
});
test.after(endAll);

test('a topic is listed as one row, and described with its partitions', async () => {
  await user.fill('orders', 3);
  const [listed, ...others] = await user.json('log list orders');
  assert.equal([listed!['log'], listed!['partitions'], listed!['records'], others], ['orders', 3, 3, []]);
  const [described] = await user.json('log describe orders');
  assert.equal([described!['records'], (described!['partitionLogs'] as unknown[]).length], [3, 3]);
  const { topic, partition } = await user.http('GET', 'logs/orders.p2');
  assert.equal([topic, partition], ['orders', 2]);
  assert.match(await user.refusal('log create orders --partitions 3'), 'LOG_EXISTS');
});

test('DESCRIBE_LOG reports a partition count only for the head of a topic', async () => {
  await user.grow('counted', 2);
  await withClient(server.address, async ({ logs }) => {
    const names = ['orders', 'orders.p0', 'counted', 'counted.p0', 'default'];
    const counts = await Promise.all(names.map(async (log) => (await logs.describe(log)).partitions));
    assert.equal(counts, [3, undefined, 2, undefined, undefined]);
    await logs.delete('counted');
  });
});

test('the head refuses offsets, writers, jobs, schedules and streams, and names the partitions', async () => {
  const commands = [
    'produce orders a',
    'produce orders a --after 1h',
    'position put orders reader 0',
    'position put orders reader 2',
    'consume orders --from 0',
    'consume orders --until 1',
    'consume orders --key a',
    'position get orders reader',
    'job list orders mail',
    'cron set orders nightly @daily a',
    'log trim orders 0',
    'group create default mail --dead-log orders',
  ];
  for (const command of commands)
    assert.match(
      await user.refusal(command),
      'a topic with 3 partitions: name one of orders.p0 to orders.p2',
      command,
    );
  const requests: [string, string, object?][] = [
    ['GET', 'logs/orders/records'],
    ['GET', 'logs/orders/records?from=next'],
    ['GET', 'stream/orders?offset=now'],
    ['POST', 'logs/orders/records', { value: 'a' }],
    ['PUT', 'stream/orders'],
    ['GET', 'stream/orders?offset=-1'],
  ];
  for (const [method, path, body] of requests)
    assert.match(
      String((await user.http(method, path, body))['message']),
      'is a topic with 3',
      `${method} ${path}`,
    );
  assert.equal(await user.contents('orders'), ['0', '1', '2']);
  await user.lines('group list');
});

test('SQS neither lists a topic nor turns it into a queue', async () => {
  const sqs = (action: string, input: object): Promise<Response> =>
    fetch(`http://${server.address}/`, {
      method: 'POST',
      headers: { 'content-type': 'application/x-amz-json-1.0', 'x-amz-target': `AmazonSQS.${action}` },
      body: JSON.stringify(input),
    });
  assert.match(await (await sqs('CreateQueue', { QueueName: 'orders' })).text(), 'is a partitioned topic');
  assert.equal(await (await sqs('ListQueues', {})).json(), {});
  assert.is((await user.http('GET', 'logs/orders.p0'))['dropRead'], false);
});

test('a partition can have a job group and scheduled records', async () => {
  await user.fill('jobs', 2);
  await withClient(server.address, async (client) => {
    await client.groups.create('jobs.p1', 'mail');
    assert.is(`${(await client.claim('jobs.p1', 'mail'))[0]!.record.value}`, '1');
    await client.schedule('jobs.p0', { value: 'later' }, { afterMs: 1 });
  });
  await until(async () => (await user.contents('jobs'))[0] === '0,later');
});

test('settings reach all partitions, including later ones, and a partition has none of its own', async () => {
  await user.lines('log create table --partitions 2 --compact --retain-time 1h --budget 64MiB');
  await user.lines('log alter table --retain-time 2h --idempotency-window 1m');
  await user.lines('log alter table --partitions 3');
  for (const log of ['table', 'table.p0', 'table.p2']) {
    const { compact, retainMs, budgetBytes, idempotencyWindowMs } = await user.http('GET', `logs/${log}`);
    assert.equal([compact, retainMs, budgetBytes, idempotencyWindowMs], [true, 7_200_000, 2 ** 26, 60_000]);
  }
  for (const change of ['--retain-time 3h', '--budget 0'])
    assert.match(await user.refusal(`log alter table.p1 ${change}`), 'alter table instead');
  assert.match(await user.refusal('log alter table --retain-bytes 1GiB --yes'), 'use --budget');
  assert.match(await user.refusal('log alter table --partitions 2'), 'cannot have fewer');
});

test('log alter asks before a retention deletes the records of partitions', async () => {
  assert.match(await user.refusal('log alter orders --retain-bytes 1B'), 'also affects 2 other partitions');
});

test('a repeated PUT succeeds, and never changes the settings of an existing topic', async () => {
  const put = async (body: object): Promise<number> => (await user.http('PUT', 'logs/put', body)).status;
  assert.equal([await put({ partitions: 2 }), await put({ partitions: 2 })], [201, 200]);
  assert.equal([await put({ partitions: 3 }), await put({ partitions: 2, dropRead: true })], [409, 409]);
  assert.is((await user.http('GET', 'logs/put.p0'))['dropRead'], false);
  assert.match(String((await user.http('PUT', 'stream/put.p0'))['message']), 'cannot be a stream');
  assert.is((await user.http('PUT', 'logs/one', { partitions: 1 })).status, 201);
  assert.equal(await user.names('one'), ['one']);
});

test('a refused creation leaves no log, and a plain log with the name of a partition stays plain', async () => {
  await user.lines('log create taken.p1');
  assert.match(await user.refusal('log create taken --partitions 2'), 'name of the partition taken.p1');
  assert.match(await user.refusal('log create taken2 --partitions 64'), /needs 65 more logs.*--max-logs/);
  assert.match(await user.refusal('log create taken3 --partitions 257'), 'from 1 to 256');
  assert.match(await user.refusal(`log create taken${'n'.repeat(193)} --partitions 2`), 'at most 197');
  assert.match(await user.refusal('log create orders.p9'), 'reserved for a partition');
  assert.equal(await user.names('taken'), ['taken.p1']);
  await user.lines('log alter taken.p1 --retain-time 1h');
  await user.lines('log delete taken.p1');
});

test('a topic is deleted and undeleted as a whole, also under another name', async () => {
  await user.fill('old', 2);
  assert.match(await user.refusal('log delete old.p0'), 'delete the topic');
  const [deleted] = await user.json('log delete old');
  assert.equal(await user.names('old'), []);
  await user.lines('log create old --partitions 2');
  assert.match(await user.refusal(`log undelete ${deleted!['logUid']}`), '--as');
  await user.lines(`log undelete ${deleted!['logUid']} --as older`);
  assert.equal(
    [await user.contents('old'), await user.contents('older')],
    [
      ['', ''],
      ['0', '1'],
    ],
  );
});

test('a partition that the trash lacks is offline until it is recreated', async () => {
  await user.fill('gap', 2);
  await user.lines('log alter gap --compact --retain-time 1h --compressions none');
  const { logUid } = await user.http('GET', 'logs/gap.p1');
  const [deleted] = await user.json('log delete gap');
  await user.lines(`log undelete ${logUid} --as rescued`);
  assert.equal(await user.lines('consume rescued --until end'), ['1']);
  assert.is((await user.http('GET', 'logs/rescued'))['topic'], undefined);
  await user.lines(`log undelete ${deleted!['logUid']}`);
  assert.equal(await user.contents('gap'), ['0', null]);
  assert.match(await user.refusal('log alter gap --retain-time 1d'), '--recreate-partition 1');
  const { notes } = (await (await fetch(`http://${server.address}/status`)).json()) as { notes: string[] };
  assert.match(notes.join(), 'gap.p1 is offline');
  assert.match(await user.refusal('log alter gap --recreate-partition 0'), 'gap.p0 is not offline');
  await user.lines('log alter gap --recreate-partition 1');
  assert.equal(await user.contents('gap'), ['0', '']);
  const { compact, retainMs } = await user.http('GET', 'logs/gap.p1');
  assert.equal([compact, retainMs], [true, 3_600_000]);
});

test.run();
