// The health check, signals and exit settings of a standby, whether it was fenced or started as one.
import { execFile, spawn } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { dirname, join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { S3Mock } from '../../support/s3-mock.ts';
import {
  BUILT,
  cleanEnvironment,
  endAll,
  exitOf,
  run,
  type Server,
  spawnSidelog,
  temporaryFolder,
  until,
} from '../../support/sidecar.ts';
import { Prefix, post } from './processes.ts';

const test = suite('features/bucket/standby-process');
const WAIT_MS = 30_000;
const [, ...IMAGE_FLAGS] = JSON.parse(
  /^HEALTHCHECK .* CMD (.*)$/m.exec(readFileSync('deploy/docker/Dockerfile', 'utf8'))[1],
);

let mock: S3Mock;
let bucket: Prefix;

test.before.each(async () => {
  mock = await S3Mock.start();
  bucket = new Prefix(mock, 'shop');
});
test.after.each(async () => {
  await endAll();
  mock.close();
});

function health(dataDir: string, flags = IMAGE_FLAGS) {
  const env = cleanEnvironment({ SIDELOG_DATA_DIR: dataDir });
  return exitOf(execFile(process.execPath, [join(dirname(BUILT), 'health.cjs'), ...flags], { env }));
}

const flagsFor = (dataDir: string) => [
  '--data-dir',
  dataDir,
  '--listen',
  '127.0.0.1:0',
  '--bucket',
  bucket.url,
];

function logOf(child) {
  let text = '';
  child.stderr.on('data', (chunk) => (text += chunk));
  return { shows: (part: string) => until(() => text.includes(part), WAIT_MS) };
}

async function fencedNode(args: readonly string[] = []) {
  const node = await bucket.serve(args);
  await bucket.serve();
  await post(node, 'default', 'rejected').catch(() => {});
  await until(() => node.output.stderr.includes('"standing by"'), WAIT_MS);
  return node;
}

async function standbyDirectory() {
  const node = await fencedNode();
  assert.is(await node.end(), 0);
  return node.dataDir;
}

test("the image's check passes for a fenced node, and a readiness check does not", async () => {
  const { dataDir, address } = await fencedNode();
  assert.is(await health(dataDir), 0);
  assert.is(await health(dataDir, []), 1);
  assert.is((await run(['ready', '--to', address, '--or-standby'])).stdout, `${address} is a standby\n`);
  assert.is((await run(['ready', '--to', address])).code, 1);
});

test("the image's check fails while a node loads its bucket", async () => {
  mock.fault = () => 'hang';
  const dataDir = temporaryFolder();
  await logOf(spawnSidelog(['serve', ...flagsFor(dataDir)], { env: mock.env })).shows('opening the bucket');
  assert.is(await health(dataDir), 1);
});

test('a restarted standby is healthy, handles signals, and removes its socket at shutdown', async () => {
  const dataDir = await standbyDirectory();
  const socket = join(temporaryFolder(), 'socket');
  const standby = spawnSidelog(['serve', ...flagsFor(dataDir), '--unix-socket', socket], { env: mock.env });
  const log = logOf(standby);
  await log.shows('"standing by"');
  standby.kill('SIGHUP');
  standby.kill('SIGUSR2');
  await log.shows('SIGUSR2');
  assert.is(await health(dataDir), 0);
  standby.kill('SIGTERM');
  assert.is(await exitOf(standby), 0);
  assert.not.ok(existsSync(socket));
});

test('a restarted standby exits with its parent, or when it is idle', async () => {
  const flags = flagsFor(await standbyDirectory());
  const command = [process.execPath, BUILT, 'serve', ...flags, '--exit-with-parent'];
  const parent = spawn('sh', ['-c', '"$@" & wait', 'sh', ...command], {
    env: cleanEnvironment(mock.env),
    detached: true,
  });
  try {
    await logOf(parent).shows('"standing by"');
    parent.kill('SIGKILL');
    await until(() => parent.stderr.readableEnded, WAIT_MS);
  } finally {
    if (!parent.stderr.readableEnded) process.kill(-parent.pid, 'SIGKILL');
  }
  const idle = await bucket.run('serve', ...flags, '--exit-when-idle-after', '1s');
  assert.equal([idle.code, idle.stdout], [0, '']);
});

/** Each of these sends one request to a standby, and checks that it is rejected. */
const CLIENTS: Record<string, (standby: Server) => Promise<void>> = {
  async Kafka({ address }) {
    const apiVersions = Buffer.from('0000000a00120000000000010000', 'hex');
    const socket = connect(Number(address.split(':')[1]), '127.0.0.1').on('error', () => {});
    socket.resume().write(apiVersions);
    await new Promise((resolve) => socket.on('close', resolve));
    assert.is(socket.bytesRead, 0);
  },
  async SQS({ address }) {
    const headers = { 'x-amz-target': 'AmazonSQS.ListQueues', 'content-type': 'application/x-amz-json-1.0' };
    assert.is((await fetch(`http://${address}/`, { method: 'POST', headers, body: '{}' })).status, 503);
  },
  async 'a link'({ output }) {
    assert.is((await fetch(`http://${JSON.parse(output.stdout).linkAddress}/v1/link/token`)).status, 503);
  },
};

for (const [name, sendRequest] of Object.entries(CLIENTS)) {
  test(`a standby asks for the prefix after it has rejected a client of ${name}`, async () => {
    const secretFile = join(temporaryFolder(), 'secret');
    writeFileSync(secretFile, `${'a'.repeat(64)} *\n`, { mode: 0o600 });
    const standby = await fencedNode([
      '--kafka',
      '--link-listen',
      '127.0.0.1:0',
      '--link-secret-file',
      secretFile,
    ]);
    assert.equal(mock.keysUnder('shop/handovers/'), []);
    await sendRequest(standby);
    await until(() => mock.keysUnder('shop/handovers/').length > 0, WAIT_MS);
  });
}

test('sidelog run does not report success for an app that a standby never started', async () => {
  const standby = spawnSidelog(['run', ...flagsFor(await standbyDirectory()), '--', 'true'], {
    env: mock.env,
  });
  await logOf(standby).shows('"standing by"');
  standby.kill('SIGTERM');
  await exitOf(standby);
  assert.is(standby.signalCode, 'SIGTERM');
});

test.run();
