// `--private-network`: the defaults that it changes, the protections that it keeps, and the message of a
// server that listens on loopback in a container.
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { loadSettings } from '../../src/start/config.ts';
import { isPrivateAddress, sourceFilter } from '../../src/start/private-network.ts';
import { createLogger } from '../../src/text/logger.ts';
import {
  endAll,
  freeAddress,
  run,
  serve,
  skipUnless,
  spawnSidelog,
  temporaryFolder,
  until,
} from '../support/sidecar.ts';
import { canIsolate, Network } from '../support/network.ts';

const test = suite('--private-network');
test.after.each(endAll);

const settingsWith = (flags: Record<string, unknown>) =>
  loadSettings({ 'private-network': ['sidelog'], ...flags }, {});

function openness(flags: Record<string, unknown>): string[] {
  const settings = settingsWith(flags);
  return (['allowPlaintext', 'allowAnonymous', 'httpOpen'] as const).filter((key) => settings[key]);
}

test('it sets the listen address, the advertised address, the Host names and the cluster size', () => {
  const environment = { SIDELOG_PRIVATE_NETWORK: 'log,log.internal', SIDELOG_HTTP_HOST: 'proxy' };
  const { listen, advertise, httpHost, bootstrapExpect } = loadSettings({}, environment);
  assert.equal(listen, { host: '::', port: 8400 });
  assert.equal(advertise, { host: 'log', port: 8400 });
  assert.equal([httpHost, bootstrapExpect], [['proxy', 'log', 'log.internal'], 1]);
  assert.equal(settingsWith({ listen: '0.0.0.0:9000' }).advertise, { host: 'sidelog', port: 9000 });
  assert.equal(settingsWith({ advertise: 'n1:1' }).advertise, { host: 'n1', port: 1 });
});

test('it never bootstraps a node that has --join', () => {
  assert.is(settingsWith({ join: ['n1'] }).bootstrapExpect, null);
  assert.is(settingsWith({ join: ['n1'], 'bootstrap-expect': '3' }).bootstrapExpect, 3);
});

test('it does not weaken TLS, tokens, a policy or an explicit setting', () => {
  assert.equal(openness({}), ['allowPlaintext', 'allowAnonymous', 'httpOpen']);
  assert.equal(openness({ tokens: 't' }), ['allowPlaintext']);
  assert.equal(openness({ policy: 'p' }), ['allowPlaintext', 'allowAnonymous']);
  assert.equal(openness({ 'tls-dir': 'd' }), []);
  assert.equal(openness({ 'tls-cert': 'c', 'tls-key': 'k' }), ['allowAnonymous']);
  assert.equal(openness({ 'allow-anonymous': 'false' }), ['allowPlaintext']);
  assert.equal(openness({ 'no-local-identity': true }), ['allowPlaintext']);
});

test('it rejects a value that is not a host name', () => {
  for (const name of ['false', 'true', '0', 'sidelog:8400', 'http://sidelog', '*', '10.0.0.0/8']) {
    assert.throws(() => settingsWith({ 'private-network': [name] }), /is not a host name/, name);
  }
});

/** Starts a server on one host. The returned function runs curl on another host and returns the status. */
async function serveOnNetwork(args: readonly string[]) {
  const network = new Network();
  const [host, other] = [network.addHost(['sidelog', 'unlisted']), network.addHost(['app'])];
  await serve({ listen: null, args: ['--private-network', 'sidelog', ...args], ...host.runOptions });
  const program = ['curl', '--silent', '--noproxy', '*', '-o', '/dev/null', '-w', '%{http_code}'];
  const status = async (...words: string[]) => (await run(words, { program, ...other.runOptions })).stdout;
  return { host, other, status };
}

const STREAM = 'http://sidelog:8400/v1/stream/default';

test('another host can use the server, but not with a foreign Host or Origin header', async () => {
  if (!skipUnless(canIsolate(), 'network namespaces need root')) return;
  const { host, other, status } = await serveOnNetwork([]);
  assert.is(await status('-d', 'hello', STREAM), '204');
  assert.is((await run(['consume', 'default', '--to', 'sidelog'], other.runOptions)).stdout, 'hello\n');
  assert.is(await status('http://sidelog:8400/metrics'), '200');
  assert.is(await status('http://unlisted:8400/metrics'), '421');
  assert.is(await status('-d', 'x', STREAM.replace('sidelog', 'unlisted')), '421');
  assert.is(await status('-d', 'x', '-H', 'Origin: https://other.example', STREAM), '403');
  const adminCommand = ['log-level', 'debug', '--to'];
  assert.match((await run([...adminCommand, 'sidelog'], other.runOptions)).stderr, /admin/);
  const local = await run([...adminCommand, '127.0.0.1'], host.runOptions);
  assert.is(local.code, 0, local.stderr);
});

test('tokens and a policy still apply to another host', async () => {
  if (!skipUnless(canIsolate(), 'network namespaces need root')) return;
  const [tokens, policy] = ['tokens.csv', 'policy.csv'].map((name) => join(temporaryFolder(), name));
  const token = (await run(['token', 'create', 'app', '--tokens', tokens])).stdout.trim();
  writeFileSync(policy, 'p, app, default, produce\n');
  const { status } = await serveOnNetwork(['--tokens', tokens, '--policy', policy]);
  const bearer = ['-H', `Authorization: Bearer ${token}`];
  assert.is(await status('-d', 'x', STREAM), '401');
  assert.is(await status('http://sidelog:8400/metrics'), '403');
  assert.is(await status('-d', 'x', ...bearer, STREAM), '204');
  assert.is(await status(...bearer, STREAM), '403');
});

test('only addresses that the internet does not route are private', () => {
  const inside = [
    '127.0.0.1',
    '10.255.255.255',
    '172.16.0.0',
    '172.31.255.255',
    '192.168.0.1',
    '169.254.1.1',
  ];
  const forPods = ['100.64.0.0', '100.127.255.255', '198.19.0.1', '240.0.0.1'];
  const outside = [
    '9.255.255.255',
    '172.15.255.255',
    '172.32.0.0',
    '100.63.255.255',
    '100.128.0.0',
    '203.0.113.5',
  ];
  const andMapped = (addresses: string[]) => addresses.flatMap((address) => [address, `::ffff:${address}`]);
  for (const address of [...andMapped([...inside, ...forPods]), '::1', 'fc00::1', 'fdaa::3', 'fe80::1%eth0'])
    assert.ok(isPrivateAddress(address), address);
  for (const address of [
    ...andMapped(outside),
    '2001:db8::1',
    '64:ff9b::10.0.0.1',
    'fe00::1',
    '::',
    '',
    'localhost',
  ])
    assert.not.ok(isPrivateAddress(address), address);
});

test('a flood of public addresses writes few lines, each with the remedy', () => {
  const lines: string[] = [];
  const logger = createLogger((line) => lines.push(line) > 0, 'json', 'info');
  const accepts = sourceFilter(settingsWith({}), logger);
  for (let i = 0; i < 10_000; i++) assert.not.ok(accepts(`2001:db8::${i}`));
  assert.is(lines.length, 10);
  assert.match(lines[0], /"from":"2001:db8::0".*replace --private-network/);
  assert.ok(sourceFilter(loadSettings({}, {}), logger)('2001:db8::1'));
});

/** Sends a byte over TCP, and a datagram, to the server's port from the two source addresses in the arguments. */
const SEND = `const [, tcp, udp] = process.argv;
require('node:net').connect({ host: '127.0.0.1', port: 8400, localAddress: tcp }).on('error', () => {}).end('G');
const socket = require('node:dgram').createSocket('udp4');
socket.bind(0, udp, () => socket.send('x', 8400, '127.0.0.1', () => socket.close()));`;

/** A host in a namespace of its own, which also has addresses of the ranges for documentation. */
function hostWithPublicAddresses() {
  const { runOptions } = new Network().addHost(['sidelog']);
  for (const address of ['198.51.100.7', '198.51.100.8'])
    execFileSync('ip', ['-n', runOptions.netns, 'address', 'add', address, 'dev', 'lo']);
  const secret = join(temporaryFolder(), 'secret');
  writeFileSync(secret, '5e'.repeat(32), { mode: 0o600 });
  return { runOptions, args: ['--private-network', 'sidelog', '--cluster-secret-file', secret] };
}

test('connections and datagrams from a public address are refused, except on the port for probes', async () => {
  if (!skipUnless(canIsolate(), 'network namespaces need root')) return;
  const { runOptions, args } = hostWithPublicAddresses();
  const server = await serve({
    listen: null,
    args: [...args, '--metrics-listen', '0.0.0.0:9400'],
    ...runOptions,
  });
  const program = [
    'curl',
    '--silent',
    '--noproxy',
    '*',
    '-o',
    '/dev/null',
    '-w',
    '%{http_code}',
    '--interface',
  ];
  const status = async (from: string, url: string) =>
    (await run([from, url], { program, ...runOptions })).stdout;
  assert.is(await status('10.0.0.1', STREAM), '200');
  assert.is(await status('198.51.100.7', STREAM), '000');
  assert.is(await status('198.51.100.7', 'http://sidelog:9400/readyz'), '200');
  await run(['10.0.0.1', '198.51.100.8'], { program: [process.execPath, '--eval', SEND], ...runOptions });
  await until(() => /public address refused.*198\.51\.100\.8/.test(server.output.stderr));
  assert.match(server.output.stderr, /public address refused.*198\.51\.100\.7/);
});

test('a node that waits for its cluster also refuses a public address', async () => {
  if (!skipUnless(canIsolate(), 'network namespaces need root')) return;
  const { runOptions, args } = hostWithPublicAddresses();
  const flags = [...args, '--join', 'sidelog:8401', '--data-dir', temporaryFolder()];
  let log = '';
  spawnSidelog(['serve', ...flags], runOptions).stderr!.on('data', (text) => (log += text));
  await until(() => log.includes('waiting for a cluster'));
  await run(['198.51.100.7', '10.0.0.1'], { program: [process.execPath, '--eval', SEND], ...runOptions });
  await until(() => /public address refused.*198\.51\.100\.7/.test(log));
});

test('a server on loopback in a container says who can reach it', async () => {
  const server = await serve({ listen: await freeAddress(), env: { container: 'podman' } });
  await server.end();
  assert.match(server.output.stderr, /loopback in a container.*published ports.*--private-network NAME/);
});

test.run();
