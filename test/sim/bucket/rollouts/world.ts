// A supervisor rolls out releases of a service with a bucket. Rollouts succeed or fail in several ways, some go
// back to release 0.4, and between them a lifecycle rule deletes or archives old objects. Each rollout must
// end with one owner, and each owner must find everything that was acknowledged before its fence.
import { FENCE_SIZE, PACKS } from '../../../../src/features/bucket/format/objects.ts';
import { BUCKET_LIMITS, type BucketOptions } from '../../../../src/features/bucket/ports.ts';
import type { Prng } from '../../../support/prng.ts';
import { demand } from '../../core/failure.ts';
import { Stage } from '../../delivery/stage.ts';
import type { WorldResult } from '../../world.ts';
import { Apps, Model } from '../apps.ts';
import { append } from '../calls.ts';
import { Host, type Life } from '../host.ts';
import type { Due } from '../promises.ts';
import { type Fate, SimStore } from '../sim-store.ts';
import { Story } from '../story.ts';
import { Instance, type Release } from './instance.ts';
import { ROLLOUT_OPENINGS } from './openings.ts';
import { OWNERSHIP_SCENARIOS } from './ownership-scenarios.ts';
import { STORAGE_SCENARIOS } from './storage-scenarios.ts';

const ROLLOUTS = 5;
const OVERLAP_SECONDS = [0.2, 5, 30, 70, 150, 300];
const ROUND_TRIPS_MS = [20, 50, 150, 400, 1_000];
/** Each time limit grows by this many round trips to the store. */
const SLACK_ROUND_TRIPS = 60;
const AUDIT_SECONDS = 120;
/** The time limits of a store without faults. */
const AFTER_RELEASE_SECONDS = 15;
const AFTER_SILENCE_SECONDS = 70;
const HANDOVER_SECONDS = 120;
/** The time limit in every other case. A node that has handed the prefix over waits for up to five minutes. */
const SETTLE_SECONDS = 400;

/**
 * - `exits`: the new app fails, and its sidecar shuts down cleanly.
 * - `crash loop`: the supervisor restarts that app again and again.
 * - `unready`: the new sidecar runs, but never gets a client.
 * - `app dies`: the same, but the app first sends one request.
 */
const KINDS = [
  'good',
  'good',
  'exits',
  'exits',
  'crash loop',
  'killed',
  'frozen',
  'unready',
  'app dies',
] as const;

interface Rollout {
  readonly old: Instance;
  readonly next: Instance;
  readonly overlapSeconds: number;
  /** Both instances run this release, the new one is no standby, and the store has no faults. */
  readonly isTimed: boolean;
}

export class RolloutWorld {
  readonly scheduler;
  readonly #stage: Stage;
  readonly #prng: Prng;
  readonly #store: SimStore;
  readonly #model = new Model(true);
  readonly #options: BucketOptions;
  readonly #pauseMsMax: number;
  readonly #roundTripMsMax: number;
  readonly #slackSeconds: number;
  /** By host name: what had been acknowledged when the host wrote its last fence. */
  readonly #dueAtFence = new Map<string, Due[]>();
  /** The hosts of stopped instances. A later instance may get one of their directories. */
  readonly #spareHosts: Host[] = [];
  #hostCount = 0;
  #failureChance = 0;

  constructor(seed: number, lines: ((line: string) => void) | null) {
    const stage = new Stage(seed, lines);
    const { prng } = stage;
    this.#stage = stage;
    this.#prng = prng;
    this.scheduler = stage.scheduler;
    this.#store = new SimStore(stage.scheduler, prng.fork());
    this.#roundTripMsMax = prng.pick(ROUND_TRIPS_MS);
    this.#slackSeconds = (SLACK_ROUND_TRIPS * this.#roundTripMsMax) / 1000;
    this.#store.latencyMs = [10, this.#roundTripMsMax / 2];
    this.#store.retentionMs = prng.pick([0, 0, 200_000, Infinity]);
    const limits = {
      ...BUCKET_LIMITS,
      objectSize: prng.pick([2_000, 20_000]),
      basePacks: prng.pick([8, 30]),
      keepMs: prng.pick([5_000, 60_000]) + this.#slackSeconds * 1000,
      auditMs: AUDIT_SECONDS * 1000,
    };
    this.#options = { ack: 'bucket', intervalMs: 100, limits };
    // With the longer pause the owner is often idle, so the standby has to probe.
    this.#pauseMsMax = prng.pick([8_000, 200_000]);
  }

  run(): Promise<WorldResult> {
    return this.#stage.run(() => this.#play());
  }

  async #play(): Promise<void> {
    const seed = this.#prng.next32();
    const openings = { ...ROLLOUT_OPENINGS, ...STORAGE_SCENARIOS, ...OWNERSHIP_SCENARIOS };
    for (const opening of Object.values(openings)) await opening(new Story(seed));
    this.#store.fate = () => this.#fate();
    this.#store.onChange = ({ kind, key, size, sender }) => {
      if (kind === 'create' && size === FENCE_SIZE && key.startsWith(PACKS))
        this.#dueAtFence.set(sender, this.#model.due);
    };
    let owner = this.#newInstance('current').start();
    await this.#expectOwner(owner, 10);
    for (let i = 0; i < ROLLOUTS; i++) {
      owner = await this.#rollOut(owner);
      if (owner.release === 'current' && this.#prng.chance(0.4)) owner = await this.#expireObjects(owner);
    }
    owner.kill();
    await this.#stage.pass(15);
    await this.#expectOwner(this.#newInstance('current').start(), 30);
  }

  /** Returns the instance that the supervisor keeps. */
  async #rollOut(old: Instance): Promise<Instance> {
    const prng = this.#prng;
    const kind = prng.pick(KINDS);
    const overlapSeconds = prng.pick(OVERLAP_SECONDS);
    const spare = prng.chance(0.2) ? this.#spareHosts.shift() : undefined;
    const next = this.#newInstance(prng.chance(0.2) ? '0.4' : 'current', spare);
    this.#failureChance = prng.pick([0, 0, 0, 0.05]);
    const areCurrent = old.release === 'current' && next.release === 'current';
    const isTimed = areCurrent && spare === undefined && this.#failureChance === 0;
    const rollout = { old, next, overlapSeconds, isTimed };
    this.#stage.say(`rollout: ${kind}, from ${old.release} to ${next.release}, overlap ${overlapSeconds} s`);
    this.#stage.counters.restarts++;
    next.hasClients = kind === 'good' || kind === 'killed' || kind === 'frozen';
    next.start();
    await this.#stage.pass(30 + this.#slackSeconds, () => next.isServing);
    if (kind === 'app dies') next.host.owner?.noteClient();

    const [kept, removed] = kind === 'good' ? [next, old] : [old, next];
    let limitSeconds = AFTER_RELEASE_SECONDS;
    if (kind === 'good') await this.#overlap(rollout);
    else if (kind === 'unready' || kind === 'app dies') await this.#stayUnready(rollout);
    else if (kind === 'crash loop') await this.#crashLoop(rollout);
    else if (kind === 'frozen') await this.#freeze(rollout);
    else await this.#stage.pass(overlapSeconds);
    if (kind === 'killed') {
      removed.kill();
      limitSeconds = AFTER_SILENCE_SECONDS;
    } else {
      // A process that is stopped during its startup may have written a fence, and does not release the prefix.
      if (removed === next && next.host.life === null && next.standby === null)
        limitSeconds = AFTER_SILENCE_SECONDS;
      await this.#stop(removed);
    }
    this.#spareHosts.push(removed.host);
    this.#failureChance = 0;
    // A stalled fence of the removed instance may still arrive.
    if (!isTimed) await this.#stage.pass(10);
    await this.#expectOwner(kept, isTimed && kind !== 'frozen' ? limitSeconds : SETTLE_SECONDS, !areCurrent);
    return kept;
  }

  async #overlap({ old, next, overlapSeconds, isTimed }: Rollout): Promise<void> {
    const { takeovers } = old;
    await this.#stage.pass(overlapSeconds);
    const isStable = old.takeovers === takeovers && next.isServing;
    demand(isStable || !isTimed, 'one owner', () => 'the old instance has replaced a healthy successor');
  }

  async #stayUnready({ old, overlapSeconds, isTimed }: Rollout): Promise<void> {
    const { takeovers } = old;
    await this.#stage.pass(overlapSeconds);
    const isBack = old.takeovers === takeovers + 1 && old.isServing;
    const isDue = isTimed && overlapSeconds >= HANDOVER_SECONDS + this.#slackSeconds;
    demand(isBack || !isDue, 'liveness', () => 'an instance without clients keeps the prefix');
  }

  async #crashLoop({ next, overlapSeconds }: Rollout): Promise<void> {
    for (let backoff = 1; backoff < overlapSeconds / 2; backoff *= 3) {
      await this.#stop(next);
      await this.#stage.pass(backoff);
      next.start();
      await this.#stage.pass(this.#prng.pick([0.2, 1, 3]));
    }
  }

  async #freeze({ next, overlapSeconds }: Rollout): Promise<void> {
    const { process } = next.host;
    process?.sleep();
    await this.#stage.pass(overlapSeconds);
    process?.wake();
    await this.#stage.pass(this.#prng.pick([0.1, 20]));
  }

  /** Deletes or archives the oldest objects. Returns the next owner, which has an empty directory. */
  async #expireObjects(owner: Instance): Promise<Instance> {
    const [prng, stage, { objects }] = [this.#prng, this.#stage, this.#store];
    const repair = prng.pick(['audit', 'restart', 'shutdown'] as const);
    if (repair === 'restart') owner.kill();
    await stage.pass(1);
    // A node refuses to restart on a prefix that has no pack left.
    const newestMs = objects.get(this.#store.keys(PACKS).at(-1)!)!.modifiedMs;
    const times = [...objects.values()].map(({ modifiedMs }) => modifiedMs).filter((ms) => ms <= newestMs);
    const cutoffMs = prng.pick(times);
    stage.say(`objects before ${cutoffMs} expire; repair by ${repair}`);
    const old = this.#store.keys().filter((key) => objects.get(key)!.modifiedMs < cutoffMs);
    if (prng.chance(0.5)) this.#store.archive(old);
    else for (const key of old) objects.delete(key);
    if (repair === 'restart') await this.#expectOwner(owner.start(), 30);
    if (repair === 'shutdown') await this.#stop(owner);
    else await stage.pass((repair === 'audit' ? AUDIT_SECONDS + 15 : 15) + this.#slackSeconds);
    owner.kill();
    const next = this.#newInstance('current').start();
    await this.#expectOwner(next, 30);
    return next;
  }

  /** Waits until the instance acknowledges an append. A standby must be forced if it follows release 0.4. */
  async #expectOwner(instance: Instance, seconds: number, mayForce = false): Promise<void> {
    const stage = this.#stage;
    const untilMs = stage.nowMs + (seconds + this.#slackSeconds) * 1000;
    while (!(await this.#acknowledges(instance))) {
      const problem = (): string => `${instance.host.name} does not serve within ${seconds} s`;
      demand(stage.nowMs < untilMs, 'one owner', problem);
      if (mayForce && instance.standby === 'blocked') await stage.finish(instance.forceTakeover(), problem);
      await stage.pass(instance.standby === 'blocked' ? 10 : 1);
    }
    // The apps check the logs meanwhile.
    await stage.pass(2);
  }

  async #acknowledges({ isServing, host: { life } }: Instance): Promise<boolean> {
    if (!isServing || life!.node.directory.find('left') === null) return false;
    const [left] = this.#model.main;
    let isAcknowledged: boolean | null = null;
    append(life!, left!.name, `probe-${++this.#model.serial}`).then(
      (placed) => {
        this.#model.saw(placed);
        left!.promise(placed);
        isAcknowledged = true;
      },
      () => (isAcknowledged = false),
    );
    await this.#stage.pass(5 + this.#slackSeconds, () => isAcknowledged !== null);
    return isAcknowledged === true;
  }

  #stop(instance: Instance): Promise<void> {
    return this.#stage.finish(instance.stop(), () => `${instance.host.name} did not stop`);
  }

  #newInstance(
    release: Release,
    host = new Host(`h${++this.#hostCount}`, this.#stage, this.#store),
  ): Instance {
    const instance = new Instance(this.#stage, host, this.#options, release);
    instance.graceMs += this.#slackSeconds * 500;
    // Release 0.4 cannot request a pause, so it runs near the store.
    const roundTripMs = release === '0.4' ? 20 : this.#prng.pick([20, this.#roundTripMsMax, null]);
    if (roundTripMs !== null) this.#store.roundTripMs.set(host.name, roundTripMs);
    instance.onServing = (life) => void this.#runApps(instance, life);
    return instance;
  }

  async #runApps(instance: Instance, life: Life): Promise<void> {
    const apps = new Apps(this.#stage, this.#model, life, 'bucket');
    const found = await apps.check(this.#dueAtFence.get(instance.host.name)!);
    if (found !== null && instance.hasClients) await apps.run(this.#pauseMsMax);
  }

  #fate(): Fate {
    if (!this.#prng.chance(this.#failureChance)) return {};
    const failure = this.#prng.pick(['dropped', 'lost', 'late', undefined] as const);
    return failure === undefined ? { stallMs: 4_000 } : { failure, stallMs: failure === 'late' ? 4_000 : 0 };
  }
}
