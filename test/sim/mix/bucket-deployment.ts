// A single node with a bucket, which new hosts with empty disks keep taking over.
import { type AckKind, BUCKET_LIMITS } from '../../../src/features/bucket/ports.ts';
import { Host } from '../bucket/host.ts';
import { SimStore } from '../bucket/sim-store.ts';
import type { Deployment, Mix } from './mix.ts';

export class BucketDeployment implements Deployment {
  readonly #mix: Mix;
  readonly #ack: AckKind;
  readonly #store: SimStore;
  #host!: Host;
  #hostCount = 0;
  #stalledUntilMs = 0;

  constructor(mix: Mix, ack: AckKind) {
    this.#mix = mix;
    this.#ack = ack;
    this.#store = new SimStore(mix.stage.scheduler, mix.prng.fork());
  }

  start(): void {
    void this.#startHost();
  }

  beginFaults(): void {
    const mix = this.#mix;
    this.#store.fate = () => {
      const stallMs = Math.max(0, this.#stalledUntilMs - mix.nowMs);
      if (!mix.prng.chance(0.01)) return { stallMs, stallsAnswer: mix.prng.chance(0.5) };
      return { stallMs, failure: mix.prng.pick(['dropped', 'lost', 'late'] as const) };
    };
  }

  heal(): void {
    this.#store.fate = () => ({});
  }

  stall(_log: string, ms: number): void {
    const { prng, stage } = this.#mix;
    const process = this.#host.life?.process;
    if (process === undefined || prng.chance(0.75)) {
      this.#stalledUntilMs = stage.nowMs + ms;
      return;
    }
    process.sleep();
    stage.scheduler.after(ms * 1000, () => process.wake());
  }

  async recover(): Promise<void> {
    const mix = this.#mix;
    const old = this.#host;
    if (this.#ack === 'disk') await this.#loseRecentWrites(old);
    // Otherwise the old owner keeps serving until it finds the new owner's fence.
    else if (mix.prng.chance(0.5)) old.kill();
    await this.#startHost();
    mix.note('takeover');
    await mix.sleepUpTo(500);
    old.kill();
  }

  /** The next owner starts from the last upload, which must be consistent across logs. */
  async #loseRecentWrites(host: Host): Promise<void> {
    const mix = this.#mix;
    const { sentMs: keptBeforeMs } = await mix.retry(() => host.owner!.offsite.confirm());
    await mix.sleepUpTo(3_000);
    host.kill();
    mix.rollbacks.push({ keptBeforeMs, lostAfterMs: mix.nowMs, endMs: mix.nowMs });
  }

  async #startHost(): Promise<void> {
    const ack = this.#ack;
    this.#host = new Host(`h${++this.#hostCount}`, this.#mix.stage, this.#store);
    const options = { ack, intervalMs: ack === 'bucket' ? 20 : 500, limits: BUCKET_LIMITS };
    this.#mix.addServer(await this.#host.start(options));
  }
}
