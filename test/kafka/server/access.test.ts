// Tokens, permissions and the audit log.
import { randomBytes } from 'node:crypto';
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { makeToken, tokenLine } from '../../../src/access/tokens.ts';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { API_VERSIONS, APIS } from '../../../src/kafka/requests/api-versions.ts';
import {
  ALTER_CONFIGS,
  DESCRIBE_CONFIGS,
  INCREMENTAL_ALTER_CONFIGS,
} from '../../../src/kafka/requests/configs.ts';
import {
  DELETE_GROUPS,
  DESCRIBE_GROUPS,
  LIST_GROUPS,
  OFFSET_DELETE,
} from '../../../src/kafka/requests/group-admin.ts';
import { DELETE_RECORDS, DESCRIBE_LOG_DIRS } from '../../../src/kafka/requests/storage.ts';
import { LIST_OFFSETS } from '../../../src/kafka/requests/list-offsets.ts';
import { HEARTBEAT, JOIN_GROUP, LEAVE_GROUP, SYNC_GROUP } from '../../../src/kafka/requests/membership.ts';
import { FETCH } from '../../../src/kafka/requests/fetch.ts';
import { METADATA } from '../../../src/kafka/requests/metadata.ts';
import { OFFSET_FETCH } from '../../../src/kafka/requests/offset-fetch.ts';
import { SASL_AUTHENTICATE, SASL_HANDSHAKE } from '../../../src/kafka/requests/sasl.ts';
import { DELETE_TOPICS } from '../../../src/kafka/requests/topics.ts';
import { endAll, type Server, temporaryFolder, until } from '../../support/sidecar.ts';
import {
  fetchRequest,
  ConnectionClosedError,
  type KafkaClient,
  plainCredentials,
  withSize,
} from '../support/client.ts';
import { commit, committed, joinGroup, joinRequest, nonMember } from '../support/groups.ts';
import { connectTo, createTopic, jsonLines, serveKafka, untilLogged } from '../support/server.ts';

const test = suite('kafka/server/access');
const { TOPIC_AUTHORIZATION_FAILED: FORBIDDEN, GROUP_AUTHORIZATION_FAILED } = KafkaCode;

const NAMES = ['root', 'writer', 'reader', 'viewer', 'outsider', 'revoked', 'demoted'] as const;
type Name = (typeof NAMES)[number];
const TOKENS = new Map(NAMES.map((name) => [name, makeToken(name, Infinity, randomBytes)]));
const RULES = [
  ...['produce', 'consume', 'admin'].flatMap((grant) => [
    `p, root, *, ${grant}`,
    `p, outsider, own*, ${grant}`,
  ]),
  'p, writer, orders*, produce',
  'p, viewer, orders*, read',
  ...['reader', 'revoked', 'demoted'].map((name) => `p, ${name}, orders*, consume`),
];

const folder = temporaryFolder();
let server: Server;
let root: KafkaClient;

function replaceFile(name: string, lines: readonly string[]): void {
  writeFileSync(join(folder, 'new'), lines.map((line) => `${line.trim()}\n`).join(''));
  renameSync(join(folder, 'new'), join(folder, name));
}

const tokenLines = (names: readonly Name[]): string[] =>
  names.map((name) => tokenLine(TOKENS.get(name)!.token));

async function connectAs(name: Name): Promise<KafkaClient> {
  const client = await connectTo(server);
  assert.is(await client.authenticate(TOKENS.get(name)!.secret), 0);
  return client;
}

const isClosedFirst = (response: Promise<unknown>): Promise<boolean> =>
  response.then(
    () => false,
    (error: unknown) => error instanceof ConnectionClosedError,
  );

function untilAudited(expected: Record<string, string>): Promise<unknown> {
  const matches = (line: Record<string, unknown>): boolean =>
    Object.entries(expected).every(([field, value]) => line[field] === value);
  return until(() => jsonLines(readFileSync(join(folder, 'audit'), 'utf8')).some(matches));
}

/** The responses to every kind of request that names a topic, by request. */
async function tryEverything(client: KafkaClient, name: string): Promise<Record<string, { error: number }>> {
  const listOffset = async (timestamp: number): Promise<{ error: number }> => {
    const { topics } = await client.call(LIST_OFFSETS, {
      topics: [{ name, partitions: [{ index: 0, timestamp }] }],
    });
    return topics[0]!.partitions[0]!;
  };
  const resources = [{ type: 2, name, keys: null }];
  const change = { type: 2, name, configs: [{ name: 'retention.ms', operation: 0, value: '-1' }] };
  return {
    metadata: (await client.metadata([name], true)).topics[0]!,
    produce: await client.produce(name, ['x']),
    fetch: await client.fetch(name, 0),
    latest: await listOffset(-1),
    byTime: await listOffset(0),
    configs: (await client.call(DESCRIBE_CONFIGS, { resources })).results[0]!,
    commit: { error: await commit(client, nonMember('trial'), name, 0) },
    committed: await committed(client, 'trial', name),
    join: await client.call(JOIN_GROUP, joinRequest('joined', [name])),
    alter: (await client.call(INCREMENTAL_ALTER_CONFIGS, { resources: [change], validateOnly: false }))
      .results[0]!,
    replace: (await client.call(ALTER_CONFIGS, { resources: [change], validateOnly: true })).results[0]!,
    trim: (
      await client.call(DELETE_RECORDS, {
        topics: [{ name, partitions: [{ index: 0, offset: 0 }] }],
        timeoutMs: 0,
      })
    ).topics[0]!.partitions[0]!,
    validate: await createTopic(client, { name }, true),
    create: await createTopic(client, { name }),
    delete: (await client.call(DELETE_TOPICS, { names: [name], timeoutMs: 30_000 })).topics[0]!,
  };
}

test.before(async () => {
  replaceFile('tokens', tokenLines(NAMES));
  replaceFile('policy', RULES);
  const args = ['--tokens', 'tokens', '--policy', 'policy', '--audit-log', 'audit', '--no-local-identity'];
  server = await serveKafka(args, { cwd: folder });
  root = await connectAs('root');
  await root.createTopics('orders', 'own');
  await root.produce('orders', ['a', 'b']);
});

test.after(endAll);

test('without a token, every request except ApiVersions and SASL closes the connection', async () => {
  const allowed = [API_VERSIONS.key, SASL_HANDSHAKE.key, SASL_AUTHENTICATE.key];
  for (const { key, name, versions } of APIS.values()) {
    if (allowed.includes(key)) continue;
    const client = await connectTo(server);
    assert.is((await client.call(API_VERSIONS, {})).error, 0);
    // Zero bytes are a valid body for every request.
    client.socket.write(withSize(Buffer.concat([Buffer.of(0, key, 0, versions[0])], 100)));
    assert.ok(await isClosedFirst(client.nextFrame()), name);
  }
  await untilLogged(server, 'kafka request refused', /must send a token/);
});

test('after version 0 of the handshake, the token is sent without a request header', async () => {
  for (const token of [TOKENS.get('reader')!.secret, 'wrong']) {
    const client = await connectTo(server);
    assert.equal(await client.call(SASL_HANDSHAKE, { mechanism: 'PLAIN' }, 0), {
      error: 0,
      mechanisms: ['PLAIN'],
    });
    client.socket.write(withSize(plainCredentials(token)));
    assert.is(await isClosedFirst(client.nextFrame()), token === 'wrong');
    if (token !== 'wrong') assert.equal((await client.fetch('orders', 0)).values, ['a', 'b']);
  }
});

test('a wrong token, mechanism or order of steps gets its error, and ends the connection', async () => {
  const credentials = plainCredentials(TOKENS.get('root')!.secret);
  const sendToken = async (client: KafkaClient): Promise<number> =>
    (await client.call(SASL_AUTHENTICATE, { credentials })).error;
  const attempts: [number, (client: KafkaClient) => Promise<number>][] = [
    [58, (client) => client.authenticate('sl_not_to_be_logged')],
    [58, (client) => client.authenticate('')],
    [33, async (client) => (await client.call(SASL_HANDSHAKE, { mechanism: 'SCRAM-SHA-256' })).error],
    [34, sendToken],
    [34, (client) => client.authenticate(TOKENS.get('reader')!.secret).then(() => sendToken(client))],
  ];
  for (const [code, attempt] of attempts) {
    const client = await connectTo(server);
    assert.is(await attempt(client), code);
    await client.closed;
  }
  await untilAudited({ event: 'not authenticated', from: '127.0.0.1' });
  assert.not.match(server.output.stderr + readFileSync(join(folder, 'audit'), 'utf8'), 'sl_');
});

test('each request needs its permission', async () => {
  const allowedFor = async (name: Name): Promise<string> => {
    const responses = Object.entries(await tryEverything(await connectAs(name), 'orders-2'));
    const allowed = responses.filter(
      ([, { error }]) => error !== FORBIDDEN && error !== GROUP_AUTHORIZATION_FAILED,
    );
    return allowed.map(([request, { error }]) => (error === 0 ? request : `${request}:${error}`)).join(' ');
  };
  await root.createTopics('orders-2');
  assert.is(await allowedFor('writer'), 'metadata produce latest configs validate:36 create:36');
  assert.is(
    await allowedFor('reader'),
    'metadata fetch latest byTime configs commit committed join:79 validate:36 create:36',
  );
  assert.is(await allowedFor('viewer'), 'metadata fetch latest byTime configs validate:36 create:36');
  assert.is(await allowedFor('outsider'), '');
  const writer = await connectAs('writer');
  assert.is(
    (await writer.metadata(['orders-3'], true)).topics[0]!.error,
    KafkaCode.UNKNOWN_TOPIC_OR_PARTITION,
  );
  assert.is((await createTopic(writer, { name: 'orders-3' })).error, FORBIDDEN);
  await untilLogged(server, 'kafka request refused', /"writer" needs admin/);
});

test('a forbidden log looks like one that does not exist, and is in no list', async () => {
  const outsider = await connectAs('outsider');
  const seenOf = async (name: string): Promise<string> =>
    JSON.stringify(await tryEverything(outsider, name)).replaceAll(name, 'NAME');
  assert.is(await commit(root, nonMember('private'), 'orders', 1), 0);
  assert.is(await seenOf('orders'), await seenOf('absent'));
  assert.is((await outsider.metadata(null)).topics.map(({ name }) => name).join(), 'own');
  assert.is((await outsider.fetch('orders', -1)).error, FORBIDDEN);
  assert.equal((await outsider.call(LIST_GROUPS, {})).groups, []);
  assert.equal((await outsider.call(OFFSET_FETCH, { group: 'private', topics: null })).topics, []);
  assert.equal((await root.fetch('orders', 0)).values, ['a', 'b']);
});

test("a forbidden client can neither see nor disturb another identity's member", async () => {
  const [reader, outsider] = [await connectAs('reader'), await connectAs('outsider')];
  const member = await joinGroup(reader, 'billing', ['orders']);
  assert.is(await commit(reader, member, 'orders', 1), 0);
  const names = ['billing'];
  assert.is((await outsider.call(DESCRIBE_GROUPS, { names })).groups[0]!.state, 'Dead');
  const errors = [
    (await outsider.call(DELETE_GROUPS, { names })).results[0]!.error,
    (await outsider.call(SYNC_GROUP, member)).error,
    (await outsider.call(HEARTBEAT, member)).error,
    await commit(outsider, member, 'orders', 0),
    (await outsider.call(LEAVE_GROUP, member)).error,
    (await outsider.call(JOIN_GROUP, joinRequest('billing', ['orders'], member.memberId))).error,
  ];
  assert.not.ok(errors.includes(0), String(errors));
  const impostor = await outsider.call(JOIN_GROUP, joinRequest('billing', ['own'], member.memberId));
  assert.is(impostor.error, KafkaCode.UNKNOWN_MEMBER_ID);
  assert.is((await reader.call(HEARTBEAT, member)).error, 0);
  assert.equal(await committed(reader, 'billing', 'orders'), { error: 0, offset: 1 });
  assert.is(await commit(reader, member, 'orders', 2), 0);
});

test("a topic's id, size and offsets are hidden from a client without a permission on it", async () => {
  const outsider = await connectAs('outsider');
  const { id } = (await root.metadata(['orders'])).topics[0]!;
  const [byId] = (await outsider.call(METADATA, { topics: [{ id }], allowsCreation: false })).topics;
  assert.equal([byId!.error, byId!.name], [KafkaCode.UNKNOWN_TOPIC_ID, null]);
  const fetched = await outsider.call(FETCH, fetchRequest({ [id]: 0 }), 15);
  assert.is(fetched.topics[0]!.partitions[0]!.error, FORBIDDEN);
  for (const topics of [null, [{ name: 'orders', partitions: [0] }]]) {
    const [dir] = (await outsider.call(DESCRIBE_LOG_DIRS, { topics })).dirs;
    assert.equal([dir!.topics.some(({ name }) => name === 'orders'), dir!.totalBytes], [false, -1]);
  }
  await commit(root, nonMember('private'), 'orders', 1);
  const deletion = { group: 'private', topics: [{ name: 'orders', partitions: [0] }] };
  assert.is((await outsider.call(OFFSET_DELETE, deletion)).error, KafkaCode.GROUP_ID_NOT_FOUND);
  assert.is((await root.call(OFFSET_FETCH, { group: 'private', topics: null })).topics.length, 1);
  assert.equal((await outsider.call(OFFSET_FETCH, { group: 'private', topics: null })).topics, []);
});

test('changes of topics and refused requests are audited', async () => {
  const log = 'audited';
  await createTopic(root, { name: log });
  await (await connectAs('reader')).produce(log, ['x']);
  await (await connectAs('writer')).fetch(log, 0);
  await tryEverything(await connectAs('outsider'), log);
  await tryEverything(root, log);
  for (const op of ['CREATE_LOG', 'ALTER_LOG', 'TRIM', 'DELETE_LOG']) {
    await untilAudited({ event: 'allowed', subject: 'root', mechanism: 'token', op, log });
    await untilAudited({ event: 'refused', subject: 'outsider', op, log });
  }
  for (const subject of ['reader', 'writer']) await untilAudited({ event: 'refused', subject, log });
});

test('a revoked token or a lost permission ends the connection, even during a Fetch', async () => {
  const [revoked, demoted] = [await connectAs('revoked'), await connectAs('demoted')];
  const isCutOff = isClosedFirst(revoked.fetch('orders', 2, { maxWaitMs: 30_000 }));
  const waiting = demoted.fetch('orders', 2, { maxWaitMs: 30_000 }).catch(() => null);
  await root.metadata(null);
  const remainingRules = RULES.filter((rule) => !rule.includes('demoted'));
  replaceFile('tokens', tokenLines(NAMES.filter((name) => name !== 'revoked')));
  replaceFile('policy', remainingRules);
  server.child.kill('SIGHUP');
  await Promise.all([revoked.closed, demoted.closed]);
  assert.ok(await isCutOff);
  assert.is((await waiting)?.error ?? FORBIDDEN, FORBIDDEN);
  assert.is(await (await connectTo(server)).authenticate(TOKENS.get('revoked')!.secret), 58);
  assert.is((await (await connectAs('demoted')).fetch('orders', 0)).error, FORBIDDEN);
  assert.is((await root.produce('orders', ['c'])).error, 0);
});

test.run();
