// A forward to Kafka between real servers. The target is a partitioned topic of another sidelog.
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { makeToken, tokenLine } from '../../../../src/access/tokens.ts';
import { murmur2 } from '../../../../src/features/forwards/kafka-target/placement.ts';
import { KafkaClient } from '../../../kafka/support/client.ts';
import { readAll, withClient } from '../../../support/clients.ts';
import { run, serve } from '../../../support/in-process.ts';
import { proxyTo } from '../../../support/proxy.ts';
import { S3Mock } from '../../../support/s3-mock.ts';
import { endAll, freeAddress, temporaryFolder, until } from '../../../support/sidecar.ts';
import { fileWith } from '../http/support.ts';
import { checksum, drained, LOG, produce, series, statusWhen } from '../processes.ts';
import { kafkaFlags } from './flags.ts';

const test = suite('forwards/kafka/servers');
test.after.each(endAll);

const PARTITIONS = 3;
const numbered = (from: number, to: number) => series('a', from, to);

async function startHub(args: string[] = [], { listen, token }: { listen?: string; token?: string } = {}) {
  const hub = await serve({ listen, args: ['--kafka', ...args] });
  const command = ['log', 'create', LOG, '--partitions', String(PARTITIONS), '--to', hub.address];
  const created = await run(command, { env: token === undefined ? {} : { SIDELOG_TOKEN: token } });
  assert.is(created.code, 0, created.stderr);
  return hub;
}

async function checkHub({ address }, records, token?: string): Promise<void> {
  for (let partition = 0; partition < PARTITIONS; partition++) {
    const belongs = ({ key }) =>
      (murmur2(Buffer.from(key), 0, key.length) & 0x7fff_ffff) % PARTITIONS === partition;
    const found = await withClient({ address, token }, (client) => readAll(client, `${LOG}.p${partition}`));
    assert.is(checksum(found), checksum(records.filter(belongs)));
  }
}

const failureAt = async ({ address }, pattern: RegExp) =>
  (await statusWhen(address, ({ lastError }) => pattern.test(lastError))).lastError;

test('compressed records fill the partitions of a hub, and --drain waits for them', async () => {
  const hub = await startHub();
  const edge = await serve({
    ownProcess: true,
    args: [...kafkaFlags(hub.address, { compression: 'gzip', keepTimes: true }), '--drain', '30s'],
  });
  const records = numbered(0, 3000);
  await produce({ address: edge.address }, records);
  assert.is(await edge.end('SIGTERM'), 0);
  await checkHub(hub, records);
});

test('a server that continues from its bucket finishes the round whose response was lost', async () => {
  const [store, listen] = await Promise.all([S3Mock.start(), freeAddress()]);
  const proxy = await proxyTo(listen);
  const hub = await startHub(['--kafka-advertise', proxy.address], { listen });
  let isStored: () => void;
  const stored = new Promise<void>((resolve) => (isStored = resolve));
  proxy.onResponse = (chunk, { client }) =>
    proxy.writes.some((sent) => sent.includes('a-0')) ? isStored() : client.write(chunk);
  const options = {
    ownProcess: true,
    env: store.env,
    args: [...kafkaFlags(proxy.address, { keepTimes: true }), '--bucket', store.url('edge')],
  };
  const first = await serve(options);
  const records = numbered(0, 50);
  await produce({ address: first.address }, records);
  await stored;
  await first.end('SIGKILL');
  proxy.onResponse = null;
  const second = await serve(options);
  assert.is((await drained(second.address)).sent, 50);
  await checkHub(hub, records);
  await second.end('SIGKILL');
  store.close();
});

test('a wrong password, mechanism or topic says what to do, and a new password needs no restart', async () => {
  const { token, secret } = makeToken('edge', Infinity, randomBytes);
  const hub = await startHub(['--tokens', fileWith(tokenLine(token))], { token: secret });
  const file = join(temporaryFolder(), 'password');
  writeFileSync(file, 'a wrong secret\n');
  const sasl = { saslMechanism: 'plain', saslUser: 'edge', saslPasswordFile: file, keepTimes: true };
  const edge = await serve({ args: kafkaFlags(hub.address, sasl) });
  const scram = await serve({ args: kafkaFlags(hub.address, { ...sasl, saslMechanism: 'SCRAM-SHA-512' }) });
  const other = await startHub();
  const lost = await serve({ args: kafkaFlags(other.address, {}, 'typo') });
  await failureAt(edge, /rejected the login; check the forward's saslUser, saslPasswordFile/);
  await failureAt(scram, /does not offer scram-sha-512; set the forward's saslMechanism to one of: plain/);
  await failureAt(lost, /UNKNOWN_TOPIC_OR_PARTITION. Create the topic/);
  writeFileSync(file, `${secret}\n`);
  await produce({ address: edge.address }, numbered(0, 5));
  await drained(edge.address);
  await checkHub(hub, numbered(0, 5), secret);
  assert.not.match(edge.output.stderr, new RegExp(`wrong secret|${secret}`));
  assert.is((await fetch(`http://${other.address}/v1/logs/typo`)).status, 404);
});

test('an advertised address must be reachable, and on this host unless plaintext is allowed', async () => {
  for (const [advertised, pattern] of [
    [await freeAddress(), /leader of partition \d: .*ECONNREFUSED.*advertised\.listeners/],
    ['broker.invalid:9092', /leader of partition \d: records would go to another host unencrypted/],
  ] as const) {
    const hub = await startHub(['--kafka-advertise', advertised]);
    const edge = await serve({ args: kafkaFlags(hub.address) });
    await produce({ address: edge.address }, numbered(0, 1));
    assert.match(await failureAt(edge, pattern), advertised);
  }
});

test('a forward into its own log is refused at startup, or held if it uses another address', async () => {
  const listen = await freeAddress();
  const refused = await serve({ listen, args: ['--kafka', ...kafkaFlags(listen)] }).catch((error) => error);
  assert.match(refused.message, /leads back to log orders/);
  const edge = await serve({ listen, args: ['--kafka', ...kafkaFlags((await proxyTo(listen)).address)] });
  await produce({ address: listen }, numbered(0, 1));
  const { lastError, end } = await statusWhen(edge.address, ({ state }) => state === 'held');
  assert.match(lastError, /the target is orders itself/);
  assert.is(end, 1);
});

test('a closed port says what to check, and a topic without a forward gets a warning', async () => {
  const edge = await serve({ args: ['--kafka', ...kafkaFlags(await freeAddress())] });
  await failureAt(edge, /ECONNREFUSED.*check the address, and that the broker is running/);
  const client = await KafkaClient.connect(edge.address);
  await client.createTopics('payments');
  await until(() => /"kafka topic is not forwarded".*"payments"/.test(edge.output.stderr));
  client.close();
});

test.run();
