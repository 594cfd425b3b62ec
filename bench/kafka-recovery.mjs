// How long Kafka's clients take to continue after a fault, on three nodes of sidelog and on three brokers of Apache
// Kafka. Both clusters get the fault at the same moment. It needs the programs that `.ci/long kafka-cluster` fetches.
//
//   node bench/kafka-recovery.mjs [--rounds 5] [--limit 180] [--case clients-other,kill-coordinator,...]
import { loadavg } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { KafkaCluster, SidelogCluster } from '../test/external/kafka/cluster/clusters.mjs';
import {
  buildDrivers,
  CLIENT_NAMES,
  Group,
  Load,
  startReading,
} from '../test/external/kafka/cluster/load.mjs';
import { WaitTimeout } from '../test/external/kafka/cluster/until.mjs';
import { begin } from './support/rounds.mjs';

/** A member that is killed this long before the node has used most of its session of 45 s. */
const EARLY_KILL_MS = 38_000;
/** Every client commits and sends a heartbeat within this time. */
const WARM_UP_MS = 6000;
const PROTOCOLS = {
  eager: {},
  cooperative: { 'partition.assignment.strategy': 'cooperative-sticky' },
  'KIP-848': { 'group.protocol': 'consumer' },
};
const allClients = { names: CLIENT_NAMES, prepare: prepareClients, signal: 'SIGKILL' };
const librdkafka = { names: ['confluent-kafka'], prepare: prepareGroups };
const CASES = {
  'clients-other': { ...allClients, hitsCoordinator: false },
  'clients-coordinator': { ...allClients, hitsCoordinator: true },
  'kill-coordinator': { ...librdkafka, signal: 'SIGKILL', hitsCoordinator: true },
  'pause-coordinator': { ...librdkafka, signal: 'SIGSTOP', hitsCoordinator: true },
  'kill-other': { ...librdkafka, signal: 'SIGKILL', hitsCoordinator: false },
  'pause-other': { ...librdkafka, signal: 'SIGSTOP', hitsCoordinator: false },
};

const { values, wanted, rounds } = begin('kafka-recovery', Object.keys(CASES), [], { limit: 180 });
const limitMs = 1000 * values.limit;
for (const name of wanted) {
  await buildDrivers(CASES[name].names);
  const results = [];
  for (let round = 0; round < rounds; round++) results.push(await runRound(CASES[name]));
  report(name, results);
}

/** Returns a function that injects the fault, and resolves with pairs of a label and a promise of a time. */
async function prepareClients(loads) {
  const groups = await Promise.all(loads.map(startReading));
  return async (failNode) => {
    const failedMs = await failNode();
    return loads.flatMap((load, i) => [
      [`${load.name} writes`, load.writesAfter(failedMs, limitMs)],
      [`${load.name} reads`, groups[i].readsAfter(failedMs, limitMs)],
    ]);
  };
}

/** Starts a group of two members for each protocol. `killMembers` kills one member of each. */
async function startGroups(load, label) {
  const driver = load.startDriver();
  const groups = Object.entries(PROTOCOLS).map(
    ([protocol, settings]) => new Group(load, `${label}, ${protocol}`, { settings }),
  );
  const members = groups.map((group) => group.join(driver));
  for (const group of groups) group.join();
  await Promise.all(groups.map((group) => group.untilBalanced()));
  return {
    killMembers() {
      for (const member of members) member.kill();
      return performance.now();
    },
    timesAfter: (sinceMs) => groups.map((group) => [group.name, group.readsAfter(sinceMs, limitMs)]),
  };
}

/** Like `prepareClients`. The time of a group begins with its first fault. */
async function prepareGroups([load]) {
  await load.start();
  const labels = ['no member killed', 'member killed with the node', 'member killed earlier'];
  const [intact, together, early] = await Promise.all(labels.map((label) => startGroups(load, label)));
  return async (failNode) => {
    const earlyMs = early.killMembers();
    await sleep(EARLY_KILL_MS);
    const failedMs = await failNode();
    return [
      ['producer', load.writesAfter(failedMs, limitMs)],
      ...intact.timesAfter(failedMs),
      ...together.timesAfter(together.killMembers()),
      ...early.timesAfter(earlyMs),
    ];
  };
}

async function prepareSide(cluster, { names, prepare, signal, hitsCoordinator }) {
  await cluster.start();
  await cluster.createTopics(names);
  const coordinator = await cluster.coordinator();
  const victim = cluster.nodes.find((node) => (node === coordinator) === hitsCoordinator);
  const loads = names.map((name) => new Load(name, cluster, victim));
  const inject = await prepare(loads);
  await cluster.settle(names);
  const failNode = async () => {
    const current = await cluster.call('coordinatorAddress', { group: 'probe' });
    if (current !== coordinator.address)
      console.log(`${cluster.name} has changed its coordinator before the fault`);
    process.kill(victim.pid, signal);
    return performance.now();
  };
  return async () => {
    const rows = await inject(failNode);
    const times = await Promise.all(rows.map(async ([label, time]) => [label, await secondsOf(time)]));
    for (const load of loads) load.close();
    await cluster.stop();
    return new Map(times);
  };
}

async function secondsOf(time) {
  try {
    return ((await time) / 1000).toFixed(1);
  } catch (error) {
    if (error instanceof WaitTimeout) return `>${values.limit}`;
    console.log(`a client has stopped: ${error.message}`);
    return 'stopped';
  }
}

async function runRound(scenario) {
  // Kafka starts first, because the startup of its brokers would overload a running cluster.
  const measureKafka = await prepareSide(new KafkaCluster(), scenario);
  const measureSidelog = await prepareSide(new SidelogCluster(), scenario);
  await sleep(WARM_UP_MS);
  const [sidelog, kafka] = await Promise.all([measureSidelog(), measureKafka()]);
  return { sidelog, kafka, load: loadavg()[0].toFixed(1) };
}

function report(name, results) {
  const print = (label, ...cells) =>
    console.log(`  ${label.padEnd(44)}${cells.map((cell) => cell.padStart(8 * rounds)).join('')}`);
  console.log(
    `${name}: seconds in each round, at a load average of ${results.map(({ load }) => load).join(', ')}`,
  );
  print('', 'sidelog', 'Kafka');
  for (const label of results[0].sidelog.keys()) {
    const cellOf = (system) => results.map((result) => result[system].get(label)).join(', ');
    print(label, cellOf('sidelog'), cellOf('kafka'));
  }
}
