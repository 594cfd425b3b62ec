// A forward to a real broker with TLS, SASL, permissions and quotas, and beside the records of another producer.
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { fileWith } from '../../../features/forwards/http/support.ts';
import { kafkaFlags } from '../../../features/forwards/kafka/flags.ts';
import { drained, produce, statusWhen } from '../../../features/forwards/processes.ts';
import { endAll, run, serve, temporaryFolder } from '../../../support/sidecar.ts';
import { freePorts } from '../broker.mjs';
import { KCAT, loadKafkajs } from '../programs.mjs';
import { onFirstUse, RealKafka, runTool } from './real.ts';

const test = suite('kafka/forward/security');
const PASSWORD = 'p w#d';
const SESSION_MS = 2000;
const MODULES = 'org.apache.kafka.common.security';

let kafka: RealKafka;
let tlsDir: string;
let mtls: string;
let sasl: string;
let topics = 0;

async function startKafka(): Promise<void> {
  tlsDir = join(temporaryFolder(), 'certs');
  assert.is((await run(['certs', 'init', '--dir', tlsDir])).code, 0);
  const pem = (name: string): string => readFileSync(join(tlsDir, `${name}.pem`), 'utf8');
  [mtls, sasl] = (await freePorts(2)).map((port) => `localhost:${port}`);
  const users = ['ada', 'slow'].map((name) => `user_${name}="${PASSWORD}"`).join(' ');
  const properties = {
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL,SASL_SSL:SASL_SSL',
    'ssl.keystore.type': 'PEM',
    'ssl.keystore.location': fileWith(pem('server-key') + pem('server')),
    'ssl.truststore.type': 'PEM',
    'ssl.truststore.location': join(tlsDir, 'ca.pem'),
    'listener.name.ssl.ssl.client.auth': 'required',
    'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256,SCRAM-SHA-512',
    'listener.name.sasl_ssl.plain.sasl.jaas.config': `${MODULES}.plain.PlainLoginModule required ${users};`,
    'listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config': `${MODULES}.scram.ScramLoginModule required;`,
    'listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config': `${MODULES}.scram.ScramLoginModule required;`,
    'connections.max.reauth.ms': SESSION_MS,
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'allow.everyone.if.no.acl.found': true,
    'super.users': 'User:ANONYMOUS',
    'quota.window.num': 2,
  };
  const listeners = [`SSL://${mtls}`, `SASL_SSL://${sasl}`].map((one): [string, string] => [one, one]);
  kafka = await RealKafka.start(1, properties, () => listeners);
  const configure = (user: string, config: string): Promise<string> =>
    runTool(
      'org.apache.kafka.tools.ConfigCommand',
      '--bootstrap-server',
      kafka.addresses[0],
      '--alter',
      '--user',
      user,
      '--add-config',
      config,
    );
  await configure('a=b,c', `SCRAM-SHA-256=[password=${PASSWORD}]`);
  await configure('ada', `SCRAM-SHA-512=[iterations=8192,password=${PASSWORD}]`);
  await configure('slow', 'producer_byte_rate=6000');
}

const isReady = onFirstUse(startKafka);

test.after(async () => {
  await kafka?.stop();
  await endAll();
});

const login = (saslMechanism: string, saslUser = 'ada', password = PASSWORD) => ({
  tlsCa: join(tlsDir, 'ca.pem'),
  saslMechanism,
  saslUser,
  saslPasswordFile: fileWith(`${password}\n`),
});

const numbered = (count: number, size = 0) =>
  Array.from({ length: count }, (_, i) => ({
    key: 'é'.repeat(i % 3) + i * 7919,
    value: String(i).padEnd(size),
  }));

/** Starts an edge that forwards to a new topic. */
async function startEdge(address: string, options = {}, prepare = async (_topic: string) => {}) {
  const topic = `topic-${topics++}`;
  await kafka.createTopic(topic, 5);
  await prepare(topic);
  const edge = await serve({ args: kafkaFlags(address, options, topic) });
  /** Resolves with the status once Kafka has these further records. */
  const deliver = async (records) => {
    const before = (await kafka.read(topic)).length;
    await produce({ address: edge.address }, records);
    const status = await drained(edge.address);
    assert.is((await kafka.read(topic)).length, before + records.length);
    return status;
  };
  return { edge, topic, deliver };
}

function allow(user: string, operation: string) {
  const { AclOperationTypes, AclPermissionTypes, AclResourceTypes, ResourcePatternTypes } = loadKafkajs();
  const rule = {
    principal: `User:${user}`,
    host: '*',
    operation: AclOperationTypes[operation],
    permissionType: AclPermissionTypes.ALLOW,
  };
  const resource = {
    resourceType: AclResourceTypes.TOPIC,
    resourcePatternType: ResourcePatternTypes.LITERAL,
  };
  return async (resourceName: string): Promise<void> => {
    await kafka.administer((admin) => admin.createAcls({ acl: [{ ...rule, ...resource, resourceName }] }));
  };
}

test('mTLS, PLAIN and both kinds of SCRAM deliver, also after the SASL session has expired', async () => {
  if (!(await isReady())) return;
  const ways = [
    [mtls, { tlsDir }],
    [sasl, login('plain')],
    [sasl, login('scram-sha-256', 'a=b,c')],
    [sasl, login('scram-sha-512')],
  ] as const;
  for (const [address, options] of ways) {
    const { edge, deliver } = await startEdge(address, options);
    // A new broker refuses the first request for a producer id.
    const before = await deliver(numbered(20));
    await delay(SESSION_MS + 200);
    assert.is((await deliver(numbered(20))).failures, before.failures, edge.output.stderr);
    await edge.end();
  }
});

test('each mistake in the settings has its own advice', async () => {
  if (!(await isReady())) return;
  const tlsCa = join(tlsDir, 'ca.pem');
  const mistakes = [
    [sasl, login('plain', 'ada', 'a wrong secret'), /rejected the login; check/],
    [sasl, login('scram-sha-512', 'ada', 'a wrong secret'), /rejected the login; check/],
    [sasl, { tlsCa }, /if it requires SASL, set/],
    [sasl, {}, /expects TLS|requires TLS/],
    [sasl, { tlsServername: 'localhost' }, /set the forward's tlsCa/],
    [sasl, { ...login('plain'), tlsServername: 'other.example' }, /a name that the certificate covers/],
    [mtls, { tlsCa }, /tlsCert/],
    [mtls, { ...login('plain'), tlsDir }, /has no SASL/],
    [kafka.addresses[0], { tlsCa }, /if the broker has no TLS/],
  ] as const;
  for (const [address, options, advice] of mistakes) {
    const { edge } = await startEdge(address, options);
    const { lastError } = await statusWhen(edge.address, ({ state }) => state === 'retrying');
    assert.match(lastError, advice, lastError);
    assert.not.match(edge.output.stderr, /wrong secret|p w#d/);
    await edge.end();
  }
});

test('a missing topic is not created, and a missing permission is retried until it is granted', async () => {
  if (!(await isReady())) return;
  const lost = await serve({ args: kafkaFlags(kafka.addresses, {}, 'typo') });
  await statusWhen(
    lost.address,
    ({ failures, lastError }) => failures > 2 && /Create the topic/.test(lastError),
  );
  assert.not.ok((await kafka.administer((admin) => admin.listTopics())).includes('typo'));
  await lost.end();
  const { edge, topic } = await startEdge(sasl, login('plain'), allow('ada', 'DESCRIBE'));
  await produce({ address: edge.address }, [{ value: 'old', clientTime: Date.now() - 2 * 3_600_000 }]);
  await statusWhen(edge.address, ({ lastError }) => /TOPIC_AUTHORIZATION_FAILED.*Grant/.test(lastError));
  await allow('ada', 'WRITE')(topic);
  assert.match((await drained(edge.address)).lastError, /assumes .* ten minutes/);
  assert.is((await kafka.read(topic)).length, 1);
  await edge.end();
});

test('a throttle that is longer than the timeout causes no failure', async () => {
  if (!(await isReady())) return;
  const { edge, deliver } = await startEdge(sasl, { ...login('plain', 'slow'), timeout: '1500ms' });
  const before = await deliver(numbered(1));
  const startMs = performance.now();
  assert.is((await deliver(numbered(50, 1000))).failures, before.failures, edge.output.stderr);
  assert.ok(performance.now() - startMs > 3000, 'the broker has throttled the forward');
  await edge.end();
});

test("both partitioners agree with librdkafka's, with gzip and without idempotence too", async () => {
  if (!(await isReady())) return;
  const ways = [
    ['murmur2_random', { compression: 'gzip' }],
    ['consistent_random', { partitioner: 'crc32', idempotence: false }],
  ] as const;
  for (const [partitioner, options] of ways) {
    const { edge, topic, deliver } = await startEdge(kafka.addresses[0], options);
    const records = numbered(300);
    await deliver(records);
    const input = records.map(({ key, value }) => `${key}:${value}\n`).join('');
    execFileSync(
      KCAT,
      ['-P', '-b', kafka.addresses[0], '-t', topic, '-K:', '-X', `topic.partitioner=${partitioner}`],
      { input },
    );
    const found = (await kafka.read(topic)).map(
      ({ partition, key, payload }) => `${partition} ${key} ${payload}`,
    );
    assert.equal([found.length, new Set(found).size], [600, 300]);
    await edge.end();
  }
});

test.run();
