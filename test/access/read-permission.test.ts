// The permission `read` returns records through every interface, and stores nothing. policy.test.ts checks each op.
import assert from 'node:assert/strict';
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import { type Client, connect } from '../../src/client/client.ts';
import { KafkaCode } from '../../src/kafka-wire/errors.ts';
import { HEARTBEAT, JOIN_GROUP } from '../../src/kafka/requests/membership.ts';
import { FilePolicy } from '../../src/serve/permissions/policy.ts';
import { parseRules } from '../../src/serve/permissions/rules.ts';
import { commit, joinRequest, nonMember } from '../kafka/support/groups.ts';
import { connectTo } from '../kafka/support/server.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, type Server, temporaryFolder } from '../support/sidecar.ts';

const test = suite('access/read-permission');
const RULES = ['boss, *, admin', 'boss, *, produce', 'boss, *, consume', 'viewer, *, read'];
const cwd = temporaryFolder();
const tokens: Record<string, string> = {};
let server: Server;
let boss: Client;

test.before(async () => {
  for (const name of ['boss', 'viewer', 'restorer'])
    tokens[name] = (await run(['token', 'create', name], { cwd })).stdout.trim();
  const rules = [...RULES, 'restorer, *, admin', 'restorer, own, read'];
  writeFileSync(join(cwd, 'policy.csv'), rules.map((rule) => `p, ${rule}\n`).join(''));
  server = await serve({ cwd, args: ['--tokens', 'tokens.csv', '--policy', 'policy.csv', '--kafka'] });
  boss = await connect({ address: server.address, token: tokens.boss });
  await boss.produce('default', { value: 'a' });
});
test.after(async () => {
  await boss.close();
  await endAll();
});

const as = (name: string, ...words: string[]) =>
  run([...words, '--to', server.address, `--token=${tokens[name]}`]);

function send(name: string, method: string, path: string, body?: object, headers = {}): Promise<Response> {
  return fetch(`http://${server.address}${path}`, {
    method,
    body: JSON.stringify(body),
    headers: { authorization: `Bearer ${tokens[name]}`, 'content-type': 'application/json', ...headers },
  });
}

test('the commands and HTTP read records and positions, and store no position', async () => {
  assert.equal((await as('boss', 'position', 'put', 'default', 'shipper', '0')).code, 0);
  const positions = async () => (await send('viewer', 'GET', '/v1/logs/default/positions')).json();
  const before = await positions();
  assert.match(JSON.stringify(before), /shipper/);
  assert.equal((await as('viewer', 'consume', 'default')).stdout, 'a\n');
  assert.match((await as('viewer', 'consume', 'default', '--position', 'shipper')).stderr, /needs consume/);
  for (const path of ['/v1/logs/default/records?from=earliest', '/v1/stream/default', '/metrics'])
    assert.equal((await send('viewer', 'GET', path)).status, 200, path);
  assert.equal(
    (await send('viewer', 'PUT', '/v1/logs/default/positions/shipper', { offset: 1 })).status,
    403,
  );
  assert.equal((await send('viewer', 'POST', '/v1/spool/absent', {})).status, 403);
  assert.equal((await send('viewer', 'PUT', '/v1/stream/absent')).status, 403);
  assert.deepEqual(await positions(), before);
});

test('SQS receives no message', async () => {
  const sqs = (name: string, action: string, input: object) => {
    const headers = { 'x-amz-target': `AmazonSQS.${action}`, 'content-type': 'application/x-amz-json-1.0' };
    return send(name, 'POST', '/', input, headers);
  };
  const { QueueUrl } = await (await sqs('boss', 'CreateQueue', { QueueName: 'queue' })).json();
  await sqs('boss', 'SendMessage', { QueueUrl, MessageBody: 'job' });
  assert.match(await (await sqs('viewer', 'ReceiveMessage', { QueueUrl })).text(), /needs consume/);
  assert.equal((await (await sqs('boss', 'ReceiveMessage', { QueueUrl })).json()).Messages.length, 1);
});

test('a Kafka client fetches, but neither joins, commits nor creates the log of the groups', async () => {
  const logs = () => readdirSync(join(server.dataDir, 'logs'));
  const before = logs();
  const client = await connectTo(server);
  assert.equal(await client.authenticate(tokens.viewer!), 0);
  assert.deepEqual((await client.fetch('default', 0)).values, ['a']);
  assert.equal(await commit(client, nonMember('g'), 'default', 1), KafkaCode.TOPIC_AUTHORIZATION_FAILED);
  const { error } = await client.call(JOIN_GROUP, joinRequest('g', ['default']));
  assert.equal(error, KafkaCode.GROUP_AUTHORIZATION_FAILED);
  assert.notEqual((await client.call(HEARTBEAT, { group: 'g', memberId: 'm', generation: 1 })).error, 0);
  assert.deepEqual(logs(), before);
});

test('an administrator cannot read a log by undeleting it under a name that it may read', async () => {
  await boss.logs.create('secret');
  const { logUid } = await boss.logs.describe('secret');
  await boss.logs.delete('secret');
  const restorer = await connect({ address: server.address, token: tokens.restorer });
  await assert.rejects(restorer.logs.restore('own', logUid), /needs read/).finally(() => restorer.close());
});

test('a change from consume to read closes connections, and the reverse does not', () => {
  const hasLost = (before: string, after: string): boolean =>
    new FilePolicy(parseRules(`p, app, ${before}`)).replace(parseRules(`p, app, ${after}`))('app');
  assert.equal(hasLost('shop, consume', 'shop, read'), true);
  assert.equal(hasLost('shop, read', 'shop*, produce'), true);
  assert.equal(hasLost('shop, read', 'shop*, consume'), false);
});

test.run();
