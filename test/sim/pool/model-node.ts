// A node on a prefix, reduced to what a pool sees of it: numbered packs that are created once, a fence for each
// start, an ack after its pack, and a forward. The bucket's own rules have worlds of their own.
import { FENCE_SIZE, packKey } from '../../../src/features/bucket/format/objects.ts';
import { type ObjectStore, StoreError } from '../../../src/features/bucket/store.ts';
import { AdoptionError, type Backlog } from '../../../src/features/pool/ports.ts';
import type { Host } from './host.ts';

interface Pack {
  readonly writer: number;
  readonly isFence?: boolean;
  readonly added?: readonly string[];
  readonly sent?: string;
  readonly dead?: string;
}

export type Endpoint = (record: string) => 'accepted' | 'refused' | 'away';

export function isFence(bytes: Uint8Array): boolean {
  return JSON.parse(bytes.toString()).isFence === true;
}

export class ModelNode {
  isFenced = false;
  onFenced: () => void = () => {};
  readonly #host: Host;
  readonly #store: ObjectStore;
  readonly #writer: number;
  readonly #unsent = new Set<string>();
  readonly #dead = new Set<string>();
  #next = 1;
  #writes: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  constructor(host: Host, store: ObjectStore) {
    this.#host = host;
    this.#store = store;
    this.#writer = host.site.prng.next32();
  }

  /** Reads all packs, and then creates its fence. Rejects with AdoptionError. */
  async open(endpoint: Endpoint, signal?: AbortSignal): Promise<void> {
    const listed = await this.#insist(() => this.#store.list('packs/'), signal);
    const fence = { writer: this.#writer, isFence: true };
    const newest = Number(listed.at(-1)?.key.slice('packs/'.length) ?? 0);
    while (this.#next <= newest || !(await this.#create(fence, signal))) {
      const bytes = await this.#insist(() => this.#store.get(this.#key), signal);
      if (bytes === null) throw new AdoptionError(`${this.#key} is missing`, true);
      this.#apply(JSON.parse(bytes.toString()));
    }
    this.#apply(fence);
    void this.#forward(endpoint);
  }

  /** Resolves with whether it is acked. */
  append(record: string): Promise<boolean> {
    return this.#write({ added: [record] });
  }

  async backlog(): Promise<Backlog> {
    return { unsent: this.#unsent.size, obstacles: this.#dead.size > 0 ? ['dead letters'] : [] };
  }

  async retryDead(): Promise<void> {
    if (this.#dead.size > 0) await this.#write({ added: [...this.#dead] });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#writes;
  }

  get #key(): string {
    return packKey(this.#next);
  }

  async #forward(endpoint: Endpoint): Promise<void> {
    for (let answer = 'accepted'; ;) {
      await this.#host.sleep(answer === 'away' ? 30_000 : this.#unsent.size > 0 ? 200 : 8000);
      if (this.#isClosed || this.isFenced) return;
      const [record] = this.#unsent;
      if (record === undefined) continue;
      answer = endpoint(record);
      if (answer !== 'away') await this.#write(answer === 'accepted' ? { sent: record } : { dead: record });
    }
  }

  #write(change: Omit<Pack, 'writer'>): Promise<boolean> {
    const written = this.#writes.then(async () => {
      if (this.#isClosed || this.isFenced) return false;
      const pack = { ...change, writer: this.#writer };
      const isOwn = await this.#create(pack).catch(() => null);
      if (isOwn) this.#apply(pack);
      this.isFenced = isOwn === false;
      if (this.isFenced) this.onFenced();
      return isOwn === true;
    });
    this.#writes = written;
    return written;
  }

  async #create(pack: Pack, signal?: AbortSignal): Promise<boolean> {
    const bytes = Buffer.from(JSON.stringify(pack).padEnd(pack.isFence ? FENCE_SIZE : FENCE_SIZE + 1));
    if ((await this.#insist(() => this.#store.create(this.#key, bytes), signal)) === 'created') return true;
    const found = await this.#insist(() => this.#store.get(this.#key), signal);
    return found !== null && bytes.equals(found);
  }

  #apply({ added = [], sent, dead }: Pack): void {
    this.#next++;
    for (const record of added) {
      this.#unsent.add(record);
      this.#dead.delete(record);
    }
    this.#unsent.delete(sent ?? dead ?? '');
    if (dead !== undefined) this.#dead.add(dead);
  }

  async #insist<Result>(call: () => Promise<Result>, signal?: AbortSignal): Promise<Result> {
    while (!this.#isClosed && !signal?.aborted) {
      try {
        return await call();
      } catch (error) {
        if (!(error instanceof StoreError)) throw error;
        await this.#host.sleep(5000);
      }
    }
    throw new AdoptionError('it was broken off', false);
  }
}
