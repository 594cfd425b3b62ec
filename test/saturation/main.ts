// Three real nodes lead one log each. Writers of every protocol saturate every log through every node, and one node
// is killed halfway. Each writer must keep making progress, no node may exceed its budget, and a reader must find
// each acknowledged record once.
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, connect } from '../../src/client/client.ts';
import { Sqs } from '../http/sqs/support.ts';
import { type ClusterNode, TestCluster, transferLeader } from '../support/cluster.ts';
import { until } from '../support/sidecar.ts';
import { PROTOCOLS } from './protocols.ts';
import { Writer } from './writer.ts';

interface Options {
  readonly durationMs: number;
  readonly server: string;
  readonly budgetMib: number;
}

const LOGS = ['a', 'b', 'c'];
const PAUSE_MS_MAX = 10_000;
const DOWNTIME_MS = 3_000;
const TRIM_EVERY_RECORDS = 20_000;
const RATE_ROUNDS = 3;
const PRODUCERS_PER_LOG = 4;

const peakMibOf = ({ server }: ClusterNode): number =>
  Number(/^VmHWM:\s+(\d+)/m.exec(readFileSync(`/proc/${server!.pid}/status`, 'utf8'))![1]) / 1024;
const ackedBytesOf = (writers: Writer[]): number => writers.reduce((sum, one) => sum + one.ackedBytes, 0);

async function startCluster({ server, budgetMib }: Options) {
  const budget = budgetMib > 0 ? ['--memory-budget', `${budgetMib}MiB`] : [];
  const program = [process.execPath, server];
  const cluster = await TestCluster.start(3, { program, args: () => ['--kafka', ...budget] });
  const client = await connect(cluster.addresses.join(','));
  for (const [i, log] of LOGS.entries()) {
    await new Sqs(cluster.addresses[0]!).call('CreateQueue', { QueueName: log });
    await cluster.voters(log, 3);
    await transferLeader(client, log, cluster.nodes[i]!.name);
  }
  return { cluster, client };
}

/** Reads a log until `isWritten` and its end, and trims what it has read, so that the disk does not fill. */
async function read(client: Client, log: string, writers: Writer[], isWritten: () => boolean): Promise<void> {
  const byName = new Map(writers.map((writer) => [writer.name, writer]));
  for (let offset = 0, trimmed = 0; ;) {
    const isLast = isWritten();
    const fetch = () => client.fetch(log, { from: { offset }, maxWaitMs: 500 });
    const page = await until(() =>
      fetch().catch((error) => (error.retriable ? null : Promise.reject(error))),
    );
    for (const { value } of page.records) {
      const [name, call] = value!.toString('latin1', 0, 40).split(' ');
      byName.get(name!)!.saw(Number(call));
    }
    offset += page.records.length;
    if (isLast && page.records.length === 0) return;
    if (offset - trimmed < TRIM_EVERY_RECORDS) continue;
    trimmed = offset;
    // A trim that fails during the kill is repeated by the next one.
    void client.logs.trim(log, offset).catch(() => {});
  }
}

/** Returns the peak memory of the killed process. */
async function killAndRestart(node: ClusterNode, writers: Writer[]): Promise<number> {
  const own = writers.filter(({ address }) => address === node.address);
  const peakMib = peakMibOf(node);
  for (const writer of own) writer.notePause();
  await node.end('SIGKILL');
  await sleep(DOWNTIME_MS);
  await node.start();
  for (const writer of own) writer.excusePause();
  return peakMib;
}

export async function checkSaturation(options: Options): Promise<boolean> {
  const { cluster, client } = await startCluster(options);
  const writers = cluster.nodes.flatMap(({ name: node, address }) =>
    Object.entries(PROTOCOLS).flatMap(([name, protocol]) =>
      LOGS.map((log) => new Writer(`${name}-${node}-${log}`, protocol, address, log)),
    ),
  );
  let isWritten = false;
  const reading = Promise.all(LOGS.map((log) => read(client, log, writers, () => isWritten)));
  const writing = Promise.all(writers.map((writer) => writer.run()));
  await sleep(options.durationMs / 2);
  const peaksMib = [await killAndRestart(cluster.nodes[0]!, writers)];
  await sleep(options.durationMs / 2);
  for (const writer of writers) writer.stop();
  await writing;
  isWritten = true;
  await reading;
  peaksMib.push(...cluster.nodes.map(peakMibOf));
  for (const { name, ackedBytes, longestPauseMs, failureCount, lastFailure } of writers) {
    const figures = `${Math.round(ackedBytes / 1e6)} MB, longest pause ${Math.round(longestPauseMs)} ms`;
    console.log(`${name}: ${figures}, ${failureCount} failures ${lastFailure}`.trimEnd());
  }
  console.log(
    `${Math.round(ackedBytesOf(writers) / 1e6)} MB; peaks of ${peaksMib.map(Math.ceil).join(', ')} MiB`,
  );
  return report({
    'every writer makes progress': writers
      .filter((one) => one.longestPauseMs > PAUSE_MS_MAX)
      .map(({ name }) => name),
    'no node exceeds its budget': peaksMib.filter((mib) => mib > (options.budgetMib || Infinity)),
    'each acknowledged record is stored once': writers.flatMap(({ wrongCalls }) => wrongCalls),
  });
}

function report(violations: Record<string, unknown[]>): boolean {
  const checks = Object.entries(violations);
  for (const [rule, found] of checks) {
    console.log(found.length === 0 ? `ok   ${rule}` : `FAIL ${rule}: ${found.slice(0, 20).join(', ')}`);
  }
  const failedCount = checks.filter(([, found]) => found.length > 0).length;
  console.log(`${checks.length - failedCount} passed, ${failedCount} failed`);
  return failedCount === 0;
}

/** Alternates between the two routes, so that a change in the machine's speed affects both. */
export async function compareRates(options: Options): Promise<boolean> {
  const { cluster, client } = await startCluster(options);
  const roundMs = options.durationMs / RATE_ROUNDS / 2;
  const rateThrough = async (shift: number): Promise<number> => {
    const writers = LOGS.flatMap((log, i) =>
      Array.from({ length: PRODUCERS_PER_LOG }, (_, n) => {
        return new Writer(`producer-${n}`, PROTOCOLS['producer']!, cluster.addresses[(i + shift) % 3]!, log);
      }),
    );
    const writing = Promise.all(writers.map((writer) => writer.run()));
    await sleep(roundMs);
    const rate = ackedBytesOf(writers) / 1000 / roundMs;
    for (const writer of writers) writer.stop();
    await writing;
    for (const log of LOGS) await client.logs.trim(log, (await client.logs.describe(log)).committedEnd);
    return rate;
  };
  for (let round = 0; round < RATE_ROUNDS; round++) {
    const [direct, passed] = [await rateThrough(0), await rateThrough(1)];
    const rates = `to the leaders ${direct.toFixed(1)} MB/s, through followers ${passed.toFixed(1)} MB/s`;
    console.log(`${rates}, ratio ${(passed / direct).toFixed(2)}`);
  }
  return true;
}
