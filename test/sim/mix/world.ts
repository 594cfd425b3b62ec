// The combined simulation: all features run together on one deployment, while an operator restores backups,
// takes over buckets and replaces logs, and while processes, disks and the object store stall.
import { ErrorCode } from '../../../src/wire/errors.ts';
import { Stage } from '../delivery/stage.ts';
import { useScheduler } from '../push/timers.ts';
import type { WorldResult } from '../world.ts';
import { BucketDeployment } from './bucket-deployment.ts';
import { DiskDeployment } from './disk-deployment.ts';
import { Compaction } from './features/compaction.ts';
import { Crons } from './features/crons.ts';
import { Forwarding } from './features/forwards.ts';
import { IdempotentAppends } from './features/idempotency.ts';
import { KafkaClients } from './features/kafka.ts';
import { KeyIndex } from './features/key-index.ts';
import { Pipeline } from './features/pipeline.ts';
import { Pushes } from './features/pushes.ts';
import { Queues } from './features/queues.ts';
import { Schedules } from './features/schedules.ts';
import { Workers } from './features/workers.ts';
import { JobLog } from './job-log.ts';
import { type Deployment, type Feature, ignore, Mix, STALL_MS_MAX } from './mix.ts';
import { OPENING_EVERY } from './seeds.ts';

type FeatureClass = new (mix: Mix, log: JobLog) => Feature;

/** The features that append to the job log. They finish before the others. */
const PRODUCERS: FeatureClass[] = [Crons, Schedules, IdempotentAppends, KeyIndex];
const CONSUMERS: FeatureClass[] = [Queues, Workers, Pushes, Forwarding];
/** The features that do not use the job log. */
const OTHERS: FeatureClass[] = [Compaction, Pipeline];

/** Consecutive seeds take turns, so that a short batch covers every deployment. */
const DEPLOYMENTS: ((mix: Mix) => Deployment)[] = [
  (mix) => new DiskDeployment(mix, 3),
  (mix) => new DiskDeployment(mix, 1),
  (mix) => new BucketDeployment(mix, 'bucket'),
  (mix) => new DiskDeployment(mix, 1),
  (mix) => new BucketDeployment(mix, 'disk'),
];

/** Kafka's clients add many jobs and requests, so they take part only if the seed is a multiple of this. */
const KAFKA_EVERY = 3;
const FAULTY_SECONDS = 40;

/** Defined by patches.ts. Without an argument, it restores the limit that ships. */
declare function setOutcomeRangesMax(limit?: number): void;
/** Defined by patches.ts. */
declare function resetWorkerScheduler(): void;

export class MixWorld {
  readonly scheduler;
  readonly #mix: Mix;
  readonly #deployment: Deployment;
  readonly #log: JobLog;
  readonly #features: Feature[];
  readonly #opensWithRestore: boolean;

  constructor(seed: number, lines: ((line: string) => void) | null) {
    const mix = new Mix(new Stage(seed, lines));
    this.#mix = mix;
    this.scheduler = mix.stage.scheduler;
    this.#deployment = DEPLOYMENTS[seed % DEPLOYMENTS.length]!(mix);
    this.#opensWithRestore = seed % OPENING_EVERY === 0;
    this.#log = new JobLog(mix);
    const create = (Class: FeatureClass): Feature => new Class(mix, this.#log);
    const producers = seed % KAFKA_EVERY === 0 ? [...PRODUCERS, KafkaClients] : PRODUCERS;
    this.#features = [...producers.map(create), this.#log, ...[...CONSUMERS, ...OTHERS].map(create)];
    for (const log of this.#features.flatMap(({ logs = [] }) => logs)) mix.targetLogs.add(log);
    mix.onServer = (server) => {
      for (const feature of this.#features) feature.attach?.(server);
    };
  }

  run(): Promise<WorldResult> {
    const { stage, prng } = this.#mix;
    useScheduler(this.scheduler);
    resetWorkerScheduler();
    // With a low limit, a few failures stand for the 10,000 after which a group forgets outcomes.
    if (prng.chance(0.3)) setOutcomeRangesMax(2);
    return stage.run(() => this.#play()).finally(() => setOutcomeRangesMax());
  }

  async #play(): Promise<void> {
    const [mix, deployment] = [this.#mix, this.#deployment];
    const finish = (work: Promise<unknown>, what: string) =>
      mix.stage.finish(work, () => `${what} (last error: ${mix.lastError}) did not finish`);
    mix.forever(100, async () => mix.removeServers());
    deployment.start();
    await finish(this.#setUp(), 'the setup');
    if (this.#opensWithRestore) await finish(this.#restoreAfterHandoffs(), 'the first restore');
    for (const feature of this.#features) feature.start();
    deployment.beginFaults();
    mix.whileFaulty(mix.prng.pick([6_000, 20_000]), () => this.#stall());
    mix.whileFaulty(mix.prng.pick([10_000, 50_000]), () =>
      mix.prng.chance(0.15) ? this.#replaceLog() : deployment.recover(),
    );
    await mix.stage.pass(FAULTY_SECONDS);

    mix.isFaulty = false;
    deployment.heal();
    await finish(Promise.all(mix.loops), 'the clients');
    for (const feature of this.#features) await finish(feature.finish(), feature.constructor.name);
    if (deployment.finish) await finish(deployment.finish(), 'the last backup');
  }

  /** The job log comes first, because the other features add their settings to it. */
  async #setUp(): Promise<void> {
    for (const feature of new Set([this.#log, ...this.#features])) await feature.setUp?.();
  }

  async #restoreAfterHandoffs(): Promise<void> {
    for (const { handoff } of this.#features) {
      if (handoff !== undefined) await this.#deployment.recoverAfter!(handoff);
    }
  }

  async #stall(): Promise<void> {
    const { prng, stage } = this.#mix;
    const log = prng.pick(this.#features.flatMap(({ logs = [] }) => logs));
    const ms = prng.pick([prng.next(3_000), prng.between(4_000, 10_000), prng.between(22_000, STALL_MS_MAX)]);
    this.#mix.note('stall', `of ${ms} ms (${log})`);
    this.#deployment.stall(log, ms);
    await stage.sleep(ms);
  }

  async #replaceLog(): Promise<void> {
    const mix = this.#mix;
    const log = mix.prng.pick(this.#features.flatMap(({ replaceableLogs = [] }) => replaceableLogs));
    const { logUid } = (await mix.retry((logs) => logs.confirmedState({ log }))).value;
    const rollback = { log, keptBeforeMs: 0, lostAfterMs: Infinity, endMs: Infinity };
    mix.rollbacks.push(rollback);
    mix.note('replacement', `of ${log}`);
    const isGone = ignore(ErrorCode.LOG_NOT_FOUND, ErrorCode.LOG_CHANGED);
    await mix.retry((logs) => logs.delete({ log, logUid }).catch(isGone));
    await this.#setUp();
    rollback.endMs = mix.nowMs;
  }
}
