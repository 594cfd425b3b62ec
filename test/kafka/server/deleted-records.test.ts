// After DeleteRecords inside a batch, no interface or feature returns the deleted part of that batch.
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { INCREMENTAL_ALTER_CONFIGS } from '../../../src/kafka/requests/configs.ts';
import { DELETE_RECORDS } from '../../../src/kafka/requests/storage.ts';
import { endAll, run, type Server, serve, temporaryFolder, until } from '../../support/sidecar.ts';
import { decodeCompacted } from '../support/batches.ts';
import { fetchRequest, type KafkaClient } from '../support/client.ts';
import { FETCH } from '../../../src/kafka/requests/fetch.ts';
import { connectTo, serveKafka } from '../support/server.ts';

const test = suite('kafka/server/deleted-records');
const KEPT = ['kept-3', 'kept-4'];
let server: Server;
let kafka: KafkaClient;

test.before(async () => {
  server = await serveKafka();
  kafka = await connectTo(server);
});

test.after(endAll);

async function createTrimmed(name: string): Promise<void> {
  await kafka.createTopics(name);
  const values = ['gone-0', 'gone-1', 'gone-2', ...KEPT];
  await kafka.produce(
    name,
    values.map((value) => ({ key: value, value })),
  );
  const topics = [{ name, partitions: [{ index: 0, offset: 3 }] }];
  assert.is((await kafka.call(DELETE_RECORDS, { topics, timeoutMs: 0 })).topics[0].partitions[0].logStart, 3);
}

const valuesIn = (text: string): string[] => [...new Set(text.match(/(gone|kept)-\d/g))];

async function sidelog(at: Server, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await run(args, { env: { SIDELOG_TO: at.address } });
  assert.is(code, 0, stderr);
  return stdout;
}

async function get(at: Server, path: string): Promise<string[]> {
  const response = await fetch(`http://${at.address}/v1/logs/${path}`);
  const text = await response.text();
  return response.ok ? valuesIn(text) : [];
}

test('reads, jobs and keys begin at the new start', async () => {
  await createTrimmed('plain');
  assert.equal((await kafka.fetch('plain', 3)).values, KEPT);
  assert.is((await kafka.fetch('plain', 2)).error, 1);
  assert.equal(valuesIn(await sidelog(server, 'consume', 'plain')), KEPT);
  assert.equal(valuesIn(await sidelog(server, 'consume', 'plain', '--since', '1h')), KEPT);
  assert.equal(await get(server, 'plain/records?from=earliest'), KEPT);
  await sidelog(server, 'group', 'create', 'plain', 'jobs');
  const claim = await fetch(`http://${server.address}/v1/logs/plain/groups/jobs/claim?limit=9`, {
    method: 'POST',
  });
  assert.equal(valuesIn(await claim.text()), KEPT);
  await sidelog(server, 'log', 'alter', 'plain', '--key-index', '--compressions', 'none');
  assert.equal(valuesIn(await sidelog(server, 'consume', 'plain', '--from', 'earliest', '--key', 'kept-3')), [
    'kept-3',
  ]);
  assert.equal(
    valuesIn(await sidelog(server, 'consume', 'plain', '--from', 'earliest', '--key', 'gone-2')),
    [],
  );
});

for (const isOrdered of [false, true]) {
  test(`a later ${isOrdered ? 'ordered' : 'native'} compaction does not copy a deleted record`, async () => {
    const name = `table-${isOrdered}`;
    await createTrimmed(name);
    const configs = Object.entries({ 'cleanup.policy': 'compact', 'delete.retention.ms': '1000' }).map(
      ([config, value]) => ({ name: config, operation: 0, value }),
    );
    if (isOrdered)
      await kafka.call(INCREMENTAL_ALTER_CONFIGS, {
        resources: [{ type: 2, name, configs }],
        validateOnly: false,
      });
    else
      await sidelog(
        server,
        'log',
        'alter',
        name,
        '--compact',
        '--compressions',
        'none',
        '--retain-time',
        '1s',
        '--yes',
      );
    await kafka.produce(name, [
      { key: 'other', value: 'replaced' },
      { key: 'other', value: null },
    ]);
    const startOf = async () =>
      (await (await fetch(`http://${server.address}/v1/logs/${name}`)).json()).logStart;
    await until(async () => (await startOf()) >= 5);
    assert.equal(await get(server, `${name}/records?from=earliest`), KEPT);
    const page = (await kafka.call(FETCH, fetchRequest({ [name]: isOrdered ? 3 : await startOf() })))
      .topics[0].partitions[0];
    assert.equal(
      valuesIn(
        decodeCompacted(page.records)
          .records.map(({ value }) => value)
          .join(),
      ),
      KEPT,
    );
  });
}

test('a mirror, a forward and a restored backup get only the kept records', async () => {
  await createTrimmed('copied');
  const mirror = await serve({ args: ['--mirror', `copied=sidelog://${server.address}/copied`] });
  await until(async () => (await get(mirror, 'copied/records?from=earliest')).length > 0);
  assert.equal(await get(mirror, 'copied/records?from=earliest'), KEPT);
  await server.end('SIGKILL');
  const [backup, dataDir] = [join(temporaryFolder(), 'backup'), join(temporaryFolder(), 'data')];
  await sidelog(server, 'verify', '--data-dir', server.dataDir);
  await sidelog(server, 'backup', backup, '--data-dir', server.dataDir);
  await sidelog(server, 'restore', backup, '--data-dir', dataDir);
  const restored = await serve({ dataDir, args: ['--forward', 'copied=local://target'] });
  await sidelog(restored, 'log', 'create', 'target');
  await until(async () => (await get(restored, 'target/records?from=earliest')).length > 0);
  assert.equal(await get(restored, 'target/records?from=earliest'), KEPT);
});

test.run();
