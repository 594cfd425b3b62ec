// Rollouts with real processes while clients append to every instance. Each rollout must end with one owner, and
// no acknowledged record may be lost. `npm run sim -- --rollouts` covers long overlaps and store faults.
//
// With a killed successor in every tenth rollout, which takes a minute: ROLLOUTS=20 node test/run.mjs bucket/rollouts
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { Agent, get } from 'node:http';
import { connect } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { S3Mock } from '../../support/s3-mock.ts';
import {
  endAll,
  exitOf,
  freeAddress,
  type Server,
  spawnSidelog,
  temporaryFolder,
  until,
} from '../../support/sidecar.ts';
import { Prefix, post, valuesOf } from './processes.ts';

const test = suite('features/bucket/rollouts');
const ROLLOUTS = Number(process.env.ROLLOUTS ?? 4);
const FLAGS = ['--bucket-interval', '5ms'];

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

/** Appends without retries, and remembers each acknowledged value by its offset. */
class Clients {
  readonly acknowledged: (readonly [offset: number, value: string])[] = [];
  #serial = 0;

  async append(server: Server): Promise<boolean> {
    const value = `record-${++this.#serial}`;
    try {
      const response = await post(server, 'default', value);
      const { baseOffset } = (await response.json()) as { baseOffset: number };
      if (response.ok) this.acknowledged.push([baseOffset, value]);
      return response.ok;
    } catch {
      return false;
    }
  }

  async appendUntilExit(server: Server): Promise<void> {
    while (server.child.exitCode === null && server.child.signalCode === null) {
      await this.append(server);
      await sleep(40);
    }
  }
}

async function isStandby(address: string): Promise<boolean> {
  const metrics = fetch(`http://${address}/metrics`).then((response) => response.text());
  return /^sidelog_bucket_standby 1$/m.test(await metrics.catch(() => ''));
}

test('good and failed rollouts each end with one owner, and lose no acknowledged record', async () => {
  const clients = new Clients();
  let owner = await bucket.serve(FLAGS);
  void clients.appendUntilExit(owner);
  for (let round = 1; round <= ROLLOUTS; round++) {
    const next = await bucket.serve(FLAGS);
    void clients.appendUntilExit(next);
    await until(() => isStandby(owner.address), 30_000);
    assert.is((await fetch(`http://${owner.address}/livez`)).status, 200);
    assert.is((await fetch(`http://${owner.address}/readyz`)).status, 503);
    assert.ok(await clients.append(next));
    assert.not.ok(await clients.append(owner));

    const [kept, removed] = round % 2 === 1 ? [next, owner] : [owner, next];
    const isKilled = round % 10 === 0;
    assert.is(await removed.end(isKilled ? 'SIGKILL' : 'SIGTERM'), isKilled ? null : 0);
    const isServing = async (): Promise<boolean> => (await clients.append(kept)) || sleep(100, false);
    await until(isServing, isKilled ? 90_000 : 15_000);
    owner = kept;
  }
  await owner.end('SIGKILL');
  const values = await valuesOf(await bucket.serve(), 'default');
  for (const [offset, value] of clients.acknowledged) assert.is(values[offset], value);
  assert.is(new Set(values).size, values.length, 'a record is duplicated');
  console.log(`${ROLLOUTS} rollouts, ${clients.acknowledged.length} records acknowledged`);
});

test('a keep-alive connection follows the node into standby and back', async () => {
  const first = await bucket.serve(FLAGS);
  const agent = new Agent({ keepAlive: true });
  const listLogs = async (): Promise<string> => {
    const [response] = await once(get(`http://${first.address}/v1/logs`, { agent }), 'response');
    return `${response.statusCode} ${await text(response)}`;
  };
  const owner = await bucket.serve(FLAGS);
  await listLogs().catch(() => {});
  await post(first, 'default', 'rejected').catch(() => {});
  await until(() => first.output.stderr.includes('"standing by"'), 30_000);
  const asStandby = await listLogs();
  assert.match(asStandby, /^503 .*it is a standby/s, asStandby);
  await owner.end();
  await until(() => first.output.stderr.includes('"serving again"'), 30_000);
  assert.match(await listLogs(), /^200/);
});

test('a restarted standby prints no ready line, and exits on SIGTERM without a fence', async () => {
  const first = await bucket.serve(FLAGS);
  const owner = await bucket.serve(FLAGS);
  await post(first, 'default', 'rejected');
  await until(() => existsSync(join(first.dataDir, 'standby.json')));
  await first.end('SIGKILL');

  const address = await freeAddress();
  const args = ['serve', '--data-dir', first.dataDir, '--listen', address, '--bucket', bucket.url];
  const standby = spawnSidelog(args, { env: mock.env });
  let stdout = '';
  standby.stdout!.on('data', (chunk) => (stdout += chunk));
  await until(() => isStandby(address), 30_000);
  standby.kill('SIGTERM');
  assert.is(await exitOf(standby), 0);
  assert.is(stdout, '');
  assert.is((await post(owner, 'default', 'still the owner')).status, 200);
});

test('a node refuses no connection while it becomes a standby and takes over again', async () => {
  const probes = await freeAddress();
  const path = join(temporaryFolder(), 'socket');
  const owner = await bucket.serve([...FLAGS, '--metrics-listen', probes, '--unix-socket', path]);
  const refused = new Set<string>();
  const dialing = setInterval(() => {
    for (const address of [owner.address, probes]) {
      const socket = connect(Number(address.split(':')[1]), '127.0.0.1', () => socket.destroy());
      socket.on('error', ({ code }) => code === 'ECONNREFUSED' && refused.add(address));
    }
    const unix = connect(path, () => unix.destroy());
    unix.on('error', ({ code }) => ['ECONNREFUSED', 'ENOENT'].includes(code) && refused.add(path));
  }, 3);
  try {
    const clients = new Clients();
    const next = await bucket.serve(FLAGS);
    assert.not.ok(await clients.append(owner));
    await until(() => isStandby(probes), 30_000);
    next.child.kill('SIGTERM');
    await until(() => clients.append(owner), 30_000);
  } finally {
    clearInterval(dialing);
  }
  assert.equal([...refused], []);
});

test('an owner that cannot finish a repair exits with code 1', async () => {
  const owner = await bucket.serve([...FLAGS, '--shutdown-grace', '3s']);
  await post(owner, 'default', 'only on this disk');
  mock.objects.delete(mock.keysUnder('shop/packs/')[1]!);
  mock.fault = ({ method, key }) => (method === 'PUT' && key.includes('/runs/') ? 'hang' : undefined);
  assert.is(await owner.end(), 1);
  assert.match(owner.output.stderr, 'bucket not repaired');
});

test.run();
