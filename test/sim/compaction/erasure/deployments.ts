// The deployments on which the erasure check runs. In each, no node keeps its disk for a whole retention time.
import { BUCKET_LIMITS, type BucketLimits } from '../../../../src/features/bucket/ports.ts';
import type { Logs } from '../../../../src/wire/session/logs.ts';
import type { Prng } from '../../../support/prng.ts';
import type { SimDisk } from '../../../support/sim-disk.ts';
import type { Host } from '../../bucket/host.ts';
import { Story as BucketStory } from '../../bucket/story.ts';
import { ADMIN } from '../../delivery/stage.ts';
import { Story as ClusterStory, kill } from '../../story.ts';

export const RETAIN_SECONDS = 160;
/** Longer than a node's life, so that a successor starts from packs that have trimmed entries. */
export const BUCKET_KEEP_SECONDS = 140;

export interface Deployment {
  readonly logs: Logs;
  /** The true time. */
  readonly nowSeconds: number;
  start(): Promise<unknown>;
  finish<T>(work: Promise<T>): Promise<T>;
  pass(seconds: number): Promise<void>;
  /** Replaces one node with an empty one. */
  replaceNode(): Promise<void>;
  /** Every file and object, with its name. */
  contents(): Iterable<readonly [string, Buffer]>;
}

function* filesOn(name: string, disk: SimDisk): Iterable<readonly [string, Buffer]> {
  for (const [path] of disk.media.files()) yield [`${name}:${path}`, disk.contents(path)];
}

export interface BucketFaults {
  /** The longest time without a node. */
  readonly downSecondsMax: number;
  /** Every second node has a clock that is wrong by more than the minute that a node believes immediately. */
  readonly hasWrongClocks: boolean;
}

export class BucketNode implements Deployment {
  readonly #story: BucketStory;
  readonly #prng: Prng;
  readonly #faults: BucketFaults;
  #host: Host;
  #lives = 0;

  constructor(prng: Prng, faults: BucketFaults, limits: Partial<BucketLimits> = {}) {
    this.#story = new BucketStory(prng.next32());
    this.#story.limits = { ...BUCKET_LIMITS, keepMs: BUCKET_KEEP_SECONDS * 1_000, ...limits };
    this.#prng = prng;
    this.#faults = faults;
    this.#host = this.#story.newHost();
  }

  get logs(): Logs {
    return this.#host.life!.logs;
  }

  get nowSeconds(): number {
    return this.#story.stage.nowMs / 1_000;
  }

  start(): Promise<unknown> {
    return this.#story.start(this.#host);
  }

  finish<T>(work: Promise<T>): Promise<T> {
    return this.#story.finish(work);
  }

  pass(seconds: number): Promise<void> {
    return this.#story.stage.pass(seconds);
  }

  async replaceNode(): Promise<void> {
    const { downSecondsMax, hasWrongClocks } = this.#faults;
    this.#host.kill();
    await this.pass(this.#prng.between(0, downSecondsMax));
    this.#host = this.#story.newHost();
    if (hasWrongClocks && ++this.#lives % 2 === 1) {
      this.#host.clock.jumpWall(this.#prng.pick([-86_400_000, 90_000, 3_600_000, 400 * 86_400_000]));
    }
    await this.start();
  }

  *contents(): Iterable<readonly [string, Buffer]> {
    yield* filesOn(this.#host.name, this.#host.disk);
    for (const [key, { bytes }] of this.#story.store.objects) yield [`bucket:${key}`, bytes];
  }
}

export class ThreeNodes implements Deployment {
  readonly #story = new ClusterStory(3);
  #replaced = 0;

  get logs(): Logs {
    return this.#story.nodes[this.#replaced % 3]!.service!.open(ADMIN);
  }

  get nowSeconds(): number {
    return this.#story.scheduler.nowUs / 1_000_000;
  }

  start(): Promise<unknown> {
    return this.#story.start();
  }

  finish<T>(work: Promise<T>): Promise<T> {
    return this.#story.finish(work);
  }

  pass(seconds: number): Promise<void> {
    return this.#story.pass(seconds);
  }

  async replaceNode(): Promise<void> {
    const story = this.#story;
    const node = story.nodes[this.#replaced++ % 3]!;
    kill(node);
    node.wipe();
    node.start();
    await story.pass(3);
    await story.until(() => story.cluster.unfinished() === '', 120);
  }

  *contents(): Iterable<readonly [string, Buffer]> {
    for (const { name, disk } of this.#story.nodes) yield* filesOn(name, disk);
  }
}
