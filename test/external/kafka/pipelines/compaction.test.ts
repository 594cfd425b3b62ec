// Kafka Streams and Connect across three compaction passes and a restart. Apache Kafka must meet the same expectations.
import { writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, freeAddress, temporaryFolder, until } from '../../../support/sidecar.ts';
import { Driver } from '../faults/drivers.ts';
import { APP_JARS, CLASS_PATH, QUICK_JVM } from '../programs.mjs';
import { APP_WAIT_MS, hasApps } from './apps.ts';
import { CompactingBroker } from './compacting-broker.ts';
import { CONFIGS, OFFSETS, STATUS, Worker } from './connect-worker.ts';

const PASSES = 3;
const KEYS = Array.from({ length: 100 }, (_, i) => `item${i}`);

const test = suite('kafka/pipelines: compaction');
let broker: CompactingBroker | undefined;

test.after.each(async () => {
  await broker?.stop();
  await endAll();
});

/** Runs a new instance of Enrich.java until it has joined every purchase. */
async function joinedPurchases(address: string, applicationId: string): Promise<string[]> {
  const source = resolve('test/external/kafka/pipelines/Enrich.java');
  const command = ['java', ...QUICK_JVM, '-cp', `${CLASS_PATH}:${join(APP_JARS, '*')}`, source];
  const joined: string[] = [];
  const args = [address, applicationId, temporaryFolder()];
  const driver = new Driver({ name: 'Kafka Streams', command }, args, (_, words) => joined.push(...words));
  await until(() => driver.fatalError !== null || joined.length >= KEYS.length, APP_WAIT_MS);
  driver.assertAlive();
  await driver.end();
  return joined;
}

for (const kind of ['sidelog', 'Apache Kafka'] as const) {
  test(`${kind}: a Streams join finds the price of every purchase, and no deleted price`, async () => {
    if (!hasApps()) return;
    broker = await CompactingBroker.start(kind, ['prices', 'purchases']);
    const atTime = (ageMs: number, key: string, value: string | null) => ({
      key,
      value,
      timestamp: Date.now() - ageMs,
    });
    await broker.append(
      'prices',
      KEYS.map((key) => atTime(4_000, key, 'old')),
    );
    await broker.append(
      'prices',
      KEYS.map((key, i) => atTime(3_000, key, i % 10 === 0 ? null : `${i}`)),
    );
    await broker.append(
      'purchases',
      KEYS.map((key) => atTime(2_000, key, key)),
    );
    const expected = KEYS.map((key, i) => `${key}=${i % 10 === 0 ? null : i}`);
    for (let pass = 1; pass <= PASSES; pass++) {
      await broker.compact('prices');
      assert.equal(await joinedPurchases(broker.address, `pass${pass}`), expected, `pass ${pass}`);
    }
    await broker.restart();
    assert.equal(await joinedPurchases(broker.address, 'restarted'), expected);
  });

  test(`${kind}: Connect repeats no restart request, and revives no deleted connector`, async () => {
    if (!hasApps()) return;
    const own = await CompactingBroker.start(kind, [CONFIGS, OFFSETS, STATUS]);
    broker = own;
    const file = join(temporaryFolder(), 'input');
    writeFileSync(file, '');
    const restartCount = async (): Promise<number> =>
      (await own.values(STATUS)).filter((value) => value.includes('RESTARTING')).length;
    const untilRunning = (worker: Worker): Promise<unknown> =>
      until(async () => {
        const [task] = (await worker.request('/connectors/kept/status')).tasks;
        return task?.state === 'RUNNING' && task.worker_id === worker.address;
      }, APP_WAIT_MS);

    const first = new Worker([own.address], await freeAddress());
    for (const name of ['deleted', 'kept'])
      await first.request(`/connectors/${name}/config`, {
        'connector.class': 'FileStreamSource',
        file,
        topic: 'lines',
      });
    await untilRunning(first);
    await first.request('/connectors/deleted', {}, 'DELETE');
    await first.request('/connectors/kept/restart?includeTasks=true', {}, 'POST');
    // The connector and its task each report the restart.
    await until(async () => (await restartCount()) === 2, APP_WAIT_MS);
    for (let pass = 1; pass <= PASSES; pass++) await own.compact(CONFIGS);
    assert.is(await restartCount(), 2);

    await first.driver.end();
    await own.restart();
    const second = new Worker([own.address], await freeAddress());
    await untilRunning(second);
    assert.equal(await second.request('/connectors'), ['kept']);
    assert.is(await restartCount(), 2);
  });
}

test.run();
