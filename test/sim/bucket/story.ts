// Machines on one store, for events in an exact order. The limits are those that ship, unless a story says otherwise.
import { type AckKind, BUCKET_LIMITS, type BucketLimits } from '../../../src/features/bucket/ports.ts';
import { Stage } from '../delivery/stage.ts';
import { Host, type Life, TRASH_KEEP_MS } from './host.ts';
import { SimStore } from './sim-store.ts';

export const LOG = 'default';
export const AWAY = () => ({ failure: 'dropped' }) as const;

export class Story {
  readonly stage: Stage;
  readonly store: SimStore;
  limits: BucketLimits = BUCKET_LIMITS;
  trashKeepMs = TRASH_KEEP_MS;
  #hosts = 0;

  constructor(seed: number) {
    this.stage = new Stage(seed, null);
    this.store = new SimStore(this.stage.scheduler, this.stage.prng.fork());
  }

  newHost(): Host {
    const host = new Host(`h${++this.#hosts}`, this.stage, this.store);
    host.trashKeepMs = this.trashKeepMs;
    return host;
  }

  start(host = this.newHost(), ack: AckKind = 'bucket'): Promise<Life> {
    return this.finish(host.start({ ack, intervalMs: ack === 'bucket' ? 100 : 1_000, limits: this.limits }));
  }

  finish<T>(work: Promise<T>): Promise<T> {
    return this.stage.finish(work, () => 'it did not end');
  }
}
