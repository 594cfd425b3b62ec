// A node with a bucket starts with a damaged log: real processes on a store that speaks S3.
import { existsSync, readFileSync, renameSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { readValues, withClient } from '../../support/clients.ts';
import {
  damageBatch,
  folderOf,
  loseEnd,
  loseMark,
  segmentsOf,
  valuesSetAside,
} from '../../support/damaged-files.ts';
import { S3Mock } from '../../support/s3-mock.ts';
import { endAll, run, type Server, serve, temporaryFolder, until } from '../../support/sidecar.ts';
import { Prefix, post, uidOf } from './processes.ts';

const test = suite('features/bucket/unknown-end');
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

const VALUES = Array.from({ length: 10 }, (_, i) => `<record ${i}>`);
const UPLOADED_COUNT = 6;
const DISK = ['--bucket-ack', 'disk'];

function valuesOf({ address }: Server, log: string): Promise<string[]> {
  return withClient(address, (client) => readValues(client, log));
}

async function appendToBoth({ address }: Server, values: readonly string[]): Promise<void> {
  await withClient(address, async (client) => {
    for (const log of ['default', 'other']) for (const value of values) await client.produce(log, { value });
  });
}

/** Returns the directory of a killed node that has acknowledged all values in two logs. */
async function killedNode(args: readonly string[]): Promise<string> {
  const first = await bucket.serve(args);
  await withClient(first.address, (client) => client.logs.create('other'));
  await appendToBoth(first, VALUES.slice(0, UPLOADED_COUNT));
  await first.end();
  const second = await bucket.serve(args, first.dataDir);
  // With `disk`, the later values are acknowledged although the bucket does not get them.
  if (args === DISK) mock.fault = () => ({ status: 403, code: 'AccessDenied' });
  await appendToBoth(second, VALUES.slice(UPLOADED_COUNT));
  await second.end('SIGKILL');
  mock.fault = () => undefined;
  return first.dataDir;
}

/** Makes the end unknown, and leaves only so many records readable. */
function loseRecords(dataDir: string, keptCount: number): void {
  const segment = segmentsOf(dataDir, 'default').at(-1)!;
  truncateSync(segment, readFileSync(segment).indexOf(VALUES[keptCount]!));
  loseEnd(dataDir, 'default');
}

/** Checks that only the damaged log is read-only, follows the remedy, and returns the restarted node. */
async function followRemedy(dataDir: string, readableEnd: number, args = DISK): Promise<Server> {
  const server = await bucket.serve(args, dataDir);
  const event = await until(() => /^.*log is not uploaded.*$/m.exec(server.output.stderr)?.[0]);
  assert.match(event, `up to offset ${readableEnd}, the bucket has it up to offset ${UPLOADED_COUNT}`);
  assert.match(event, 'verify --accept-loss');
  assert.match(await (await post(server, 'default', 'refused')).text(), 'verify --accept-loss');
  assert.is((await post(server, 'other', 'meanwhile')).status, 200);
  await server.end();
  assert.not.ok(existsSync(join(dataDir, 'set-aside')));
  const { stdout } = await run(['verify', '--accept-loss', '--data-dir', dataDir]);
  assert.match(stdout, /accepted/i);
  return bucket.serve(args, dataDir);
}

/** Checks the records on the node, and on a successor that has only the bucket. */
async function continuesWith(
  server: Server,
  values: readonly string[],
  others: readonly string[],
): Promise<void> {
  assert.is((await post(server, 'default', 'next')).status, 200);
  assert.equal(await valuesOf(server, 'default'), [...values, 'next']);
  assert.equal(await valuesOf(server, 'other'), others);
  assert.is(await server.end(), 0);
  const successor = await bucket.serve();
  assert.equal(await valuesOf(successor, 'default'), [...values, 'next']);
  assert.equal(await valuesOf(successor, 'other'), others);
}

test('if every acknowledgment waited for the bucket, the log is downloaded and its files are set aside', async () => {
  const dataDir = await killedNode([]);
  const uid = folderOf(dataDir, 'default').slice(-32);
  loseRecords(dataDir, 8);
  const server = await bucket.serve([], dataDir);
  assert.is(await uidOf(server, 'default'), uid);
  await continuesWith(server, VALUES, VALUES);
  assert.equal(await valuesSetAside(dataDir, 'default'), VALUES.slice(0, 8));
});

test('the log is also downloaded if only its durable mark is lost', async () => {
  const dataDir = await killedNode([]);
  loseMark(dataDir, 'default');
  await continuesWith(await bucket.serve([], dataDir), VALUES, VALUES);
  assert.equal(await valuesSetAside(dataDir, 'default'), VALUES);
});

test('with --bucket-ack disk, the remedy keeps the local records that the bucket lacks', async () => {
  const dataDir = await killedNode(DISK);
  loseRecords(dataDir, 8);
  await continuesWith(await followRemedy(dataDir, 8), VALUES.slice(0, 8), [...VALUES, 'meanwhile']);
});

test('with --bucket-ack disk, the remedy downloads the records that only the bucket has', async () => {
  const dataDir = await killedNode(DISK);
  loseRecords(dataDir, 3);
  const values = VALUES.slice(0, UPLOADED_COUNT);
  await continuesWith(await followRemedy(dataDir, 3), values, [...VALUES, 'meanwhile']);
});

test('a change to --bucket-ack bucket does not displace records that were acknowledged from the disk', async () => {
  const dataDir = await killedNode(DISK);
  loseRecords(dataDir, 8);
  await (await bucket.serve([], dataDir)).end();
  await continuesWith(await followRemedy(dataDir, 8, []), VALUES.slice(0, 8), [...VALUES, 'meanwhile']);
});

test('a log with a corrupt record is downloaded after its folder is moved away', async () => {
  const dataDir = await killedNode([]);
  damageBatch(dataDir, 'default', VALUES[2]!, 'body');
  renameSync(folderOf(dataDir, 'default'), join(temporaryFolder(), 'damaged'));
  await continuesWith(await bucket.serve([], dataDir), VALUES, VALUES);
});

test('a directory with an unknown end is not uploaded to an empty prefix', async () => {
  const alone = await serve();
  await post(alone, 'default', VALUES[0]!);
  await alone.end();
  loseEnd(alone.dataDir, 'default');
  assert.match((await bucket.refusedStart(alone.dataDir)).stderr, 'the end of log default is unknown');
});

test.run();
