// Commands whose identity service, a mock on loopback, is not ready at first.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { S3Mock } from '../../../support/s3-mock.ts';
import { endAll, run, serve, temporaryFolder } from '../../../support/sidecar.ts';

const test = suite('features/bucket/stores/identity-commands');
const FORWARD = ['--forward', 'hooks=http://127.0.0.1:9/'];
const agents = [];
let mock: S3Mock;

test.before(async () => {
  mock = await S3Mock.start();
});
test.after(async () => {
  await endAll();
  mock.close();
  for (const agent of agents) agent.close().closeAllConnections();
});

/** Returns an environment whose credential agent calls `fail` for its first four requests. */
async function withAgent(fail = (response) => response.destroy()) {
  const { AWS_ACCESS_KEY_ID: AccessKeyId, AWS_SECRET_ACCESS_KEY: SecretAccessKey, ...env } = mock.env;
  let requests = 0;
  const agent = createServer((_request, response) => {
    if (++requests <= 4) fail(response);
    else response.end(JSON.stringify({ AccessKeyId, SecretAccessKey }));
  });
  agents.push(agent);
  await once(agent.listen(0, '127.0.0.1'), 'listening');
  return { ...env, AWS_CONTAINER_CREDENTIALS_FULL_URI: `http://127.0.0.1:${agent.address().port}/` };
}

test('servers and every command wait for the identity service', async () => {
  const [node, pool] = [mock.url('node'), mock.url('pool')];
  const servers = [
    ['--bucket', node],
    ['--bucket-pool', pool, ...FORWARD],
  ];
  await Promise.all(servers.map(async (args) => (await serve({ args, env: await withAgent() })).end()));
  const commands = [
    ['bucket', 'check', node],
    ['bucket', 'show', node],
    ['bucket', 'drain', pool, ...FORWARD],
    ['restore', node, '--data-dir', join(temporaryFolder(), 'data')],
  ];
  const results = await Promise.all(commands.map(async (args) => run(args, { env: await withAgent() })));
  for (const { code, stderr } of results) {
    assert.is(code, 0, stderr);
    assert.is(stderr.match(/waiting up to 75 s for credentials/g).length, 1);
  }
});

test('a command does not wait after a refusal', async () => {
  const env = await withAgent((response) => response.writeHead(403).end('no role'));
  const { code, stderr } = await run(['bucket', 'check', mock.url('node')], { env });
  assert.is(code, 1);
  assert.match(stderr, '403 no role');
});

test.run();
