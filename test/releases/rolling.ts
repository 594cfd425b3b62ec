// A cluster of a release goes to this build one node after the other, while its own client writes,
// and then to the newest active version.
import * as assert from 'uvu/assert';
import { readAll } from '../support/clients.ts';
import { TestCluster, transferLeader } from '../support/cluster.ts';
import { until } from '../support/sidecar.ts';
import { checkContents, checkTrash, writeContents } from './contents.ts';
import { ModuleContents } from './module-contents.ts';
import { current, untilHealthy, withClient } from './release.ts';
import * as versions from './versions.ts';

export const WAIT_MS = 60_000;

/** Appends 0, 1, 2 … without a pause. */
function startWriter(client) {
  const producer = client.producer('rolling', { name: 'writer', deliveryTimeoutMs: WAIT_MS });
  let acked = 0;
  let isStopped = false;
  let failure = null;
  const writing = (async () => {
    while (!isStopped) {
      for (let i = 0; i < 5; i++) producer.append({ value: String(acked + i) });
      await producer.flush();
      acked += 5;
    }
  })().catch((error) => {
    failure = error;
  });
  return {
    async advances() {
      const goal = acked + 25;
      await until(() => failure !== null || acked >= goal, WAIT_MS);
      if (failure !== null) throw failure;
    },
    async stop() {
      isStopped = true;
      await writing;
      if (failure !== null) throw failure;
      return acked;
    },
  };
}

/** Runs `work` while the release's library appends to the log `rolling`. Returns the number of acknowledged records. */
export function withWriter(release, addresses, work) {
  return withClient(release, addresses, async (client) => {
    await client.logs.create('rolling');
    const writer = startWriter(client);
    try {
      await work(client, writer);
    } catch (error) {
      await writer.stop().catch(() => undefined);
      throw error;
    }
    return writer.stop();
  });
}

export async function checkRecords(client, acked) {
  const records = await readAll(client, 'rolling');
  assert.is(records.length, acked);
  assert.ok(records.every(({ value }, i) => String(value) === String(i)));
}

/** Each node leads the logs once, so that old and new builds meet in both roles. */
export async function leadInTurn(cluster, client, logs, whileLeading) {
  for (const { name } of cluster.nodes) {
    await Promise.all(logs.map((log) => transferLeader(client, log, name)));
    await whileLeading();
  }
}

async function raiseVersion({ nodes: [first, second, third] }) {
  // It asks again while the catalog has not heard of the last node's new build.
  const isRaised = async () =>
    (await versions.upgrade(first.address, '--yes')).stdout.includes('"upgraded":true');
  await until(isRaised, WAIT_MS);
  await until(async () => (await versions.activeVersionAt(third.address)) === current.activeVersion, WAIT_MS);
  await versions.writeNewState(second.address);
  await versions.checkNewState(third.address);
}

async function restartInTurn(release, cluster, { client, writer, modules }) {
  for (const node of cluster.nodes) {
    await untilHealthy(cluster);
    const { child, output } = node.server;
    assert.is(await node.end(), 0, `${node.name} ended with signal ${child.signalCode}: ${output.stderr}`);
    await writer.advances();
    node.options = { program: current.program };
    await node.start(modules.flags);
    await untilHealthy(cluster);
    await leadInTurn(cluster, client, ['rolling', ...modules.busyLogs], async () => {
      await writer.advances();
      await modules.useOnce(client);
      for (const address of cluster.addresses) await versions.checkNotUpgraded(release, address);
    });
    if (node !== cluster.nodes.at(-1)) {
      const { stderr } = await versions.upgrade(node.address, '--yes');
      assert.match(
        stderr,
        new RegExp(`n[23] runs \\S+, which is too old for (active )?version ${current.activeVersion}`),
      );
    }
    // The catalog takes changes while the builds are mixed.
    await current.command(['log', 'create', `made-at-${node.name}`, '--to', node.address]);
  }
}

export async function rollingUpgrade(release) {
  const cluster = await TestCluster.prepare(3, { program: release.program });
  const { addresses } = cluster;
  const modules = await ModuleContents.prepare(addresses);
  await cluster.startAll(modules.flags);
  const written = await writeContents(release, addresses[0]);
  await modules.write(release);

  const acked = await withWriter(release, addresses, async (client, writer) => {
    await restartInTurn(release, cluster, { client, writer, modules });
    await raiseVersion(cluster);
    await writer.advances();
  });

  for (const address of addresses)
    await withClient(current, address, (client) => checkRecords(client, acked));
  await checkContents(addresses[1], written);
  await checkTrash(addresses[2], written);
  await modules.carryOn();
  await untilHealthy(cluster);
  await cluster.stopAll();
  for (const { dataDir } of cluster.nodes) {
    await versions.checkTurnedAway(release, dataDir, [['recover', '--accept-loss']]);
    await current.command(['verify', '--data-dir', dataDir]);
  }
}
