// `sidelog cluster recover` for logs whose replicas are lost or damaged while their nodes are alive.
import type { ChildProcess } from 'node:child_process';
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { LogStatus } from '../../src/catalog/status.ts';
import type { ClusterStatus } from '../../src/node/cluster/report.ts';
import { KafkaClient } from '../kafka/support/client.ts';
import { joinGroup } from '../kafka/support/groups.ts';
import { type ClusterNode, TestCluster } from '../support/cluster.ts';
import {
  damageBatch,
  folderOf,
  loseEnd,
  segmentsOf,
  valuesOf,
  valuesSetAside,
  zeroHead,
} from '../support/damaged-files.ts';
import { endAll, exitOf, run, until } from '../support/sidecar.ts';

const test = suite('cluster/recover-replicas');
test.after(endAll);

const VALUES = Array.from({ length: 30 }, (_, i) => `<record ${i}>`);
/** The third node is stopped before the later records are appended to the logs whose names begin with "lag". */
const EARLY_COUNT = 20;
const PARTS = ['header', 'body'] as const;
const LOGS = [...PARTS, 'one-intact', 'all-ends', 'folders', 'unopened', 'none', 'lag-ends', 'lag-unopened'];
const LARGE = Array.from({ length: 8 }, (_, i) => `<large ${i}>`.padEnd(400_000, 'x'));

let cluster: TestCluster;
let n1: ClusterNode;
let n2: ClusterNode;
let n3: ClusterNode;

const processes = new Map<ClusterNode, ChildProcess>();

/** Does not wait for readiness, which a log without a leader delays by a minute. */
async function start(nodes: readonly ClusterNode[]): Promise<void> {
  for (const node of nodes) {
    const child = node.spawn();
    child.stderr!.resume();
    processes.set(node, child);
  }
  const responds = ({ address }: ClusterNode): Promise<boolean> =>
    fetch(`http://${address}/cluster`).then(
      ({ ok }) => ok,
      () => false,
    );
  for (const node of nodes) await until(() => responds(node), 30_000);
}

async function stop(nodes: readonly ClusterNode[]): Promise<void> {
  const children = nodes.map((node) => processes.get(node)!);
  const exits = children.map(exitOf);
  for (const child of children) child.kill('SIGKILL');
  await Promise.all(exits);
}

async function append(log: string, values: readonly string[]): Promise<void> {
  await n1.ask(async (client) => {
    for (const value of values) await client.produce(log, [{ value }]);
  });
}

/** Returns what `sidelog cluster status` shows. */
async function status(): Promise<ClusterStatus> {
  return (await (await fetch(`http://${n1.address}/cluster`)).json()) as ClusterStatus;
}

async function statusOf(name: string): Promise<LogStatus> {
  return (await status()).logs.find((log) => log.name === name)!;
}

async function inSync(): Promise<void> {
  await until(async () => {
    const { isWell, logs } = await status();
    return isWell && logs.every(({ replicas }) => replicas.every(({ behind }) => behind === 0));
  }, 60_000);
}

function recover(log: string, ...flags: string[]): ReturnType<typeof run> {
  return run(['cluster', 'recover', log, '--to', n1.address, ...flags]);
}

/** Follows the status and the preview to the remedy, and returns the preview. */
async function recoverAsAdvised(log: string): Promise<string> {
  await until(async () => /^sidelog cluster recover/.test((await statusOf(log)).remedy), 30_000);
  const { problem, isServed, copies } = await statusOf(log);
  assert.match(problem, 'no leader can be elected');
  assert.equal([isServed, copies], [false, 0]);
  const preview = await recover(log);
  assert.is(preview.code, 1);
  assert.match(preview.stderr, /nothing was changed.*no leader can be elected.*--accept-loss/s);
  const { code, stderr } = await recover(log, '--accept-loss');
  assert.is(code, 0, stderr);
  return preview.stderr;
}

/** Checks that the log has these records, accepts another, and is on all three nodes again. */
async function continuesWith(log: string, values: readonly string[]): Promise<void> {
  await append(log, ['next']);
  await until(async () => (await statusOf(log)).copies === 3, 30_000);
  for (const node of cluster.nodes) {
    await until(async () => (await node.ask((client) => valuesOf(client, log))).includes('next'));
    assert.equal(await node.ask((client) => valuesOf(client, log)), [...values, 'next']);
  }
}

/** The first group creates the log `$kafka-groups`. */
async function joinKafkaGroup(group: string): Promise<void> {
  const client = await KafkaClient.connect(n1.address);
  await until(() => joinGroup(client, group, ['default']).catch(() => null), 30_000);
  client.close();
}

async function runJob(settlement: object): Promise<void> {
  await append('jobs', ['job']);
  const post = async (path: string, body?: string): Promise<string> =>
    (await fetch(`http://${n1.address}/v1/logs/jobs/groups/mail/${path}`, { method: 'POST', body })).text();
  const [, token] = /"token":"([^"]+)"/.exec(await post('claim?wait=10s'))!;
  assert.not.match(await post('settle', JSON.stringify({ token, ...settlement })), '"error"');
}

function removeSegments({ dataDir }: ClusterNode, log: string): void {
  for (const path of segmentsOf(dataDir, log)) rmSync(path);
}

function damageLogs(): void {
  for (const { dataDir } of [n1, n2]) {
    for (const log of ['one-intact', 'lag-ends', '$kafka-groups']) loseEnd(dataDir, log);
    rmSync(folderOf(dataDir, 'folders'), { recursive: true });
  }
  for (const { dataDir } of cluster.nodes) {
    for (const log of ['all-ends', 'heads']) loseEnd(dataDir, log);
    zeroHead(segmentsOf(dataDir, 'heads')[1]!);
    for (const part of PARTS) damageBatch(dataDir, part, VALUES[10]!, part);
  }
  removeSegments(n1, 'unopened');
  removeSegments(n1, 'lag-unopened');
  for (const node of cluster.nodes)
    for (const log of ['none', 'failures', 'jobs.mail.results']) removeSegments(node, log);
  const folders = ['unopened', 'lag-unopened'].map((log) => folderOf(n2.dataDir, log));
  for (const folder of folders) writeFileSync(join(folder, 'log.json'), 'corrupt');
}

test('a log with a leader is not recovered', async () => {
  cluster = await TestCluster.start(3, { args: () => ['--kafka'] });
  [n1, n2, n3] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode];
  for (const log of LOGS) {
    await n1.ask((client) => client.logs.create(log));
    await append(log, log.startsWith('lag') ? VALUES.slice(0, EARLY_COUNT) : VALUES);
  }
  await n1.ask((client) => client.logs.create('heads', { segmentBytes: 1024 * 1024 }));
  await append('heads', LARGE);
  await n1.ask(async (client) => {
    await client.logs.create('jobs');
    await client.groups.create('jobs', 'mail', { resultsMs: 3_600_000, deadLog: 'failures', maxAttempts: 1 });
  });
  await runJob({ action: 'dead' });
  await until(
    async () => (await n1.ask((client) => client.groups.describe('jobs', 'mail'))).deadWaiting === 1,
  );
  await joinKafkaGroup('before');
  await inSync();
  assert.match((await recover('one-intact', '--accept-loss')).stderr, 'has a majority');
  const refusal = await n1.ask((client) => client.logs.recover('one-intact')).catch(String);
  assert.match(String(refusal), 'can elect a leader');
});

test('the nodes start with damaged logs', async () => {
  await n3.end();
  for (const log of ['lag-ends', 'lag-unopened']) await append(log, VALUES.slice(EARLY_COUNT));
  await cluster.stopAll('SIGKILL');
  damageLogs();
  await start(cluster.nodes);
  await until(async () => (await statusOf('default'))?.copies === 3, 30_000);
});

test('a log continues from its one intact replica', async () => {
  assert.match(await recoverAsAdvised('one-intact'), 'at offset 30');
  await continuesWith('one-intact', VALUES);
});

test('a replica with an unknown end is preferred to an intact one that lags', async () => {
  assert.match(await recoverAsAdvised('lag-ends'), /at offset 30, from the replica on n[12]/);
  await continuesWith('lag-ends', VALUES);
  assert.equal(await valuesSetAside(n3.dataDir, 'lag-ends'), VALUES.slice(0, EARLY_COUNT));
});

test('a log whose replicas all have unknown ends keeps every record, also in those that are set aside', async () => {
  const source = /from the replica on (n\d)/.exec(await recoverAsAdvised('all-ends'))![1];
  await continuesWith('all-ends', VALUES);
  const other = cluster.nodes.find(({ name }) => name !== source)!;
  assert.equal(await valuesSetAside(other.dataDir, 'all-ends'), VALUES);
});

test('a damaged head of an older segment does not prevent the recovery', async () => {
  await recoverAsAdvised('heads');
  await continuesWith('heads', LARGE);
});

test('replicas whose folders are missing are replaced', async () => {
  await recoverAsAdvised('folders');
  await continuesWith('folders', VALUES);
});

test('replicas that cannot be opened are replaced', async () => {
  await recoverAsAdvised('unopened');
  await continuesWith('unopened', VALUES);
});

test('the records that only an unopened replica has are set aside, and status says where', async () => {
  assert.match(await recoverAsAdvised('lag-unopened'), 'at offset 20, from the replica on n3');
  await continuesWith('lag-unopened', VALUES.slice(0, EARLY_COUNT));
  assert.equal(await valuesSetAside(n2.dataDir, 'lag-unopened'), VALUES);
  await until(async () => {
    const { note } = (await status()).nodes.find(({ node }) => node === 'n2')!;
    return /lag-unopened: [^;]*set-aside\//.test(note);
  });
});

test('a log without a readable replica is deleted, and its name is free', async () => {
  assert.match(await recoverAsAdvised('none'), 'the log is deleted');
  await n1.ask((client) => client.logs.create('none'));
  await continuesWith('none', []);
});

test("the loss of a group's dead jobs and results is announced, and later results are stored", async () => {
  assert.match(await recoverAsAdvised('failures'), 'group mail of jobs has 1 dead job in this log');
  assert.match(await recoverAsAdvised('jobs.mail.results'), 'group mail of jobs has the results');
  await runJob({ result: 'sent' });
  const job = await (await fetch(`http://${n1.address}/v1/logs/jobs/groups/mail/jobs/1`)).json();
  assert.is(job.resultState, 'present');
});

test('a hidden log is recovered by its name', async () => {
  await recoverAsAdvised('$kafka-groups');
  await until(async () => (await statusOf('$kafka-groups')).copies === 3, 30_000);
  await joinKafkaGroup('after');
});

/** A damaged body is found only by a read. */
async function findDamage(log: string): Promise<void> {
  const read = ({ address }: ClusterNode): Promise<unknown> => {
    const signal = AbortSignal.timeout(500);
    return fetch(`http://${address}/v1/logs/${log}/records?from=10`, { signal }).catch(() => null);
  };
  await until(async () => {
    await Promise.all(cluster.nodes.map(read));
    return (await statusOf(log)).replicas.every(({ fault }) => fault === 'damaged');
  }, 30_000);
}

for (const log of PARTS) {
  test(`a ${log} that is damaged on every replica leaves the other records readable and the log writable`, async () => {
    await findDamage(log);
    const { leader, copies } = await statusOf(log);
    assert.is(copies, 0);
    await until(async () => /--accept-loss\n.*- records: /s.test((await recover(log)).stderr), 30_000);
    // A leader continues until it stops. Its successor would have to be an undamaged replica.
    const leading = cluster.nodes.filter(({ name }) => name === leader);
    await stop(leading);
    await start(leading);
    await findDamage(log);
    assert.match(await recoverAsAdvised(log), 'offsets 10 to 10 cannot be read');
    await append(log, ['next']);
    await n1.ask(async (client) => {
      const { records } = await client.fetch(log, { from: 'earliest' });
      assert.equal(
        records.map(({ value }) => String(value)),
        VALUES.slice(0, 10),
      );
      assert.equal(await valuesOf(client, log, 11), [...VALUES.slice(11), 'next']);
    });
    await until(async () => (await statusOf(log)).copies === 3, 30_000);
  });
}

test('no node was removed, and no replica is left in the trash', async () => {
  const { nodes } = await n1.ask((client) => client.describeCluster());
  assert.equal(nodes.map(({ node }) => node).sort(), ['n1', 'n2', 'n3']);
  for (const { dataDir } of cluster.nodes)
    await until(() => readdirSync(join(dataDir, 'trash')).length === 0);
});

test('"sidelog recover" keeps every record if the ends of $cluster are unknown too', async () => {
  await stop(cluster.nodes);
  for (const { dataDir } of cluster.nodes)
    for (const log of ['$cluster', 'one-intact']) loseEnd(dataDir, log);
  await start(cluster.nodes);
  await until(async () => /run sidelog recover/.test((await recover('$cluster')).stderr));
  await stop(cluster.nodes);
  const { code, stderr } = await run(['recover', '--data-dir', n1.dataDir, '--accept-loss']);
  assert.is(code, 0, stderr);
  n2.wipe();
  n3.wipe();
  await n1.start();
  assert.equal(await n1.ask((client) => valuesOf(client, 'one-intact')), [...VALUES, 'next']);
  await Promise.all([n2.start(), n3.start()]);
  await cluster.voters('one-intact', 3);
});

test.run();
