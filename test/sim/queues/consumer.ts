// A consumer of one SQS queue. It deletes messages in time or late, changes their visibility, and abandons them.
import { contentOf, Outcome, QUEUE_GROUP, Settle } from '../../../src/wire/groups/groups.ts';
import { fenceOf } from '../../../src/wire/groups/tokens.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { CLAIM, EXTEND, SETTLE } from '../../../src/wire/operations/groups.ts';
import type { Prng } from '../../support/prng.ts';
import { App } from '../delivery/app.ts';
import type { Installation, Stage } from '../delivery/stage.ts';
import { describe, type QueueHistory, type Receipt } from './history.ts';

/** The part of a visibility timeout that is certain although clocks drift. */
const CERTAIN_SHARE = 0.9;
/** Shorter than what is left of a lease when its connection ends, so a lost connection ends no timeout early. */
const LONG_VISIBILITY_MS = 4_500;

export interface Shop {
  readonly history: QueueHistory;
  readonly isFifo: boolean;
  /** Once set, consumers of the source delete every message, and those of the dead-letter queue stop. */
  isCalm: boolean;
}

export class Consumer {
  readonly #stage: Stage;
  readonly #shop: Shop;
  readonly #names: { readonly log: string; readonly group: string };
  readonly #app: App;
  readonly #prng: Prng;

  constructor(stage: Stage, { nodes }: Installation, name: string, queue: string, shop: Shop) {
    this.#stage = stage;
    this.#shop = shop;
    this.#names = { log: queue, group: QUEUE_GROUP };
    this.#app = new App(stage, name, nodes);
    this.#prng = stage.prng.fork();
  }

  /** Works on the source queue until the simulation ends. */
  async work(): Promise<void> {
    for (;;) await Promise.all((await this.#receive()).map((receipt) => this.#handle(receipt)));
  }

  /** Looks into the dead-letter queue now and then, and leaves most messages there. */
  async inspect(): Promise<void> {
    while (!this.#shop.isCalm) {
      for (const receipt of await this.#receive()) {
        if (this.#prng.chance(0.1)) await this.#delete(receipt);
        else if (this.#prng.chance(0.7)) await this.#changeVisibility(receipt, 0);
      }
      await this.#stage.sleep(this.#prng.next(3_000));
    }
  }

  async #receive(): Promise<Receipt[]> {
    const limits = {
      maxRecords: this.#prng.pick([1, 10]),
      maxBytes: 0,
      waitMs: this.#prng.pick([50, 1_000]),
    };
    const request = { ...this.#names, ...limits, leaseMs: 0, isReceive: true };
    const askedMs = this.#stage.nowMs;
    const outcome = await this.#app.call(CLAIM.op, CLAIM.request, request, CLAIM.response);
    if (!outcome.ok) {
      await this.#app.recover(CLAIM.op, outcome);
      return [];
    }
    const receive = { askedMs, receivedMs: this.#stage.nowMs };
    const hiddenUntilMs = askedMs + outcome.value.leaseMs * CERTAIN_SHARE;
    return outcome.value.records.map(({ token, offset, record }) => {
      const { value, key } = contentOf(record)!;
      const message = {
        queue: request.log,
        offset,
        body: `${value}`,
        group: this.#shop.isFifo ? `${key}` : '',
      };
      const receipt = { ...message, token, claim: fenceOf(token), receive, hiddenUntilMs, isGivenUp: false };
      this.#stage.say(`${this.#app.name} receives ${describe(receipt)}`);
      this.#stage.counters.recordsRead++;
      this.#shop.history.received(receipt);
      return receipt;
    });
  }

  async #handle(receipt: Receipt): Promise<void> {
    const prng = this.#prng;
    if (this.#shop.isCalm) return this.#delete(receipt);
    if (receipt.body.startsWith('poison') || prng.chance(0.1)) {
      return prng.chance(0.8) ? this.#changeVisibility(receipt, 0) : undefined;
    }
    if (receipt.body.startsWith('slow')) {
      // The consumer goes on receiving, so this handle is usually superseded by the time it is used.
      const { askedMs } = receipt.receive;
      void this.#stage.sleep(1.5 * (receipt.hiddenUntilMs - askedMs)).then(() => this.#delete(receipt));
      return;
    }
    if (prng.chance(0.05)) await this.#changeVisibility(receipt, LONG_VISIBILITY_MS);
    const isLate = prng.chance(0.05) || receipt.hiddenUntilMs > this.#stage.nowMs + 3_000;
    await this.#stage.sleep(prng.next(isLate ? LONG_VISIBILITY_MS : 20));
    if (this.#stage.nowMs > receipt.hiddenUntilMs && prng.chance(0.5)) {
      await this.#changeVisibility(receipt, LONG_VISIBILITY_MS);
    }
    await this.#delete(receipt);
  }

  async #changeVisibility(receipt: Receipt, leaseMs: number): Promise<void> {
    const request = { ...this.#names, tokens: [receipt.token], leaseMs };
    receipt.isGivenUp ||= leaseMs === 0;
    const sentMs = this.#stage.nowMs;
    const outcome = await this.#app.call(EXTEND.op, EXTEND.request, request, EXTEND.response);
    if (!outcome.ok) return this.#app.recover(EXTEND.op, outcome);
    if (outcome.value.outcomes[0] !== Outcome.OK) return;
    if (this.#stage.nowMs > receipt.hiddenUntilMs) receipt.resumedMs = this.#stage.nowMs;
    receipt.hiddenUntilMs = sentMs + leaseMs * CERTAIN_SHARE;
    this.#shop.history.check(receipt);
  }

  async #delete(receipt: Receipt): Promise<void> {
    const settlements = [{ token: receipt.token, action: Settle.DONE, delayMs: NONE, error: '' }];
    this.#shop.history.deleting(receipt);
    const request = { ...this.#names, settlements };
    const [outcome] = (await this.#app.get(SETTLE.op, SETTLE.request, request, SETTLE.response)).outcomes;
    this.#stage.say(`${this.#app.name} deletes ${describe(receipt)}: ${outcome}`);
    // DeleteMessage returns 200 for every other outcome.
    if (outcome === Outcome.EXPIRED || outcome === Outcome.UNKNOWN_TOKEN) return;
    this.#shop.history.deleted(receipt, this.#stage.nowMs);
  }
}
