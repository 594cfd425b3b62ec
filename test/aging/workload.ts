// The load of the aging check. A round uses each feature under new names, and returns a function that removes what it
// created. Other logs live for the whole run, and only retention and compaction limit their size.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { get } from 'node:http';
import { acrossElections, kafkaSucceeds, repeat } from './elections.ts';
import { type Client, connect, Queue, signLink } from '../../src/client/client.ts';
import { DELETE_GROUPS } from '../../src/kafka/requests/group-admin.ts';
import { LEAVE_GROUP } from '../../src/kafka/requests/membership.ts';
import { DELETE_TOPICS } from '../../src/kafka/requests/topics.ts';
import { encodeBatch } from '../kafka/support/batches.ts';
import { KafkaClient } from '../kafka/support/client.ts';
import { commit, joinGroup } from '../kafka/support/groups.ts';
import { createTopic } from '../kafka/support/server.ts';
import { transferLeader } from '../support/cluster.ts';
import { type Deployment, LINK_SECRET } from './deployment.ts';

export const EXPIRING_LOGS: readonly string[] = ['events', 'chat', 'reminders'];
export const COMPACTED_LOGS: readonly string[] = ['table', 'fed-table', 'kafka-table'];

const RETAIN_MS = 10_000;
const PADDING = 'x'.repeat(2_000);

export type Cleanup = () => Promise<unknown>;

interface Round {
  readonly deployment: Deployment;
  readonly n: number;
  readonly address: string;
  readonly linkAddress: string;
  /** These two stay connected for the whole run. */
  readonly client: Client;
  readonly kafka: KafkaClient;
  /** This client disconnects at the round's cleanup. */
  readonly visitor: Client;
  /** Cleanups run in reverse order. */
  defer(cleanup: Cleanup): void;
}

export async function createPermanentLogs({ clients, kafkaClients }: Deployment): Promise<void> {
  const { logs, groups, cron } = clients[0]!;
  await logs.create('events', { retainMs: RETAIN_MS, idempotencyWindowMs: RETAIN_MS });
  await logs.create('chat', { retainMs: RETAIN_MS, keyIndex: true });
  await logs.create('reminders', { retainMs: RETAIN_MS, idempotencyWindowMs: RETAIN_MS });
  await logs.create('changes', { retainMs: 6 * RETAIN_MS });
  await logs.alter('default', { retainMs: 9 * RETAIN_MS });
  await logs.create('jobs', { dropRead: true, idempotencyWindowMs: RETAIN_MS });
  await groups.create('jobs', 'work', { byKey: true, fair: true });
  for (const log of ['table', 'fed-table']) await logs.create(log, { compact: true, retainMs: 3_000 });
  const configs = [{ name: 'cleanup.policy', value: 'compact' }];
  const topic = { name: 'kafka-table', replicationFactor: -1, configs };
  await kafkaSucceeds(async () => (await createTopic(kafkaClients[0]!, topic)).error);
  await logs.alter('kafka-table', { retainMs: 3_000 });
  await cron.set('reminders', 'tick', { value: 'tick' }, { everyMs: 1_000 });
}

async function http(url: string, method = 'GET', body?: unknown, headers = {}): Promise<string> {
  const send = (): Promise<Response> =>
    fetch(`http://${url}`, {
      method,
      headers: { 'Content-Type': 'application/json', ...headers },
      body: body === undefined ? null : JSON.stringify(body),
    });
  const response = await repeat(send, ({ status }) => (status === 503 ? 'HTTP 503' : null));
  const text = await response.text();
  assert.ok(response.ok, `${method} ${url}: ${response.status} ${text}`);
  return text;
}

/** Opens server-sent events, and drops the connection at the cleanup. */
async function watch({ defer }: Round, url: string): Promise<void> {
  const open = async (): Promise<number> => {
    const request = get(`http://${url}`, { agent: false });
    const [response] = await once(request, 'response');
    defer(async () => request.destroy());
    return response.resume().statusCode;
  };
  assert.equal(await repeat(open, (status) => (status === 503 ? 'SSE 503' : null)), 200, url);
}

async function deleteLogs(client: Client, prefix: string): Promise<void> {
  for (const { log } of await client.logs.list({ prefix })) await client.logs.delete(log);
}

async function events({ n, address, client, visitor }: Round): Promise<void> {
  const records = Array.from({ length: 50 }, () => ({ value: PADDING }));
  const { baseOffset } = await visitor.produce('events', records, { idempotencyKey: `event-${n}` });
  assert.equal(
    (await client.fetch('events', { from: { offset: baseOffset }, linearizable: true })).records.length,
    50,
  );
  await http(`${address}/v1/logs/events/records`, 'POST', { value: PADDING.repeat(12) });
  await http(`${address}/v1/logs/events/records?from=${baseOffset}`);
  await client.positions.put('events', `reader-${n}`, baseOffset);
  await client.positions.delete('events', `reader-${n}`);
}

async function temporaryLog({ deployment, n, client, visitor, defer }: Round): Promise<void> {
  const log = `log-${n}`;
  await client.logs.create(log, { keyIndex: true });
  defer(() => client.logs.delete(log));
  const producer = visitor.producer(log, { name: `writer-${n}` });
  await producer.send({ key: 'key', value: PADDING });
  for (const other of deployment.clients) await acrossElections(other).produce(log, { value: 'plain' });
  await client.produce(log, { value: 'once' }, { idempotencyKey: `key-${n}` });
  await client.origins.append(log, [{ value: 'copy' }], { origin: `origin-${n}`, expected: null, next: 1 });
  await client.schedule(log, { value: 'never' }, { afterMs: 3_600_000, idempotencyKey: 'later' });
  await client.positions.put(log, 'reader', 1);
  await client.fetchKey(log, 'key');
  const subscription = client.subscribe(log, { from: 'earliest' });
  const reading = drain(subscription);
  defer(() => Promise.all([subscription.close(), producer.close(), reading]));
}

async function drain(records: AsyncIterable<unknown>): Promise<void> {
  const iterator = records[Symbol.asyncIterator]();
  while (!(await iterator.next()).done);
}

async function tables({ deployment: { table }, n, client, kafka, defer }: Round): Promise<void> {
  const write = async (keys: string[], value: string | null): Promise<void> => {
    const records = keys.map((key) => ({ key, value }));
    await client.produce('table', records);
    await client.produce('changes', records);
    await kafkaSucceeds(async () => (await kafka.produce('kafka-table', records)).error);
    for (const key of keys) value === null ? table.delete(key) : table.set(key, value);
  };
  const keys = Array.from({ length: 10 }, (_, i) => `key-${n}-${i}`);
  // No round rewrites the first key, so every pass must preserve it.
  await write([n === 0 ? 'first' : 'latest', ...keys], `${n}${PADDING}`);
  defer(() => write(keys, null));
}

async function keys(round: Round): Promise<void> {
  const { n, address, linkAddress, client, defer } = round;
  const key = `room-${n}`;
  const { nextOffset } = await client.fetchKey('chat', key, { from: 'earliest' });
  await client.produce('chat', { key, value: PADDING }, { unchangedSince: { [key]: nextOffset } });
  const follower = client.followKey('chat', key, { from: 'next' });
  const reading = drain(follower);
  defer(() => Promise.all([follower.close(), reading]));
  const link = signLink('chat', key, { secret: LINK_SECRET, validForMs: 600_000 });
  await watch(round, `${linkAddress}${link}?live=sse&from=next`);
  const stream = `${address}/v1/stream/chat/answer/${n}`;
  await http(stream, 'PUT');
  await watch(round, `${stream}?live=sse&offset=-1`);
  await http(stream, 'POST', 'text', { 'Stream-Closed': 'true' });
}

async function expiringStream({ n, address }: Round): Promise<void> {
  const stream = `${address}/v1/stream/stream-${n}`;
  await http(stream, 'PUT', undefined, { 'Stream-TTL': '20' });
  await http(stream, 'POST', 'text', { 'Producer-Id': `p-${n}`, 'Producer-Epoch': '0', 'Producer-Seq': '0' });
  assert.equal(await http(`${stream}?offset=-1`), '["text"]');
}

async function jobs({ n, client, visitor }: Round): Promise<void> {
  await client.produce(
    'jobs',
    Array.from({ length: 10 }, (_, i) => ({ key: `tenant-${n}-${i}`, value: PADDING })),
    { idempotencyKey: `jobs-${n}` },
  );
  for (let done = 0; done < 10;) {
    const claims = await visitor.claim('jobs', 'work', { limit: 10, maxWaitMs: 60_000, name: `worker-${n}` });
    assert.notEqual(claims.length, 0);
    await visitor.settle(
      'jobs',
      'work',
      claims.map(({ token }) => ({ token })),
    );
    done += claims.length;
  }
}

async function temporaryGroup({ n, client, defer }: Round): Promise<void> {
  const group = `group-${n}`;
  await client.groups.create('default', group, { from: 'next', byKey: true, resultsMs: 60_000 });
  defer(() => deleteLogs(client, `default.${group}.`));
  defer(() => client.groups.delete('default', group));
  const settlements = [
    { result: n },
    { action: 'dead', error: 'invalid' },
    { action: 'again', delayMs: 600_000 },
  ] as const;
  await client.produce(
    'default',
    settlements.map((_, i) => ({ key: `job-${n}-${i}`, value: 'job' })),
  );
  for (const settlement of settlements) {
    const [claim] = await client.claim('default', group, { limit: 1, maxWaitMs: 60_000 });
    await client.settle('default', group, { token: claim!.token, ...settlement });
  }
}

async function tasks({ n, address, client, defer }: Round): Promise<void> {
  const queue = new Queue(`tasks-${n}-q`, { connection: address, resultsMs: 60_000 });
  const double = queue.task('double', async (input: number, job) => {
    await job.emit('started');
    return job.step('multiply', () => 2 * input);
  });
  const { id } = await double.enqueue(n);
  const working = queue.work();
  assert.equal(await double.result(id), 2 * n);
  defer(() => deleteLogs(client, `tasks-${n}-q`));
  defer(() => Promise.all([queue.close(), working]));
}

async function schedules({ n, client, defer }: Round): Promise<void> {
  await client.schedule('reminders', { value: PADDING }, { afterMs: 500, idempotencyKey: `soon-${n}` });
  const { firstId } = await client.schedule(
    'reminders',
    { value: 'never' },
    { afterMs: 3_600_000, idempotencyKey: `late-${n}` },
  );
  defer(() => client.schedules.cancel('reminders', firstId));
  await client.cron.set('reminders', `cron-${n}`, { value: 'cron' }, { everyMs: 10_000 });
  defer(() => client.cron.delete('reminders', `cron-${n}`));
}

async function deliveries({ n, address, visitor }: Round): Promise<void> {
  await http(`${address}/v1/spool/hooks`, 'POST', n);
  await visitor.produce('mail', { value: String(n) });
}

async function sqs({ n, address, client, defer }: Round): Promise<void> {
  const call = async (action: string, body: object) => {
    const headers = { 'Content-Type': 'application/x-amz-json-1.0', 'X-Amz-Target': `AmazonSQS.${action}` };
    return JSON.parse(await http(`${address}/`, 'POST', body, headers));
  };
  const queue = await call('CreateQueue', { QueueName: `sqs-${n}.fifo`, Attributes: { FifoQueue: 'true' } });
  defer(() => deleteLogs(client, `sqs-${n}.`));
  defer(() => call('DeleteQueue', queue));
  await call('SendMessage', {
    ...queue,
    MessageBody: 'body',
    MessageGroupId: 'a',
    MessageDeduplicationId: 'b',
  });
  const receive = {
    ...queue,
    WaitTimeSeconds: 20,
    VisibilityTimeout: 600,
    ReceiveRequestAttemptId: `try-${n}`,
  };
  const [{ ReceiptHandle }] = (await call('ReceiveMessage', receive)).Messages;
  defer(() => call('DeleteMessage', { ...queue, ReceiptHandle }));
}

async function kafkaTopic({ n, address, kafka, defer }: Round): Promise<void> {
  const [name, group] = [`topic-${n}`, `consumers-${n}`];
  await kafkaSucceeds(
    async () => (await createTopic(kafka, { name, partitionCount: 2, replicationFactor: -1 })).error,
  );
  defer(() =>
    kafkaSucceeds(
      async () => (await kafka.call(DELETE_TOPICS, { names: [name], timeoutMs: 30_000 })).topics[0]!.error,
    ),
  );
  await kafkaSucceeds(
    async () =>
      (await kafka.produce(name, encodeBatch([PADDING], { producerId: n + 1, codec: 'gzip' }))).error,
  );
  assert.deepEqual((await kafka.fetch(name, 0, { maxWaitMs: 10_000 })).values, [PADDING]);
  const consumer = await KafkaClient.connect(address);
  consumer.clientId = `consumer-${n}`;
  const member = await joinGroup(consumer, group, [name]);
  await consumer.fetch(name, 0);
  await kafkaSucceeds(() => commit(consumer, member, name, 1));
  defer(async () => {
    await kafkaSucceeds(async () => (await consumer.call(LEAVE_GROUP, member)).error);
    consumer.close();
    await kafkaSucceeds(async () => (await kafka.call(DELETE_GROUPS, { names: [group] })).results[0]!.error);
  });
}

async function operator({ deployment, n, address, client }: Round): Promise<void> {
  await http(`${address}/metrics`);
  await assert.rejects(client.produce(`missing-${n}`, { value: 'x' }), { code: 'LOG_NOT_FOUND' });
  if (deployment.servers.length === 1) return;
  const logs = ['events', 'table', 'jobs', 'hooks', 'mail', 'reminders', 'chat'];
  await transferLeader(client, logs[n % logs.length]!, client.server!.node);
}

type Activity = (round: Round) => Promise<void>;

const FREQUENT: readonly Activity[] = [events, tables, keys, jobs, schedules, deliveries];
/** Creating logs is expensive, so each round takes one of these rows. */
const ROTATING: readonly (readonly Activity[])[] = [
  [temporaryLog, expiringStream],
  [temporaryGroup, sqs],
  [tasks],
  [kafkaTopic, operator],
];

/** This many consecutive rounds include every activity. */
export const CYCLE_ROUNDS: number = ROTATING.length;

export async function runRound(deployment: Deployment, n: number): Promise<Cleanup> {
  const node = n % deployment.servers.length;
  const { address } = deployment.servers[node]!;
  const visitor = await connect({ address, name: `app-${n}` });
  const round = {
    deployment,
    n,
    address,
    linkAddress: deployment.linkAddresses[node]!,
    client: acrossElections(deployment.clients[node]!),
    kafka: deployment.kafkaClients[node]!,
    visitor: acrossElections(visitor),
  };
  const activities = [...FREQUENT, ...ROTATING[n % CYCLE_ROUNDS]!];
  const cleanups = await Promise.all(activities.map((activity) => runActivity(activity, round)));
  return async () => {
    await Promise.all(cleanups.map((cleanup) => cleanup()));
    await visitor.close();
  };
}

async function runActivity(activity: Activity, round: Omit<Round, 'defer'>): Promise<Cleanup> {
  const cleanups: Cleanup[] = [];
  await activity({ ...round, defer: (cleanup) => cleanups.unshift(cleanup) });
  return async () => {
    for (const cleanup of cleanups) await cleanup();
  };
}
