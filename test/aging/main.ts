// The aging check. One node and a cluster of three run the same load side by side. The amount of live data is
// constant, so every resource must level off, and the status must agree with what the clients did.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { jsonLines } from '../kafka/support/server.ts';
import { interruptions } from './elections.ts';
import { S3Mock } from '../support/s3-mock.ts';
import { freeAddress, openFiles, type Server } from '../support/sidecar.ts';
import { BUDGET_BYTES, type Deployment, deploy } from './deployment.ts';
import { checkData, checkHealth, checkIdleStatus, checkMirrors, checkServerLogs } from './expectations.ts';
import { pinningHolders } from './holders.ts';
import { type LiveMemory, measureMemory, pinnedBytes } from './measure.ts';
import { growsSteadily, levelsOf } from './trend.ts';
import {
  type Cleanup,
  COMPACTED_LOGS,
  CYCLE_ROUNDS,
  createPermanentLogs,
  EXPIRING_LOGS,
  runRound,
} from './workload.ts';

interface Options {
  readonly minutes: number;
  readonly server: string;
}

interface Sample extends LiveMemory {
  readonly openFiles: number;
  readonly files: number;
  readonly diskBytes: number;
}

type Resource = Exclude<keyof Sample, 'entries'>;

const MIB = 2 ** 20;
const ROUND_MS = 3_000;
const LIFETIME_ROUNDS = 2 * CYCLE_ROUNDS;
/** Each sample sees the same kinds of live objects. */
const SAMPLE_ROUNDS = 2 * CYCLE_ROUNDS;
const PINNED_BYTES_MAX = 2 * MIB;
/** Expiries, and also compaction passes. */
const TRIMS_PER_MINUTE_MIN = 14;

/** How much each resource may grow from the middle third of the run to the last third. */
const GROWTH_MAX = {
  heapBytes: MIB,
  bufferBytes: 5 * MIB,
  openFiles: 25,
  files: 100,
  diskBytes: 4 * MIB,
} as const satisfies Partial<Sample>;

/** These functions fill collections whose limits the run does not reach. */
const BOUNDED_COLLECTIONS =
  /bytesOfId|HandoffTable|StampedCommits|#produce|#refused|Client\d*\.remember|rememberDeletedHead/;

const counts = { passed: 0, failed: 0 };

async function check(title: string, verify: () => unknown): Promise<void> {
  try {
    await verify();
    counts.passed++;
    console.log(`ok      ${title}`);
  } catch (error) {
    counts.failed++;
    console.log(`FAILED  ${title}\n${(error as Error).stack?.replace(/x{100,}/g, '…')}`);
  }
}

const format = (resource: string, value: number): string =>
  resource.endsWith('Bytes') ? `${(value / MIB).toFixed(1)} MiB` : String(value);

async function takeSample({ pid, dataDir }: Server): Promise<Sample> {
  // `du` reports a file that disappears meanwhile as an error, but still prints the total.
  const du = (unit: string): number =>
    Number.parseInt(String(spawnSync('du', ['-s', unit, dataDir]).stdout), 10);
  return {
    ...(await measureMemory(pid)),
    openFiles: openFiles(pid)!,
    files: du('--inodes'),
    diskBytes: du('-B1'),
  };
}

class Run {
  readonly #name: string;
  readonly #deployment: Deployment;
  readonly #options: Options;
  readonly #samples: Sample[][];
  readonly #cleanups: Cleanup[] = [];
  #rounds = 0;

  constructor(name: string, deployment: Deployment, options: Options) {
    this.#name = name;
    this.#deployment = deployment;
    this.#options = options;
    this.#samples = deployment.servers.map(() => []);
  }

  load(): Promise<void> {
    return check(`${this.#name}: every request succeeds, and the status stays healthy`, async () => {
      const endMs = performance.now() + this.#options.minutes * 60_000;
      while (performance.now() < endMs && counts.failed === 0)
        await Promise.all([this.#runRound(), sleep(ROUND_MS)]);
    });
  }

  async verify(): Promise<void> {
    const [name, deployment] = [this.#name, this.#deployment];
    const trims = jsonLines(deployment.servers[0]!.output.stderr).filter(
      ({ event }) => event === 'log trimmed',
    );
    const [expiries, passes] = [EXPIRING_LOGS, COMPACTED_LOGS].map(
      (logs) => trims.filter(({ log }) => logs.includes(String(log))).length,
    );
    await check(`${name}: ${this.#rounds} rounds, ${expiries} expiries and ${passes} compaction passes`, () =>
      assert.ok(
        Math.min(expiries!, passes!) >= TRIMS_PER_MINUTE_MIN * this.#options.minutes,
        'these are too few',
      ),
    );
    for (const node of this.#samples.keys()) await this.#verifyResources(node);
    await check(`${name}: the tables and deliveries are complete`, () => checkData(deployment, this.#rounds));
    await check(`${name}: the status is true after the clients have left`, async () => {
      for (const cleanup of this.#cleanups) await cleanup();
      await checkIdleStatus(deployment);
    });
    await check(`${name}: the server logs have no error`, () => checkServerLogs(deployment));
  }

  async #runRound(): Promise<void> {
    const deployment = this.#deployment;
    const cleaning = this.#cleanups.length >= LIFETIME_ROUNDS && this.#cleanups.shift()!();
    const [cleanup] = await Promise.all([runRound(deployment, this.#rounds++), cleaning]);
    this.#cleanups.push(cleanup);
    if (this.#rounds % SAMPLE_ROUNDS !== 0) return;
    // A mirror retries until the other deployment has started.
    if (this.#rounds > SAMPLE_ROUNDS) await checkHealth(deployment);
    for (const [node, server] of deployment.servers.entries()) {
      const sample = await takeSample(server);
      this.#samples[node]!.push(sample);
      const values = (Object.keys(GROWTH_MAX) as Resource[]).map(
        (name) => `${name} ${format(name, sample[name])}`,
      );
      if (node === 0) console.log(`${this.#name}, round ${this.#rounds}: ${values.join(', ')}`);
    }
  }

  /** This check comes last, because its scan stalls the servers. */
  async verifyPinning(): Promise<void> {
    for (let i = 0; i < CYCLE_ROUNDS; i++) await runRound(this.#deployment, this.#rounds++);
    const { pid } = this.#deployment.servers[0]!;
    const pinned = await pinnedBytes(pid);
    await check(
      `${this.#name}: small buffers pin little memory (${format('pinnedBytes', pinned)})`,
      async () => {
        if (pinned > PINNED_BYTES_MAX) assert.fail(`these fields hold them: ${await pinningHolders(pid, 4)}`);
      },
    );
  }

  async #verifyResources(node: number): Promise<void> {
    const name = `${this.#name}, node ${node + 1}`;
    const series = (resource: Resource): number[] => this.#samples[node]!.map((sample) => sample[resource]);
    for (const [resource, growthMax] of Object.entries(GROWTH_MAX)) {
      const [middle, last] = levelsOf(series(resource as Resource));
      await check(
        `${name}: ${resource} levels off (${format(resource, middle)}, then ${format(resource, last)})`,
        () =>
          assert.ok(last - middle <= growthMax, `the growth must be at most ${format(resource, growthMax)}`),
      );
    }
    await check(`${name}: no map or set grows steadily`, () => {
      const samples = this.#samples[node]!;
      const growing = Object.keys(samples.at(-1)!.entries).flatMap((caller) => {
        const sizes = samples.map(({ entries }) => entries[caller] ?? 0);
        return growsSteadily(sizes) && !BOUNDED_COLLECTIONS.test(caller) ? `${caller}: ${sizes}` : [];
      });
      assert.deepEqual(growing, []);
    });
    const peak = series('peakResidentBytes').at(-1)!;
    await check(
      `${name}: resident memory stays within the budget (${format('peakResidentBytes', peak)})`,
      () => assert.ok(peak <= BUDGET_BYTES, 'the peak exceeds the budget'),
    );
  }
}

/** Returns whether all checks have passed. */
export async function checkAging(options: Options): Promise<boolean> {
  const { server } = options;
  const env = { PROBE_COLLECTIONS: '1' };
  const store = await S3Mock.start();
  // Releases before 0.9 have no mirrors.
  const hasMirrors = spawnSync(process.execPath, [server, 'serve', '--help']).stdout.includes('--mirror');
  const mirrorsOf = (address: string): string[] =>
    hasMirrors ? ['table', 'changes'].map((log) => `--mirror=${log}-mirror=sidelog://${address}/${log}`) : [];
  const listen = await freeAddress();
  const cluster = await deploy({ nodeCount: 3, server, env, args: mirrorsOf(listen) });
  await createPermanentLogs(cluster);
  const args = [
    '--bucket',
    store.url('aging'),
    '--bucket-ack',
    'disk',
    ...mirrorsOf(cluster.servers[0]!.address),
  ];
  const single = await deploy({ nodeCount: 1, server, listen, args, env: { ...env, ...store.env } });
  await createPermanentLogs(single);
  const runs = [new Run('single', single, options), new Run('cluster', cluster, options)];
  await Promise.all(runs.map((run) => run.load()));
  if (counts.failed === 0) {
    if (hasMirrors)
      await check('the mirrors match their sources', () =>
        Promise.all([checkMirrors(single, cluster), checkMirrors(cluster, single)]),
      );
    await Promise.all(runs.map((run) => run.verify()));
    await Promise.all(runs.map((run) => run.verifyPinning()));
  } else
    for (const deployment of [single, cluster])
      await check('the server logs have no error', () => checkServerLogs(deployment));
  console.log(`elections interrupted ${interruptions.length} requests ${[...new Set(interruptions)]}`);
  console.log(`${counts.passed} passed, ${counts.failed} failed`);
  return counts.failed === 0;
}
