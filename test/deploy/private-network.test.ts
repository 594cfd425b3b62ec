// `--private-network`: the defaults that it changes, the protections that it keeps, and the message of a
// server that listens on loopback in a container.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { loadSettings } from '../../src/start/config.ts';
import { endAll, freeAddress, run, serve, skipUnless, temporaryFolder } from '../support/sidecar.ts';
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

test('a server on loopback in a container says who can reach it', async () => {
  const server = await serve({ listen: await freeAddress(), env: { container: 'podman' } });
  await server.end();
  assert.match(server.output.stderr, /loopback in a container.*published ports.*--private-network NAME/);
});

test.run();
