// Starts nodes that together use every feature. A bucket, a pool and a cluster exclude each other.
import { join } from 'node:path';
import { connect } from '../../src/client/client.ts';
import { BatchBuilder } from '../../src/wire/batch.ts';
import { Compression } from '../../src/wire/ops.ts';
import { linkFlags } from '../http/links/support.ts';
import { KafkaClient } from '../kafka/support/client.ts';
import { joinGroup } from '../kafka/support/groups.ts';
import { withClient } from '../support/clients.ts';
import { TestCluster } from '../support/cluster.ts';
import { S3Mock } from '../support/s3-mock.ts';
import { run, serve } from '../support/in-process.ts';
import { freePort, temporaryFolder, until } from '../support/sidecar.ts';

const TIMEOUT_MS = 60_000;

export const scrape = async (address) => (await fetch(`http://${address}/metrics`)).text();

function untilScraped(address, ...texts) {
  return until(async () => {
    const metrics = await scrape(address);
    return texts.every((text) => metrics.includes(text)) && address;
  }, TIMEOUT_MS);
}

/** Returns the nodes' addresses. `program` selects another build. */
export async function startNodes(program) {
  return [await busyNode(program), await poolNode(program), await clusterNode(program)];
}

async function busyNode(program) {
  const certs = join(temporaryFolder(), 'certs');
  await run(['certs', 'init', '--dir', certs]);
  const store = await S3Mock.start();
  const source = (await serve({ program })).address;
  const args = [
    ...['--tls-cert', `${certs}/server.pem`, '--tls-key', `${certs}/server-key.pem`],
    ...['--forward', `out=https://127.0.0.1:${await freePort()}`, '--forward-option', `out.tlsDir=${certs}`],
    ...['--push', `out/mail=${store.env['AWS_ENDPOINT_URL']}`, '--bucket', store.url('shop')],
    ...['--forward', 'events=local://table'],
    ...['--mirror', `far=sidelog://127.0.0.1:${await freePort()}/far`, `--mirror-option=far.tlsDir=${certs}`],
    ...['--mirror', `copy=sidelog://${source}/default`],
    ...['--forward', `lossy=http://127.0.0.1:${await freePort()}`],
    ...linkFlags(),
    '--kafka',
  ];
  const { address } = await serve({ args, env: store.env, program });
  const client = await connect(address);
  const record = { key: 'k', value: 'a' };
  await client.logs.create('orders', { keyIndex: true });
  await client.origins.append('orders', [], { origin: 'box', expected: null, next: 1 });
  await client.produce('orders', record, { idempotencyKey: 'k' });
  await client.positions.put('orders', 'reader', 0);
  await client.logs.create('table', { compact: true, retainMs: 3_600_000 });
  await client.logs.create('events');
  await client.logs.create('buffer', { dropRead: true });
  await client.produce('table', record);
  await client.logs.create('trimmed');
  await client.positions.put('trimmed', 'overtaken', 0);
  await client.produce('trimmed', record);
  await client.logs.trim('trimmed', 1);
  await client.schedule('orders', record, { afterMs: 3_600_000 });
  await client.cron.set('orders', 'report', record, { expression: '@yearly' });
  await client.logs.describe('missing').catch(() => null);
  await loseRecords(client, source);
  await client.close();
  const kafka = await KafkaClient.connect(address);
  await kafka.metadata(['missing']);
  await joinGroup(kafka, 'billing', ['orders', 'buffer']);
  kafka.close();
  await fetch(`http://${address}/v1/spool/out`, { method: 'PUT' });
  return untilScraped(
    address,
    '"out",state="idle"} 1',
    'state="active"} 1',
    'key_index_bytes{',
    'cron="report"',
    'target="table"',
    'live_keys{',
    'mirror_lag_records{',
    ...['mirror', 'forward', 'group'].map((kind) => `${kind}_last_loss_age_seconds{`),
  );
}

/** A trim overtakes a forward and a group, and the mirror gets a batch that cannot be decompressed. */
async function loseRecords(client, source) {
  await until(() => client.produce('lossy', { value: 'a' }).catch(() => false), TIMEOUT_MS);
  await client.groups.create('lossy', 'slow');
  await client.logs.trim('lossy', 1);
  const builder = new BatchBuilder();
  builder.add({ value: 'a' });
  const packed = builder.records();
  const batch = builder.finish({}, { compression: Compression.GZIP, rawLen: packed.length, packed });
  await withClient(source, (hub) => hub.produceBatch('default', batch));
}

async function poolNode(program) {
  const store = await S3Mock.start();
  const args = [
    '--bucket-pool',
    store.url('spools'),
    '--forward',
    `out=http://127.0.0.1:${await freePort()}`,
  ];
  return untilScraped((await serve({ args, env: store.env, program })).address, 'state="idle"} 1');
}

async function clusterNode(program) {
  const cluster = await TestCluster.start(3, { program });
  return untilScraped(cluster.addresses[0], 'peer="n2"', 'peer="n3"');
}
