// Three real nodes under load, whose files are damaged on all nodes at once, round after round, mixed with kill -9.
// Every few rounds the cluster must heal by itself, and each replica must then hold exactly the acknowledged records.
// The seed fixes the choices, but not the timing of the processes. `ROUNDS=5` makes a shorter run.
import { existsSync, readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { ClusterStatus } from '../../src/catalog/status.ts';
import { type Client, connect } from '../../src/client/client.ts';
import { WRITE_JOURNAL_PATHS } from '../../src/segment/write-journal/format.ts';
import { isControl } from '../../src/wire/batch.ts';
import { valuesOf } from '../replica/support.ts';
import { readAll } from '../support/clients.ts';
import { type ClusterNode, TestCluster } from '../support/cluster.ts';
import { Prng, testSeed } from '../support/prng.ts';
import { BUILT, endAll, until } from '../support/sidecar.ts';
import { Faults, KINDS, TARGETS, type Target } from './faults.ts';
import { damageOf, readReplica } from './files.ts';
import { LoadedLog } from './load.ts';

const test = suite('damage/rounds');
const SEED = testSeed('damage/rounds');
const ROUNDS = Number(process.env['ROUNDS'] ?? 50);
const ROUNDS_PER_HEALING = 5;
const SMALL_LOGS = 15;
const LARGE_RECORD_BYTES = 8000;
/** They fill two segments and begin a third. */
const FIRST_LARGE_RECORDS = 280;
const FAULTS_PER_NODE = 4;
const FAVORED_TARGETS: readonly Target[] = ['entry', 'entry', 'write journal'];
const DRAWS_PER_FAULT = 10;
const PROGRESS_MS = 60_000;
/** The scrubber may need two passes to find the damage that nobody reads. */
const HEALING_MS = 150_000;

const prng = new Prng(SEED);
const faultCounts = new Map<Target, number>();
/** The faults since the cluster was last intact, and what the nodes have logged since. */
let history: string[] = [];
let cluster: TestCluster;
let client: Client;
let logs: LoadedLog[];
/** The logs with a producer, and those that the cluster has made itself, such as its catalog. */
let uids: string[];
let hasFailed = false;

async function start(node: ClusterNode): Promise<void> {
  const { child, output } = await node.start();
  history.push(output.stderr.replace(/^(?=.)/gm, `${node.name} `).trimEnd());
  child.stderr!.on('data', (chunk) =>
    history.push(
      String(chunk)
        .replace(/^(?=.)/gm, `${node.name} `)
        .trimEnd(),
    ),
  );
}

async function createLog(name: string, recordBytes: number): Promise<LoadedLog> {
  const { logUid } = await client.logs.create(name, { segmentBytes: 1024 * 1024 });
  await cluster.voters(name, 3);
  return new LoadedLog(client, name, logUid, recordBytes);
}

/** Waits until `problem` returns '', and otherwise fails with its last result. */
async function untilSolved(problem: () => string | Promise<string>, timeoutMs: number): Promise<void> {
  let last = '';
  const isSolved = async (): Promise<boolean> => {
    for (const { name, server } of cluster.nodes) {
      assert.is(server!.child.exitCode ?? server!.child.signalCode, null, `${name} has exited`);
    }
    last = await problem();
    if (last !== '') await delay(700);
    return last === '';
  };
  await until(isSolved, timeoutMs).catch(({ message }: Error) => assert.unreachable(`${last}; ${message}`));
}

function damage(faults: Faults, node: ClusterNode): void {
  // Most faults meet in the same few logs, where one repair has to work around another.
  const drawUid = (): string => (prng.chance(0.7) ? prng.pick([logs[0]!, logs[1]!]).uid : prng.pick(uids));
  for (let i = 0; i < FAULTS_PER_NODE; i++) {
    const target = prng.pick(i === 0 ? FAVORED_TARGETS : TARGETS);
    for (let draw = 0; draw < DRAWS_PER_FAULT; draw++) {
      const fault = faults.tryDamage(node, drawUid(), target, prng.pick(KINDS));
      if (fault === null) continue;
      history.push(fault);
      faultCounts.set(target, (faultCounts.get(target) ?? 0) + 1);
      break;
    }
  }
}

async function runRound(faults: Faults, round: number): Promise<void> {
  // A node creates its journal only after some seconds of load, and removes it at startup.
  if (round % ROUNDS_PER_HEALING === 1) {
    const hasJournal = (): boolean => existsSync(join(faults.victim.dataDir, WRITE_JOURNAL_PATHS[1]!));
    await untilSolved(() => (hasJournal() ? '' : `${faults.victim.name} has no write journal`), PROGRESS_MS);
  }
  await delay(prng.between(500, 3000));
  const killed = cluster.nodes.filter(() => prng.chance(0.4));
  history.push(
    `round ${round}: the victim is ${faults.victim.name}; killed: ${killed.map(({ name }) => name)}`,
  );
  await Promise.all(killed.map((node) => node.end('SIGKILL')));
  // The others are frozen, so that their files do not change between the choice of a fault and its write.
  for (const { server } of cluster.running) server!.child.kill('SIGSTOP');
  try {
    await delay(50);
    faults.beginRound();
    for (const node of cluster.nodes) damage(faults, node);
  } finally {
    for (const { server } of cluster.running) server!.child.kill('SIGCONT');
  }
  await Promise.all(killed.map(start));
  const counts = logs.map(({ ackedCount }) => ackedCount);
  await untilSolved(() => {
    const stuck = logs.filter(({ ackedCount }, i) => ackedCount <= counts[i]!);
    return stuck.length === 0
      ? ''
      : `no acknowledgments from ${stuck.map(({ name, uid }) => `${name} (${uid})`)}`;
  }, PROGRESS_MS);
}

/** Reads only files and status, so the nodes must find the damage themselves. */
async function remainingDamage(): Promise<string> {
  for (const node of cluster.nodes) {
    for (const uid of uids) {
      const replica = readReplica(node.dataDir, uid);
      const found = replica === null ? `${uid} is being replaced` : damageOf(replica);
      if (found !== '') return `${node.name}: ${found}`;
    }
  }
  const response = await fetch(`http://${cluster.addresses[0]}/cluster`);
  if (!response.ok) return `the status is not available: ${await response.text()}`;
  const status = (await response.json()) as ClusterStatus;
  const unwell = status.logs.find(({ problem, copies }) => problem !== '' || copies !== 3);
  return unwell === undefined ? '' : `${unwell.name} has ${unwell.copies} copies: ${unwell.problem}`;
}

function difference(where: string, found: readonly string[], { name, expected }: LoadedLog): string {
  const wrong = expected.findIndex((record, offset) => record !== found[offset]);
  if (wrong >= 0) return `${where}: offset ${wrong} of ${name} is ${found[wrong]?.slice(0, 60)}`;
  return found.length === expected.length ? '' : `${where}: ${name} has records that nobody has sent`;
}

async function checkRecords(): Promise<void> {
  for (const node of cluster.nodes) {
    for (const log of logs) {
      // A follower may still be writing the last record.
      await untilSolved(() => {
        const entries = [...(readReplica(node.dataDir, log.uid)?.entries.values() ?? [])];
        const stored = entries.flatMap(({ bytes }) => (isControl(bytes, 0) ? [] : valuesOf(bytes)));
        return difference(`the files of ${node.name}`, stored, log);
      }, PROGRESS_MS);
    }
    await node.ask(async (reader) => {
      for (const log of logs) {
        const served = (await readAll(reader, log.name)).map(({ offset, value }) => `${offset}:${value}`);
        assert.is(difference(`a read at ${node.name}`, served, log), '');
      }
    });
  }
}

async function runRoundsAndHeal(first: number, last: number): Promise<void> {
  history = [];
  const faults = new Faults(prng, cluster.nodes);
  const stop = new AbortController();
  let failure = '';
  let running = logs.length;
  for (const log of logs) {
    const fail = ({ message }: Error): void => {
      failure ||= `the producer of ${log.name} has failed: ${message}`;
      history.push(failure);
    };
    void log.appendUntil(stop.signal).then(() => running--, fail);
  }
  try {
    for (let round = first; round <= last; round++) await runRound(faults, round);
  } finally {
    stop.abort();
  }
  await untilSolved(() => failure || (running === 0 ? '' : `${running} producers are waiting`), PROGRESS_MS);
  await untilSolved(remainingDamage, HEALING_MS);
  await checkRecords();
}

test.after(async () => {
  await endAll();
  await client?.close({ timeoutMs: 0 }).catch(() => {});
});

test('three nodes start, with one large log and many small ones', async () => {
  hasFailed = true;
  const program = [process.execPath, '--require', resolve('test/damage/faulty-disk.cjs'), BUILT];
  cluster = await TestCluster.prepare(3, { program });
  await Promise.all(cluster.nodes.map(start));
  client = await connect({ address: cluster.addresses });
  logs = [await createLog('large', LARGE_RECORD_BYTES)];
  for (let i = 0; i < SMALL_LOGS; i++) logs.push(await createLog(`small-${i}`, 40));
  while (logs[0]!.ackedCount < FIRST_LARGE_RECORDS) await logs[0]!.append();
  uids = readdirSync(join(cluster.nodes[0]!.dataDir, 'logs'));
  await untilSolved(remainingDamage, PROGRESS_MS);
  hasFailed = false;
});

for (let first = 1; first <= ROUNDS; first += ROUNDS_PER_HEALING) {
  const last = Math.min(ROUNDS, first + ROUNDS_PER_HEALING - 1);
  test(`the cluster heals after rounds ${first} to ${last}, and every replica has every record`, async () => {
    assert.not.ok(hasFailed, 'an earlier test has left the cluster damaged');
    await runRoundsAndHeal(first, last).catch((error: unknown) => {
      hasFailed = true;
      console.log(history.join('\n'));
      throw error;
    });
  });
}

test('the rounds have damaged every kind of file', () => {
  const ackedCount = logs.reduce((sum, log) => sum + log.ackedCount, 0);
  console.log(
    `# ${ackedCount} records; faults: ${[...faultCounts].map((pair) => pair.join(' ')).join(', ')}`,
  );
  assert.equal([...faultCounts.keys()].sort(), [...TARGETS].sort());
});

test.run();
