// A command loads what it needs, and a server what is set up or asked for.
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { allCommands, commandsOf } from '../../src/cli/commands.ts';
import { ConnectionClosedError, KafkaClient } from '../kafka/support/client.ts';
import { globSync } from '../support/glob.mjs';
import { BUILT, cleanEnvironment, endAll, freeAddress, run, serve } from '../support/sidecar.ts';
import { BUNDLE, LoadWatch, sourcesIn } from './loaded.ts';

const test = suite('light/loading');
test.after.each(endAll);

/** Each is the beginning of paths below src/, or one of Node's modules. */
const SERVER = [
  'sidecar.ts',
  'node/',
  'replica/',
  'raft/',
  'serve/',
  'features/groups/',
  'features/forwards/',
];
const CLUSTER = ['membership/', 'peers/peers.ts', 'node/cluster/own-catalog.ts', 'catalog/catalog.ts'];
const TLS = ['node:tls', 'access/certificate.ts', 'tls/trust.ts', 'tls/x509.ts', 'tls/der.ts'];
const FORWARDS = [
  'outbound/dial.ts',
  'features/forwards/targets/',
  'wiring/forwards/build.ts',
  'client/client.ts',
  'features/push/push.ts',
  'wiring/push/',
  'features/forwards/runner.ts',
  'features/forwards/setup.ts',
  'features/forwards/http-target/http-sender.ts',
];
const BUCKET = ['features/bucket/', 'features/bucket/stores/', 'wiring/bucket.ts'];
const FEATURE_ROUTES = ['http/groups/', 'http/forwards/table.ts', 'http/openapi/', 'http/sqs/front.ts'];
const CRON = ['features/cron/leader.ts', 'features/cron/timetable.ts'];
const SCHEDULES = ['features/schedules/leader.ts', 'features/schedules/core/'];
const OTHER_COMMANDS = ['cli/certs/certs.ts', 'cli/offline/', 'cli/bench/', 'cli/groups/'];

function checkAbsent(loaded: readonly string[], prefixes: readonly string[]): void {
  const all = sourcesIn(BUNDLE);
  for (const prefix of prefixes) {
    const matches = (path: string): boolean => path.startsWith(prefix);
    assert.ok(prefix.startsWith('node:') || all.some(matches), `the program has no ${prefix}`);
    assert.equal(loaded.filter(matches), [], `${prefix} is loaded: import it where it is first needed`);
  }
}

/** What a plain server has loaded once it has answered these paths. */
async function loadedByServer(...paths: string[]): Promise<string[]> {
  const watch = new LoadWatch();
  const server = await serve({ env: watch.env });
  for (const path of paths) assert.is((await fetch(`http://${server.address}${path}`)).status, 200, path);
  await server.end();
  return watch.loaded();
}

test('--version loads no command, no client and no server', async () => {
  const watch = new LoadWatch();
  assert.is((await run(['--version'], { env: watch.env })).code, 0);
  assert.ok(watch.loaded().includes('cli/main.ts'));
  checkAbsent(watch.loaded(), [
    ...SERVER,
    ...OTHER_COMMANDS,
    'client/',
    'cli/produce/produce.ts',
    'node:crypto',
  ]);
});

test('commands that talk to a server load neither the server nor each other', async () => {
  const { address } = await serve();
  for (const command of ['produce default a', 'consume default', 'log list', 'status', 'ready']) {
    const watch = new LoadWatch();
    const { code, stderr } = await run([...command.split(' '), '--to', address], { env: watch.env });
    assert.is(code, 0, stderr);
    checkAbsent(watch.loaded(), [
      ...SERVER,
      'cli/serve/serve.ts',
      'cli/certs/certs.ts',
      'cli/offline/',
      'cli/bench/',
    ]);
  }
});

test('an app that imports the client loads no server and no command', () => {
  const watch = new LoadWatch();
  execFileSync(process.execPath, ['-e', 'require(process.argv[1])', BUILT], {
    env: cleanEnvironment(watch.env),
  });
  assert.ok(watch.loaded().includes('client/client.ts'));
  checkAbsent(watch.loaded(), [...SERVER, 'cli/']);
});

test('a plain server that is probed loads no cluster, TLS, upstream, client, page or route', async () => {
  const loaded = await loadedByServer('/livez', '/readyz');
  assert.ok(loaded.includes('sidecar.ts') && loaded.includes('node:http'));
  checkAbsent(loaded, [
    ...CLUSTER,
    ...FORWARDS,
    ...BUCKET,
    ...SCHEDULES,
    ...CRON,
    ...FEATURE_ROUTES,
    ...OTHER_COMMANDS,
  ]);
  checkAbsent(loaded, [...TLS, 'http/live', 'http/routes.ts', 'monitor/metrics/', 'monitor/reports/']);
});

test('logs over HTTP and metrics load neither the routes of features nor the OpenAPI document', async () => {
  const loaded = await loadedByServer('/v1/logs/default/records', '/metrics', '/status');
  assert.ok(loaded.includes('http/routes.ts'));
  checkAbsent(loaded, ['http/streams/keyed/', 'features/key-streams/stream']);
  checkAbsent(loaded, ['serve/topics/growth', 'serve/topics/removal', 'serve/topics/settings']);
  checkAbsent(loaded, [...CLUSTER, ...FORWARDS, ...BUCKET, ...FEATURE_ROUTES, ...TLS, 'http/live']);
});

test('a server without a compacted log loads only the entry point of compaction', async () => {
  const loaded = await loadedByServer(
    '/v1/logs/default',
    '/v1/logs/default/compaction',
    '/metrics',
    '/status',
  );
  assert.equal(
    loaded.filter((path) => path.startsWith('features/compaction/')),
    ['features/compaction/service.ts'],
  );
});

test('without --kafka, a Kafka client is disconnected, and only the entry point of Kafka is loaded', async () => {
  const watch = new LoadWatch();
  const server = await serve({ env: watch.env });
  for (let i = 0; i < 2; i++) {
    const client = await KafkaClient.connect(server.address);
    assert.instance(await client.metadata(null).catch((error: unknown) => error), ConnectionClosedError);
  }
  assert.not.match(await (await fetch(`http://${server.address}/metrics`)).text(), /^sidelog_kafka/m);
  await server.end();
  assert.is(server.output.stderr.match(/"kafka is off"/g)?.length, 1);
  assert.equal(
    watch.loaded().filter((path) => /^(kafka\/|wiring\/kafka)/.test(path)),
    ['kafka/service.ts'],
  );
});

test('only a server with a forward to Kafka loads its code, and it does not load the front', async () => {
  const kafka = ['kafka-wire/', 'features/forwards/kafka-target/', 'features/forwards/targets/kafka/'];
  const loadedWith = async (url: string): Promise<string[]> => {
    const watch = new LoadWatch();
    await (await serve({ env: watch.env, args: ['--forward', `out=${url}`] })).end();
    return watch.loaded();
  };
  checkAbsent(await loadedWith('local://default'), kafka);
  const loaded = await loadedWith(`kafka://${await freeAddress()}`);
  assert.ok(kafka.every((prefix) => loaded.some((path) => path.startsWith(prefix))));
  checkAbsent(loaded, ['kafka/front.ts', 'kafka/requests/']);
});

test('every command is found by its first word', async () => {
  for (const { name } of await allCommands()) {
    const found = await commandsOf(name.split(' ')[0]!);
    assert.is(found.filter((command) => command.name === name).length, 1, name);
  }
});

test('the program is ASCII, so that a process keeps it in one byte for each character', () => {
  assert.is(/[\u0080-\uffff]/.exec(BUNDLE), null);
});

test('no source has what the build would alter: an exported variable, a raw string, an import without names', () => {
  const altered = /^export (let|var) |String\.raw|^import ['"]/m;
  assert.equal(
    globSync('src', '.ts').filter((path: string) => altered.test(readFileSync(path, 'utf8'))),
    [],
  );
});

test.run();
