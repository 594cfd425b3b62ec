// Checks that real clients with one bootstrap address survive the loss of a node. See ../README.md.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { readOptions } from '../../../support/run-options.mjs';
import { PARTITIONS, SidelogCluster } from './clusters.mjs';
import { buildDrivers, CLIENT_NAMES, Group, Load, startReading } from './load.mjs';
import { until } from './until.mjs';

const CASES = {
  bootstrap: () => loseNode(clientNames),
  coordinator: loseCoordinator,
  tls: loseNodeOverTls,
  sidecar: useOnlySidecar,
};

const options = readOptions({
  name: 'kafka-cluster',
  usage: `usage: node test/external/kafka/cluster/run.mjs [--case ${Object.keys(CASES)}] [--clients NAME,...]
  [--brokers cluster|self] [--timeout SECONDS] [--verbose]
clients: ${CLIENT_NAMES.join(', ')}`,
  options: {
    case: { type: 'string', default: Object.keys(CASES).join() },
    clients: { type: 'string', default: CLIENT_NAMES.join() },
    brokers: { type: 'string', default: 'cluster' },
    timeout: { type: 'string' },
    verbose: { type: 'boolean', default: false },
  },
  isValid: (given) =>
    given.case.split(',').every((name) => name in CASES) &&
    given.clients.split(',').every((name) => CLIENT_NAMES.includes(name)) &&
    Number(given.timeout ?? 1) > 0,
});
const clientNames = options.clients.split(',');
const limitMs = options.timeout === undefined ? undefined : 1000 * options.timeout;

/** Returns whether the group has committed the end of every partition. */
async function hasCommittedAll(cluster, node, { name }) {
  for (const partition of PARTITIONS) {
    const fields = { topic: name, group: name, partition };
    if ((await cluster.call('position', fields, node)) !== (await cluster.call('end', fields, node)))
      return false;
  }
  return true;
}

async function assertContinues(cluster, survivor, load, group) {
  const killedMs = performance.now();
  await load.writesAfter(killedMs, limitMs);
  await group.readsAfter(killedMs, limitMs);
  await load.stopWriting();
  await group.untilAllRead();
  await until('the group has committed every record', () => hasCommittedAll(cluster, survivor, group));
  // The first group may have read a record from the killed node, so a new group checks what the survivors have.
  const audit = new Group(load, `${load.name}-audit`, { address: survivor.address });
  audit.join();
  await audit.untilAllRead();
}

/** Kills the bootstrap node of all clients except those in `onSurvivor`. Returns a result for each client. */
async function loseNode(
  names,
  { flags = [], hasTls = false, hitsCoordinator = false, onSurvivor = [] } = {},
) {
  const cluster = new SidelogCluster();
  let loads = [];
  try {
    await cluster.start({ flags: ['--kafka-brokers', options.brokers, ...flags], hasTls });
    await cluster.createTopics(names);
    const coordinator = await cluster.coordinator();
    const victim = cluster.nodes.find((node) => (node === coordinator) === hitsCoordinator);
    const survivor = cluster.nodes.find((node) => node !== victim);
    loads = names.map((name) => new Load(name, cluster, onSurvivor.includes(name) ? survivor : victim));
    const groups = await Promise.all(loads.map(startReading));
    await cluster.prepareLoss(victim, names);
    await victim.stop();
    const outcomes = await Promise.allSettled(
      loads.map((load, i) => assertContinues(cluster, survivor, load, groups[i])),
    );
    return loads.map(({ name, errors }, i) => ({ name, errors, failure: outcomes[i].reason }));
  } finally {
    for (const load of loads) load.close();
    await cluster.stop();
    if (options.verbose) for (const node of cluster.nodes) console.log(node.output());
  }
}

function loseCoordinator() {
  return loseNode(clientNames, { hitsCoordinator: true });
}

/** The first client is Java 3.9 by default, which checks each broker's address against its certificate. */
function loseNodeOverTls() {
  return loseNode(clientNames.slice(0, 1), { hasTls: true });
}

/** The nodes advertise an address that closes every connection, so a client can use only the node that it dialed. */
async function useOnlySidecar() {
  let connectionCount = 0;
  const unreachable = createServer((socket) => {
    connectionCount++;
    socket.destroy();
  });
  await once(unreachable.listen(0, '127.0.0.2'), 'listening');
  const flags = ['--kafka-advertise', `127.0.0.2:${unreachable.address().port}`];
  const results = await loseNode(clientNames, { flags, hitsCoordinator: true, onSurvivor: clientNames });
  assert.equal(connectionCount, 0, 'a client has connected to an advertised address');
  return results;
}

// The exit handlers stop the servers and the drivers.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));

await buildDrivers(clientNames);
const counts = { passed: 0, failed: 0 };
for (const title of options.case.split(',')) {
  const results = await CASES[title]().catch((failure) => [{ name: 'all clients', errors: [], failure }]);
  for (const { name, errors, failure } of results) {
    counts[failure ? 'failed' : 'passed']++;
    console.log(failure ? `FAILED ${title}: ${name}\n  ${failure.message}` : `ok     ${title}: ${name}`);
    for (const message of errors) console.log(`  a send was not acknowledged: ${message}`);
  }
}
console.log(`${counts.passed} passed, ${counts.failed} failed`);
process.exit(counts.failed === 0 ? 0 : 1);
