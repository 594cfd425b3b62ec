// How long Kafka's clients take to continue after a fault, on three nodes of sidelog and on three brokers of Apache
// Kafka. The systems take turns. It needs the programs that `.ci/long kafka-cluster` fetches.
//
//   node bench/kafka-recovery.mjs [--rounds 5] [--limit 180] [--case kill-coordinator,...]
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
const STALL_MS = 20_000;
const PROTOCOLS = {
  eager: {},
  cooperative: { 'partition.assignment.strategy': 'cooperative-sticky' },
  'KIP-848': { 'group.protocol': 'consumer' },
};
const LIBRDKAFKA = 'confluent-kafka';
const CASES = {
  'kill-coordinator': { names: CLIENT_NAMES, signal: 'SIGKILL', hitsCoordinator: true },
  'kill-other': { names: CLIENT_NAMES, signal: 'SIGKILL', hitsCoordinator: false },
  'pause-coordinator': { names: [LIBRDKAFKA], signal: 'SIGSTOP', hitsCoordinator: true },
  'pause-other': { names: [LIBRDKAFKA], signal: 'SIGSTOP', hitsCoordinator: false },
};

const { values, wanted, rounds } = begin('kafka-recovery', Object.keys(CASES), [], { limit: 180 });
const limitMs = 1000 * values.limit;
for (const name of wanted) {
  await buildDrivers(CASES[name].names);
  const results = [];
  for (let round = 0; round < rounds; round++) results.push(await runRound(CASES[name]));
  report(name, results);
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

/** Injects the faults, and returns the time of each client since its first fault. */
async function measure(cluster, { names, signal, hitsCoordinator }) {
  await cluster.start();
  note(`${cluster.name} has started`);
  await cluster.createTopics(names);
  const coordinator = await cluster.coordinator();
  const victim = cluster.nodes.find((node) => (node === coordinator) === hitsCoordinator);
  const loads = names.map((name) => new Load(name, cluster, victim));
  const groups = await Promise.all(loads.map(startReading));
  const labels = ['no member killed', 'member killed with the node', 'member killed earlier'];
  const librdkafka = loads[names.indexOf(LIBRDKAFKA)];
  const [intact, together, early] = await Promise.all(labels.map((label) => startGroups(librdkafka, label)));
  note(`all clients of ${cluster.name} are reading`);
  await cluster.prepareLoss(victim, names);
  const earlyMs = early.killMembers();
  await sleep(EARLY_KILL_MS);
  if ((await cluster.call('coordinatorAddress', { group: 'probe' })) !== coordinator.address)
    console.log(`${cluster.name} has changed its coordinator before the fault, so disregard this round`);
  process.kill(victim.pid, signal);
  const failedMs = together.killMembers();
  const hostLoad = loadavg()[0].toFixed(1);
  const rows = [
    ...loads.flatMap((load, i) => [
      [`${load.name} writes`, load.writesAfter(failedMs, limitMs)],
      [`${load.name} reads`, groups[i].readsAfter(failedMs, limitMs)],
    ]),
    ...intact.timesAfter(failedMs),
    ...together.timesAfter(failedMs),
    ...early.timesAfter(earlyMs),
  ];
  const times = await Promise.all(rows.map(async ([label, time]) => [label, await secondsOf(time)]));
  // Kafkajs reads between its retries at a dead coordinator, and stops only afterward.
  const checkedMs = performance.now();
  for (const group of groups) {
    const reading = group.readsAfter(checkedMs, STALL_MS);
    await reading.catch(() => times.push([`${group.name} reads`, 'stalled']));
  }
  for (const load of loads) load.close();
  await cluster.stop();
  note(`${cluster.name}: ${times.map((pair) => pair.join(' ')).join('; ')}`);
  return new Map([...times, ['(load average at the fault)', hostLoad]]);
}

function note(progress) {
  console.error(`after ${process.uptime().toFixed(0)} s: ${progress}`);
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
  const sidelog = await measure(new SidelogCluster(), scenario);
  const kafka = await measure(new KafkaCluster(), scenario);
  return { sidelog, kafka };
}

function report(name, results) {
  const print = (label, ...cells) =>
    console.log(`  ${label.padEnd(44)}${cells.map((cell) => cell.padStart(8 * rounds)).join('')}`);
  console.log(`${name}: seconds in each round`);
  print('', 'sidelog', 'Kafka');
  for (const label of results[0].sidelog.keys()) {
    const cellOf = (system) => results.map((result) => result[system].get(label)).join(', ');
    print(label, cellOf('sidelog'), cellOf('kafka'));
  }
}
