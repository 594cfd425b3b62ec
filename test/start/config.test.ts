// Settings: one table makes flags, variables, file keys, help and errors. Every setting is tried from
// every source, and every wrong one must name itself, the value and what is accepted.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { accepted, environmentName, flagName, loadSettings, SETTINGS, SettingError, unknownVariables } from '../../src/start/config.ts';
import type { Settings } from '../../src/start/config.ts';
import { checkCluster, checkReach, threadPoolSize } from '../../src/start/start-checks.ts';
import type { Reach } from '../../src/start/start-checks.ts';
import { temporaryFolder } from '../support/sidecar.ts';

const test = suite('config');

/** Forwards, mirrors and pushes have a syntax and tests of their own. */
const PLAIN_SETTINGS = SETTINGS.filter(({ key }) => !/^(forward|mirror|push)/.test(key));

/** Of each kind: texts that are taken, with what they mean, and texts that are not. */
const SAMPLES: Record<string, { good: [string, unknown][]; bad: string[] }> = {
  text: { good: [['some-name', 'some-name']], bad: ['with space', 'x'.repeat(201), 'ümlaut'] },
  path: { good: [['/some/where', '/some/where']], bad: [] },
  flag: { good: [['true', true], ['0', false], ['TRUE', true], ['no', false]], bad: ['maybe', '2'] },
  size: { good: [['1MiB', 1024 ** 2], ['2048KiB', 2 * 1024 ** 2]], bad: ['2,097,152', 'many', '-1', '1.5.5', '5 elephants'] },
  duration: { good: [['9s', 9000], ['8000ms', 8000]], bad: ['8,000', 'soon', '-1s', '1y'] },
  count: { good: [['1', 1]], bad: ['1.5', '-1', 'one', '1e3'] },
  address: {
    good: [['127.0.0.1:9', { host: '127.0.0.1', port: 9 }], ['[::1]:9', { host: '::1', port: 9 }], [':9', { host: '127.0.0.1', port: 9 }]],
    bad: ['localhost', '1.2.3.4:99999', '::1:9', 'a:b'],
  },
  choice: { good: [], bad: ['other'] },
  addresses: { good: [['a:1, b:2', ['a:1', 'b:2']], [':9', ['127.0.0.1:9']], ['a:1,b', ['a:1', 'b:8400']]], bad: ['a:b', 'a:1,b c'] },
  list: { good: [['a, b', ['a', 'b']], ['c', ['c']]], bad: [] },
};

/** What must be set as well, so that the rules between settings are content. */
const COMPANIONS: Partial<Record<keyof Settings, Record<string, string | string[]>>> = {
  bucketAck: { bucket: 's3://acme/shop' },
  bucketPool: { forward: ['hooks=http://127.0.0.1:9'] },
  tlsCert: { 'tls-key': 'k' },
  tlsKey: { 'tls-cert': 'c' },
  join: { 'insecure-peers': 'true' },
  clusterCa: { 'tls-cert': 'c', 'tls-key': 'k' },
  clientCa: { 'tls-dir': 'd' },
  crl: { 'tls-dir': 'd' },
  linkListen: { 'link-secret-file': 'links.txt' },
  kafkaAdvertise: { kafka: 'true' },
  kafkaAssignor: { kafka: 'true' },
  kafkaBrokers: { kafka: 'true' },
  kafkaGrowTopics: { kafka: 'true' },
  kafkaIgnorePartitions: { kafka: 'true' },
  maxBatch: { 'max-frame': '64MiB' },
  maxFrame: { 'max-batch': '64KiB' },
};
/** For bounds that the samples of their kind do not meet. */
const WITHIN: Partial<Record<keyof Settings, [string, unknown][]>> = {
  catchUpRate: [['9MiB', 9 * 1024 ** 2]],
  maxWaitingReads: [['512', 512]],
  memoryBudget: [['256MiB', 256 * 1024 ** 2]],
  writeBuffer: [['9MiB', 9 * 1024 ** 2]],
  maxIdempotencyKeys: [['2000000', 2_000_000]],
};

function goodFor(setting: (typeof SETTINGS)[number]): [string, unknown][] {
  if (setting.kind === 'choice') return setting.choices!.map((choice): [string, unknown] => [choice, choice]);
  return WITHIN[setting.key] ?? SAMPLES[setting.kind]!.good;
}

/** As parseArgs hands it over. */
function asFlag(kind: string, text: string, value: unknown): unknown {
  return kind === 'flag' || kind === 'list' || kind === 'addresses' ? value : text;
}

test('every setting is taken from a flag, from a variable and from the file', () => {
  for (const setting of PLAIN_SETTINGS) {
    const companions = COMPANIONS[setting.key] ?? {};
    for (const [text, value] of goodFor(setting)) {
      const flags = { ...companions, [flagName(setting.key)]: asFlag(setting.kind, text, value) };
      assert.equal(loadSettings(flags, {})[setting.key], value, `--${flagName(setting.key)} ${text}`);
      assert.equal(loadSettings(companions, { [environmentName(setting.key)]: text })[setting.key], value, environmentName(setting.key));
      const file = join(temporaryFolder(), 'config.json');
      for (const written of [text, ...(['address', 'size', 'duration'].includes(setting.kind) ? [] : [value])]) {
        writeFileSync(file, JSON.stringify({ [setting.key]: written }));
        assert.equal(loadSettings({ ...companions, config: file }, {})[setting.key], value, `${setting.key} in the file`);
      }
    }
  }
});

test('every setting refuses what it does not take, and says where it came from, what it was and what is accepted', () => {
  for (const setting of PLAIN_SETTINGS) {
    const beyond: string[] = [];
    const unit = { size: 'B', duration: 'ms' }[setting.kind as string] ?? '';
    if (setting.min !== undefined && setting.min > 0) beyond.push(`${setting.min - 1}${unit}`);
    if (setting.max !== undefined) beyond.push(`${setting.max + 1}${unit}`);
    for (const text of [...SAMPLES[setting.kind]!.bad, ...beyond]) {
      const message = `${environmentName(setting.key)}: "${text}" is not accepted; expected ${accepted(setting)}`;
      assert.throws(
        () => loadSettings({}, { [environmentName(setting.key)]: text }),
        (error: Error) => error instanceof SettingError && error.message === message,
        message,
      );
    }
    const file = join(temporaryFolder(), 'config.json');
    for (const value of [{ an: 'object' }, ...(['size', 'duration'].includes(setting.kind) ? [-1] : [])]) {
      writeFileSync(file, JSON.stringify({ [setting.key]: value }));
      const given = `--config ${file}: line 1: ${setting.key}: ${JSON.stringify(value)}`;
      const message = `${given} is not accepted; expected ${accepted(setting)}`;
      assert.throws(() => loadSettings({ config: file }, {}), (error: Error) => error instanceof SettingError && error.message === message, message);
    }
  }
});

test('a flag goes before a variable, a variable before the file, the file before the default', () => {
  const file = join(temporaryFolder(), 'config.json');
  writeFileSync(file, '{"idle":"6s","shutdownGrace":"3s","maxLogs":5}');
  const settings = loadSettings({ config: file, idle: '8s' }, { SIDELOG_IDLE: '7s', SIDELOG_SHUTDOWN_GRACE: '4s' });
  assert.is(settings.idle, 8000);
  assert.is(settings.shutdownGrace, 4000);
  assert.is(settings.maxLogs, 5);
  assert.is(settings.maxInflight, 1024);
  writeFileSync(file, '{"trashAfter":0,"shutdownGrace":0}');
  assert.equal([loadSettings({ config: file }, {}).trashAfter, loadSettings({ 'shutdown-grace': '0' }, {}).shutdownGrace], [0, 0], '0 needs no unit');
});

test("an empty variable is one that is not set, and other programs' variables are ignored", () => {
  // Kubernetes sets SIDELOG_PORT and SIDELOG_SERVICE_HOST where a service is called sidelog.
  const environment = { SIDELOG_IDLE: '', SIDELOG_PORT: 'tcp://10.0.0.1:8400', SIDELOG_SERVICE_HOST: '10.0.0.1' };
  const settings = loadSettings({}, environment);
  assert.is(settings.idle, 30_000);
  assert.equal(settings.listen, { host: '127.0.0.1', port: 8400 });
});

test('a file that is no object of known settings is refused', () => {
  const file = join(temporaryFolder(), 'config.json');
  const wrong: [string, RegExp][] = [
    ['{', /^--config .*config\.json: /],
    ['[]', /^--config .*config\.json: line 1: must be one JSON object of settings$/],
    ['{"dataDri":"x"}', /^--config .*config\.json: line 1: unknown setting "dataDri"; did you mean dataDir\?$/],
    ['{"colour":"x"}', /^--config .*config\.json: line 1: unknown setting "colour"; see: sidelog serve --help/],
  ];
  for (const [text, message] of wrong) {
    writeFileSync(file, text);
    assert.throws(() => loadSettings({ config: file }, {}), (error: Error) => error instanceof SettingError && message.test(error.message));
  }
  assert.throws(() => loadSettings({ config: '/nope.json' }, {}), /--config \/nope\.json: ENOENT/);
  assert.throws(() => loadSettings({ config: '/dev/zero' }, {}), /--config \/dev\/zero: is a device/);
});

test('what an editor puts in front of a file is passed over, and what is wrong in it is one line', () => {
  const path = join(temporaryFolder(), 'config.json');
  writeFileSync(path, '\uFEFF{"idle":"7s"}');
  assert.is(loadSettings({ config: path }, {}).idle, 7000);
  writeFileSync(path, '{"idle":\n"7s"\n');
  assert.throws(() => loadSettings({ config: path }, {}), (error: Error) => /^--config .*JSON.*$/.test(error.message));
});

test('a file may also be lines of settings, as a ConfigMap has them, and a wrong one is told with its number', () => {
  const path = join(temporaryFolder(), 'sidelog.yaml');
  const load = (text: string): Settings => {
    writeFileSync(path, text);
    return loadSettings({ config: path }, {});
  };
  const { idle, dataDir, listen, join: nodes, httpHost, insecurePeers, maxLogs, onMemberEvent } = load([
    '\uFEFF# A comment', '', 'idle: 7s   # behind a value, too', 'dataDir: /with space/and#', 'listen: "[::1]:9"', 'join: a:1, b:2',
    "httpHost: ' #'", 'insecurePeers: true\r', 'maxLogs: 5', 'onMemberEvent: "a" "b"', '  ',
  ].join('\n'));
  assert.equal([idle, dataDir, listen, nodes], [7000, '/with space/and#', { host: '::1', port: 9 }, ['a:1', 'b:2']]);
  assert.equal([httpHost, insecurePeers, maxLogs, onMemberEvent], [['#'], true, 5, '"a" "b"']);
  assert.is(load('# nothing\n').idle, 30_000);
  const wrong: [string, string][] = [
    ['idle: 7s\n\nidle: 8\n', 'line 3: idle is there twice'],
    ['# one\nidle: 8', 'line 2: idle: "8" is not accepted; expected a duration with its unit, such as 500ms, 30s or 1h (5s to 10m)'],
    ['idle:7s', 'line 1: expected a setting and its value, such as "idle: 30s"'],
    ['policy:\n', 'line 1: policy: "" is not accepted; expected a path'],
    ['dataDri: x', 'line 1: unknown setting "dataDri"; did you mean dataDir?'],
    ['__proto__: x', 'line 1: unknown setting "__proto__"; see: sidelog serve --help'],
  ];
  for (const [text, message] of wrong) {
    assert.throws(() => load(text), (error: Error) => error instanceof SettingError && error.message === `--config ${path}: ${message}`, message);
  }
});

test('a variable that looks like a setting and is none is told from those of others', () => {
  const environment = Object.fromEntries([
    'SIDELOG_DATADIR', 'SIDELOG_MAXBATCH', 'SIDELOG_DATA_DIR', 'SIDELOG_CONFIG', 'SIDELOG_TO', 'SIDELOG_TLS', 'SIDELOG_TLS_CA', 'SIDELOG_TOKEN', 'PATH',
    // What Kubernetes sets for a service called sidelog, or sidelog-main.
    'SIDELOG_SERVICE_HOST', 'SIDELOG_SERVICE_PORT_CLIENT', 'SIDELOG_PORT', 'SIDELOG_PORT_8400_TCP_ADDR', 'SIDELOG_MAIN_PORT_8400_TCP', 'SIDELOG_MAIN_SERVICE_HOST',
  ].map((name) => [name, 'x']));
  assert.equal(unknownVariables(environment), ['SIDELOG_DATADIR', 'SIDELOG_MAXBATCH']);
});

test('the thread pool is as large as libuv makes it, whatever the variable says', () => {
  const sizes: [string | undefined, number][] = [[undefined, 4], ['16', 16], ['1', 1], ['0', 1], ['foo', 1], ['', 1], ['8x', 8], ['-1', 1024], ['99999', 1024]];
  for (const [variable, size] of sizes) assert.is(threadPoolSize(variable), size, variable);
});

test('rules between settings name the flag that mends it', () => {
  const cases: [Record<string, unknown>, RegExp | null][] = [
    [{ 'tls-cert': 'c' }, /--tls-cert and --tls-key go together/],
    [{ 'max-batch': '8MiB' }, /--max-frame 4MiB is too small for --max-batch 8MiB; it must be at least 8200KiB/],
    [{ 'max-batch': '8MiB', 'max-frame': '8200KiB' }, null],
    [{ 'client-ca': 'a' }, /--client-ca needs --tls-cert and --tls-key/],
    [{ 'client-ca': 'a', 'tls-dir': 'd' }, null],
  ];
  for (const [flags, message] of cases) {
    if (message === null) loadSettings(flags, {});
    else assert.throws(() => loadSettings(flags, {}), message);
  }
});

test('a port that other hosts reach is refused once, with all that is missing and the commands that make it', () => {
  const folder = temporaryFolder();
  const used = join(folder, 'used');
  mkdirSync(used);
  writeFileSync(join(used, 'node.json'), '{}');
  const [nothing, all] = [{ hasTls: false, knowsClients: false, knowsNodes: false, certified: '' }, { hasTls: true, knowsClients: true, knowsNodes: false, certified: '' }];
  const check = (flags: Record<string, unknown>, reach: Reach): string => {
    try {
      checkReach(loadSettings({ 'data-dir': join(folder, 'new'), ...flags }, {}), reach);
      return '';
    } catch (error) {
      assert.instance(error, SettingError);
      return (error as Error).message;
    }
  };
  for (const host of ['127.9.9.9', '[::1]', 'localhost']) assert.is(check({ listen: `${host}:1` }, nothing), '');
  const message = check({ listen: '[::]:1' }, nothing);
  assert.match(message, 'missing: TLS; certificates that tell who a client is; --advertise, because [::]:1 is no address that other nodes can dial; --bootstrap-expect 1');
  assert.match(message, '  sidelog certs init --host NAME');
  assert.match(message, '  sidelog serve --listen [::]:1 --tls-dir certs --advertise NAME:1 --bootstrap-expect 1\n');
  const three = { join: 'a:1,b:1,c:1', 'bootstrap-expect': '3' };
  assert.match(check({ listen: 'a:1', ...three }, nothing), /that tell who is a node of the cluster\. Do[^]*certs issue server OTHER[^]*serve --listen a:1 --tls-dir certs\n/);
  assert.is(check({ listen: 'a:1', ...three }, { ...all, knowsNodes: true }), '');
  const named = (certified: string) => () => checkCluster(loadSettings({ 'node-name': 'n2', ...three }, {}), { ...all, knowsNodes: true, certified });
  named('n2')();
  assert.throws(named('n1'), /one of the node n1, so the others will not take this one for n2: leave out --node-name/);
  assert.throws(named(''), /one of no node.*make one with: sidelog certs issue server n2/);
  const far = { listen: '0.0.0.0:1' };
  assert.is(check({ ...far, 'bootstrap-expect': '1' }, all), '');
  assert.is(check({ ...far, 'data-dir': used }, all), '');
  assert.is(check({ ...far, 'data-dir': used, 'allow-plaintext': true, 'allow-anonymous': true }, nothing), '');
  assert.match(check({ ...far, 'data-dir': used, 'allow-plaintext': true }, nothing), 'missing: certificates that tell who a client is; --adv');
  assert.match(check({ ...far, 'data-dir': used }, { ...all, knowsClients: false }), 'missing: certificates that tell who a client is; --adv');
  assert.not.match(check(far, all), 'certs init');
  assert.match(check({ 'no-local-identity': true }, nothing), /nobody who could connect/);
});

test('the names of a setting\'s sources follow from its key', () => {
  assert.is(flagName('tlsCert'), 'tls-cert');
  assert.is(environmentName('tlsCert'), 'SIDELOG_TLS_CERT');
  assert.is(new Set(SETTINGS.map(({ key }) => key)).size, SETTINGS.length);
});

test.run();
