// `verify --accept-loss` on a directory with a bucket: real processes on a store that speaks S3.
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { readValues, withClient } from '../../support/clients.ts';
import { damageBatch, segmentsOf } from '../../support/damaged-files.ts';
import { S3Mock } from '../../support/s3-mock.ts';
import { endAll, type RunResult, run, type Server } from '../../support/sidecar.ts';
import { Prefix, post } from './processes.ts';

const test = suite('features/bucket/verify');
const VALUES = ['<record 0>', '<record 1>', '<record 2>'];
const DISK = ['--bucket-ack', 'disk'];
const DENIED = () => ({ status: 403, code: 'AccessDenied' });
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

async function stoppedNode(args: readonly string[] = []): Promise<string> {
  const server = await bucket.serve(args);
  for (const value of VALUES) await post(server, 'default', value);
  await server.end();
  return server.dataDir;
}

function acceptLoss(dataDir: string): Promise<RunResult> {
  return bucket.run('verify', '--accept-loss', '--data-dir', dataDir);
}

function valuesOf({ address }: Server): Promise<string[]> {
  return withClient(address, (client) => readValues(client, 'default'));
}

test('the command repairs what the bucket has, and accepts only the loss of the rest', async () => {
  const dataDir = await stoppedNode(DISK);
  const server = await bucket.serve(DISK, dataDir);
  mock.fault = DENIED;
  for (const value of ['<lost>', '<kept>']) await post(server, 'default', value);
  await server.end('SIGKILL');
  mock.fault = () => undefined;
  for (const value of [VALUES[1]!, '<lost>']) damageBatch(dataDir, 'default', value, 'body');
  const { code, stdout } = await acceptLoss(dataDir);
  assert.is(code, 0, stdout);
  assert.match(stdout, 'REPAIRED damaged entries were replaced');
  assert.equal(
    stdout.match(/DAMAGE .*\(offsets \d+/g)!.map((line) => line.at(-1)),
    ['3'],
  );
  await (await bucket.serve(DISK, dataDir)).end();
  const { address } = await bucket.serve();
  const consume = async (from: string, count: string): Promise<string> =>
    (await run(['consume', 'default', '--to', address, '--from', from, '--count', count])).stdout;
  assert.is(await consume('0', '3'), `${VALUES.join('\n')}\n`);
  assert.is(await consume('4', '1'), '<kept>\n');
});

test('without access to the bucket, the command accepts no loss, and the node repairs the log', async () => {
  const dataDir = await stoppedNode();
  damageBatch(dataDir, 'default', VALUES[1]!, 'body');
  const args = ['verify', '--accept-loss', '--data-dir', dataDir];
  const empty = await S3Mock.start();
  const atWrongEndpoint = await run(args, { env: empty.env }).finally(() => empty.close());
  assert.match(atWrongEndpoint.stdout, 'check the endpoint');
  mock.fault = DENIED;
  for (const { code, stdout } of [atWrongEndpoint, await acceptLoss(dataDir)]) {
    assert.is(code, 1);
    assert.match(stdout, 'the loss is not accepted, because the bucket may have the damaged entries');
    assert.not.match(stdout, 'ACCEPTED');
  }
  mock.fault = () => undefined;
  assert.equal(await valuesOf(await bucket.serve([], dataDir)), VALUES);
});

test('the command does not give up a log without segments if the bucket has its records', async () => {
  const dataDir = await stoppedNode();
  for (const segment of segmentsOf(dataDir, 'default')) rmSync(segment);
  const { code, stdout } = await acceptLoss(dataDir);
  assert.is(code, 1);
  assert.match(stdout, "move the log's folder out of logs/");
  assert.equal(await valuesOf(await bucket.serve([], dataDir)), VALUES);
});

test('the command repairs a deleted log too, so that it can be undeleted whole', async () => {
  const first = await bucket.serve();
  await bucket.run('log', 'create', 'orders', '--to', first.address);
  for (const value of VALUES) await post(first, 'orders', value);
  const [segment] = segmentsOf(first.dataDir, 'orders');
  const { logUid } = JSON.parse(
    (await bucket.run('log', 'delete', 'orders', '--json', '--to', first.address)).stdout,
  );
  await first.end();
  const path = segment.replace(`logs/${logUid}`, `trash/${logUid}`);
  writeFileSync(path, readFileSync(path, 'latin1').replace(VALUES[1], '<record X>'), 'latin1');
  const { code, stdout } = await acceptLoss(first.dataDir);
  assert.is(code, 0, stdout);
  assert.match(stdout, 'REPAIRED damaged entries were replaced');
  const { address } = await bucket.serve([], first.dataDir);
  await bucket.run('log', 'undelete', logUid, '--to', address);
  assert.equal(await withClient(address, (client) => readValues(client, 'orders')), VALUES);
});

test.run();
