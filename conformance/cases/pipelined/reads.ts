// Reads that overlap with a log's writes. All that they return must be in the log after the crash.
import type { Batch } from '../../wire/batch.ts';
import { batchesOf } from '../../net/client.ts';
import { committedEnd, dense } from '../help.ts';
import { expectBatch } from '../restarts/check-records.ts';
import type { TrackedLog } from '../restarts/tracked-log.ts';
import type { Requests } from './requests.ts';

const FETCH_SIZE = 70_000;
/** More than a log gets in one round. */
const CREDIT_SIZE = 16 << 20;

export class Reader {
  readonly #log: TrackedLog;
  readonly #requests: Requests;
  readonly #seen: Batch[] = [];
  #seenEnd = 0n;
  #subscription: { readonly id: number; next: bigint } | null = null;

  constructor(log: TrackedLog, requests: Requests) {
    this.#log = log;
    this.#requests = requests;
  }

  /** Reads a stored batch, or those of the current burst, after a random delay. */
  async fetch(): Promise<void> {
    const { t, name, random, model } = this.#log;
    const value = random.pick([
      model.end,
      model.kept[random.below(model.kept.length)]?.baseOffset ?? model.end,
    ]);
    await t.pause(random.below(5 + this.#requests.load.syncMs));
    // A trim of the same burst may remove the offset.
    const outcome = await this.#requests.send(
      'FETCH',
      { log: name, value, max_bytes: FETCH_SIZE },
      'OFFSET_OUT_OF_RANGE',
    );
    if (typeof outcome === 'string') return;
    const batches = batchesOf(outcome.batches);
    dense(batches, value);
    this.#see(batches, outcome.committed_end);
  }

  /** Runs the writes under a subscription, which must deliver all that they have stored. They must not trim. */
  async follow(write: () => Promise<unknown>): Promise<void> {
    const { t, name, model } = this.#log;
    if (!t.has('streaming')) return void (await write());
    await this.#requests.untilCrash(async (client) => {
      if (this.#subscription !== null) return;
      const id = client.request('SUBSCRIBE', { log: name, value: model.end, credit_bytes: CREDIT_SIZE });
      const { error } = await client.answer('SUBSCRIBE', id);
      if (error === null) this.#subscription = { id, next: model.end };
    });
    await write();
    await this.#requests.untilCrash(async (client) => {
      const subscription = this.#subscription;
      // After the crash, this takes the frames that are left.
      while (subscription !== null && (subscription.next < model.end || !this.#requests.isOpen)) {
        const { error, status, batches, fields } = await client.deliver(subscription.id);
        if (error !== null) {
          this.#subscription = null;
          return t.ok(this.#requests.load.isDisturbed, 'a subscription that continues', status);
        }
        dense(batches, subscription.next);
        subscription.next = batches.at(-1)?.nextOffset ?? subscription.next;
        this.#see(batches, fields.committed_end);
      }
    });
  }

  /** Runs after the restart, once the model is complete. */
  async check(): Promise<void> {
    const log = this.#log;
    if (this.#seenEnd === 0n) return;
    const end = await committedEnd(log.server.client, log.name);
    log.t.ok(
      end >= this.#seenEnd,
      `a committed_end of at least ${this.#seenEnd}, which a reader has seen`,
      end,
    );
    const stored = new Map(log.model.batches.map((batch) => [batch.baseOffset, batch]));
    for (const batch of this.#seen) {
      const what = `the batch that a reader got at offset ${batch.baseOffset}`;
      expectBatch(log.t, batch, stored.get(batch.baseOffset) ?? log.t.fail(what, 'stored', 'absent'), what);
    }
  }

  #see(batches: readonly Batch[], end: bigint): void {
    this.#seen.push(...batches);
    if (end > this.#seenEnd) this.#seenEnd = end;
  }
}
