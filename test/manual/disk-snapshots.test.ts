// The commands of docs/emergencies/disk-snapshots.md, on copies of the directories of frozen servers.
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { Client } from '../../src/client/client.ts';
import { withClient } from '../support/clients.ts';
import { TestCluster } from '../support/cluster.ts';
import { segmentsOf, valuesOf } from '../support/damaged-files.ts';
import { run, serve as serveInProcess } from '../support/in-process.ts';
import { blocksOf, readersFolder, runScript } from '../support/manual.ts';
import { copyDirectory } from '../support/rollback.ts';
import { endAll, freeAddress, type Server, serve, until } from '../support/sidecar.ts';

const test = suite('manual/disk-snapshots');
test.after.each(endAll);

const [SINGLE_NODE, CLUSTER, NEW_ORIGIN] = blocksOf('docs/emergencies/disk-snapshots.md', 'sh', 'Commands');

/** The reader's host. Its `/mnt` and `/var/lib` are in one folder. */
function newHost() {
  const folder = readersFolder();
  mkdirSync(join(folder, 'mnt'));
  return {
    restored: join(folder, 'sidelog.restored'),
    takeSnapshot({ child, dataDir }: Server, name: string): string {
      const snapshot = join(folder, `mnt/snapshot-${name}`);
      child.kill('SIGSTOP');
      copyDirectory(dataDir, snapshot);
      child.kill('SIGCONT');
      return snapshot;
    },
    shell(block: string, variables = {}) {
      const local = block.replaceAll('/mnt/', 'mnt/').replaceAll('/var/lib/', '');
      return runScript(local.replace('-o sidelog -g sidelog ', ''), folder, variables);
    },
  };
}

function append(address: string, log: string, ...values: string[]): Promise<unknown> {
  return withClient(address, async (client) => {
    for (const value of values) await client.produce(log, [{ value }]);
  });
}

const read = (address: string, log: string): Promise<string[]> =>
  withClient(address, (client) => valuesOf(client, log));

async function deliver({ address }: Server, value: string): Promise<void> {
  await append(address, 'readings', value);
  const { code, stderr } = await run(['forward', 'wait', 'readings', '--to', address]);
  assert.is(code, 0, stderr);
}

/** An edge that has forwarded `before`, and then, after its snapshot, `lost`. */
async function lostEdge() {
  const [host, hub, listen] = [newHost(), await serveInProcess(), await freeAddress()];
  const args = ['--forward', `readings=sidelog://${hub.address}/default`];
  const start = (dataDir?: string): Promise<Server> => serve({ dataDir, listen, args });
  const edge = await start();
  await deliver(edge, 'before');
  await append(listen, 'default', 'before');
  const snapshot = host.takeSnapshot(edge, 'a');
  await deliver(edge, 'lost');
  await append(listen, 'default', 'lost');
  return { host, hub, edge, snapshot, start };
}

test('a single node: the forward continues, and a mirror and a reader notice the lost records', async () => {
  const { host, hub, edge, start } = await lostEdge();
  const mirror = await serveInProcess({ args: ['--mirror', `copy=sidelog://${edge.address}/default`] });
  await until(async () => (await read(mirror.address, 'copy').catch(() => [])).includes('lost'));
  const uidOf = async (client: Client): Promise<string> => (await client.logs.describe('default')).logUid;
  const formerUid = await withClient(edge.address, uidOf);
  await edge.end('SIGKILL');

  const { code, stderr } = await host.shell(SINGLE_NODE);
  assert.is(code, 0, stderr);
  const restored = await start(host.restored);
  await deliver(restored, 'after');
  assert.equal(await read(hub.address, 'default'), ['before', 'lost', 'after']);
  assert.is.not(await withClient(restored.address, uidOf), formerUid);
  const mirrors = async () => (await (await fetch(`http://${mirror.address}/status`)).json()).mirrors;
  await until(async () => (await mirrors())[0].state === 'held');
});

test('a single node that was started on its snapshot: the forward is held, and loses nothing', async () => {
  const { host, hub, edge, snapshot, start } = await lostEdge();
  await edge.end('SIGKILL');
  const { address } = await start(snapshot);
  await append(address, 'readings', 'after');
  const forwards = async (): Promise<string> => (await run(['forward', 'list', '--to', address])).stdout;
  await until(async () => /"held".*two logs share one identity/.test(await forwards()));
  const { code, stderr } = await host.shell(NEW_ORIGIN.replaceAll('NAME', 'readings'), {
    SIDELOG_TO: address,
  });
  assert.is(code, 0, stderr);
  assert.equal(await read(hub.address, 'default'), ['before', 'lost', 'after']);
});

test('three snapshots of different ages: every log keeps its newest records and positions', async () => {
  const host = newHost();
  const cluster = await TestCluster.start(3);
  await cluster.voters('default', 3);
  // The newest snapshot is neither the first nor the last one in the command.
  const names = ['a', 'c', 'b'];
  for (const [round, node] of cluster.nodes.entries()) {
    await node.ask((client) => client.logs.create(names[round]!));
    await cluster.voters(names[round]!, 3);
    for (const log of names.slice(0, round + 1)) {
      await node.ask((client) => client.positions.put(log, 'reader', round - names.indexOf(log)));
      await append(node.address, log, `round ${round}`);
      await until(() => readFileSync(segmentsOf(node.dataDir, log)[0]!).includes(`round ${round}`));
    }
    host.takeSnapshot(node.server!, names[round]!);
  }
  await cluster.stopAll('SIGKILL');

  const first = await host.shell(CLUSTER);
  assert.not.match(first.stderr, /waiting for|second backup|on another node/);
  // Whether the node has confirmed its last position before the snapshot depends on a timer.
  if (first.code !== 0) {
    assert.match(first.stderr, /nothing was restored: the consumers of log .* may be ahead.*--accept-loss/);
    const accepted = await host.shell(`${CLUSTER.trim().split('\n').at(-1)} --accept-loss`);
    assert.is(accepted.code, 0, accepted.stderr);
  }
  for (const node of cluster.nodes) node.wipe();
  cluster.nodes[0]!.dataDir = host.restored;
  await cluster.startAll();
  for (const [round, log] of names.entries()) {
    const values = ['round 0', 'round 1', 'round 2'].slice(round);
    await cluster.voters(log, 3);
    assert.equal(await read(cluster.addresses[1]!, log), values);
    assert.is(
      await cluster.nodes[2]!.ask((client) => client.positions.get(log, 'reader')),
      values.length - 1,
    );
  }
});

test.run();
