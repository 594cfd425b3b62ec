// An app that follows keys with waiting reads. Each response joins the history, where it is checked like any read.
import { buildBatch } from '../../../src/wire/batch.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { produceRequest, produceResponse } from '../../../src/wire/messages.ts';
import { FETCH_KEY } from '../../../src/wire/operations/keys.ts';
import { Op } from '../../../src/wire/ops.ts';
import { demand } from '../core/failure.ts';
import type { App } from './app.ts';
import { describeRecord, type KeyHistory } from './key-index-checks.ts';
import type { Stage } from './stage.ts';

const LONG_WAIT_MS = 14_000;
/** How long a committed record may take to reach a waiting follower once the faults have ended. */
const WAKE_UP_MS = 10_000;

export class Follower {
  readonly #stage: Stage;
  readonly #app: App;
  readonly #history: KeyHistory;
  readonly #drawKey: () => string;
  #from = 0;

  constructor(stage: Stage, app: App, history: KeyHistory, drawKey: () => string) {
    this.#stage = stage;
    this.#app = app;
    this.#history = history;
    this.#drawKey = drawKey;
  }

  async run(isStopping: () => boolean): Promise<void> {
    const { prng } = this.#stage;
    for (let key = this.#drawKey(); !isStopping();) {
      await this.#poll(key, prng.pick([1, 200, 3_000]));
      if (prng.chance(0.2)) key = this.#drawKey();
      if (prng.chance(0.5)) await this.#stage.sleep(prng.next(100));
    }
  }

  /** Checks that a new record ends a wait long before its deadline. */
  async checkWakeUp(writer: App): Promise<void> {
    const stage = this.#stage;
    const key = `last-${this.#app.name}`;
    const receive = async (): Promise<boolean> => (await this.#poll(key, LONG_WAIT_MS)) > 0 || receive();
    await this.#poll(key, 1);
    const receiving = receive();
    await stage.sleep(stage.prng.next(200));
    const fields = { flags: 0, timeoutMs: 0, expectedOffset: NONE, fence: 0 };
    const request = { log: this.#history.log, ...fields, batch: buildBatch([{ key, value: key }]) };
    await writer.get(Op.PRODUCE, produceRequest, request, produceResponse);
    const isWoken = await Promise.race([receiving, stage.sleep(WAKE_UP_MS)]);
    demand(isWoken === true, 'key read', () => `${request.log}: the follower of ${key} was not woken`);
  }

  /** Returns the number of records received. */
  async #poll(key: string, maxWaitMs: number): Promise<number> {
    const { log, reads } = this.#history;
    const from = this.#from;
    const limits = { maxRecords: this.#stage.prng.pick([0, 2]), maxBytes: 0, maxWaitMs };
    const request = { log, key: Buffer.from(key), flags: 0, from, ...limits };
    const outcome = await this.#app.insist(Op.FETCH_KEY, FETCH_KEY.request, request, FETCH_KEY.response, [
      ErrorCode.OFFSET_OUT_OF_RANGE,
    ]);
    if (!outcome.ok) {
      this.#from = outcome.error.detail.range!.logStart;
      demand(this.#from > from, 'key read', () => `${log}: offset ${from} was refused but not trimmed`);
      return 0;
    }
    const { records, nextOffset, committedEnd } = outcome.value;
    reads.push({
      key,
      from,
      isLast: false,
      found: records.map(describeRecord),
      nextOffset,
      committedEnd,
      endMin: from,
    });
    this.#from = nextOffset;
    return records.length;
  }
}
