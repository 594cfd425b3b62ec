// A consumer group on sidelog, beside Apache Kafka: how long it takes to balance 12 partitions after a join, and how
// many records it reads twice. The client is franz-go. It needs Go, Java, and the jars that `.ci/long kafka-broker`
// fetches.
//
//   node bench/kafka-groups.mjs [--changes 24] [--case churn,restart]
import { execFileSync, spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { startBroker } from '../test/external/kafka/broker.mjs';
import { here } from './support/processes.mjs';
import { Cluster, startNode } from './support/nodes.mjs';
import { begin, inTurns, report } from './support/rounds.mjs';

const { values, wanted, processes, rounds } = begin('kafka-groups', ['churn', 'restart'], [], {
  changes: 24,
});
const program = join(processes.folder('programs'), 'groups');
execFileSync('go', ['build', '-o', program, './groups'], {
  cwd: join(here, 'support/kafka'),
  stdio: 'inherit',
});
let topicCount = 0;
if (wanted.includes('churn')) await churn();
if (wanted.includes('restart')) await rollingRestart();

async function churn() {
  const kafka = await startBroker({ folder: processes.newFolder(), jvmOptions: ['-Xmx1G'] });
  const sides = [
    { label: 'sidelog', ...(await startNode(processes, { flags: ['--kafka'] })) },
    { label: 'Kafka, default (no sync)', address: kafka.address, end: kafka.stop },
  ];
  const measure = ({ address }) => runGroup([address], values.changes);
  const results = await inTurns(sides, { rounds, warmRounds: values.quick ? 0 : 1 }, measure);
  report('Time to balance 12 partitions after a join', results, 'balanceMs', 'ms');
  reportRepeats(`Repeated records in ${values.changes} joins and leaves`, results);
  await Promise.all(sides.map((side) => side.end()));
}

async function rollingRestart() {
  const sides = [
    { label: 'sidelog, three nodes', flags: ['--kafka'] },
    { label: 'the same with --drain 10s', flags: ['--kafka', '--drain', '10s'] },
  ];
  const measure = async ({ flags }) => {
    const cluster = await Cluster.start(processes, { flags });
    const result = await runGroup(cluster.addresses, 0, () => restartAll(cluster));
    await cluster.end();
    return result;
  };
  const results = await inTurns(sides, { rounds, warmRounds: 0 }, measure);
  reportRepeats('Repeated records in a rolling restart', results);
}

async function restartAll(cluster) {
  for (const i of [0, 1, 2]) {
    await cluster.stop(i);
    await cluster.begin(i);
    await cluster.settled();
  }
}

function reportRepeats(title, results) {
  console.log(`${title}, in all ${rounds} rounds`);
  for (const { label, samples } of results) {
    const sum = (key) => samples.reduce((total, sample) => total + sample[key], 0);
    console.log(`  ${label.padEnd(36)}${String(sum('repeated')).padStart(10)} of ${sum('records')}`);
  }
}

/** `meanwhile` runs once the group is balanced. */
async function runGroup(addresses, changes, meanwhile = async () => {}) {
  const args = ['-addresses', addresses.join(), '-topic', `topic-${topicCount++}`, '-changes', `${changes}`];
  const child = spawn(program, args, { stdio: ['pipe', 'pipe', 'inherit'] });
  for await (const line of createInterface(child.stdout)) {
    if (line !== '') return JSON.parse(line);
    await meanwhile();
    child.stdin.end();
  }
  throw new Error(`the group on ${addresses} has failed`);
}
