// The only producer of a log. It appends through an origin cursor and cuts its batches anew at every try, so
// record n must end up at offset n: the checkers of groups and forwards rest on that, and so check the cursor.
import { buildBatch } from '../../../src/wire/batch.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { trimRequest, trimResponse } from '../../../src/wire/messages.ts';
import { Op } from '../../../src/wire/ops.ts';
import { appendOriginRequest, appendOriginResponse } from '../../../src/wire/forwards/origin.ts';
import { demand } from '../core/failure.ts';
import { App } from './app.ts';
import type { Installation, Stage } from './stage.ts';

const RECORDS_MAX = 1500;

export class Feeder {
  /** Records that are known to be in the log. */
  acked = 0;
  /** The log has no record from this offset on. */
  sentBelow = 0;
  /** Records below it may have been trimmed by hand. */
  trimmedBelow = 0;
  isStopping = false;
  /** 0 = the record has no client time. */
  clientTimeOf = (_offset: number): number => 0;
  readonly #stage: Stage;
  readonly #app: App;
  readonly #log: string;
  readonly #keys: number;
  readonly #paddingMax: number;

  constructor(stage: Stage, { nodes }: Installation, log: string) {
    this.#stage = stage;
    this.#app = new App(stage, 'feeder', nodes);
    this.#log = log;
    this.#keys = stage.prng.pick([2, 7, 50]);
    this.#paddingMax = stage.prng.pick([1, 300, 9000]);
  }

  /** '' = it has none. */
  keyOf(offset: number): string {
    return offset % 11 === 10 ? '' : `key ${(offset * 31 + (offset >> 3)) % this.#keys}`;
  }

  valueAt(offset: number): string {
    return `${offset} ${'.'.repeat((offset * 7919) % this.#paddingMax)}`;
  }

  /** Throws unless this is the record that was appended as number `offset`. */
  check(offset: number, { key, value }: { key: Buffer | null; value: Buffer | null }, where: string): void {
    const isSame = `${value}` === this.valueAt(offset) && `${key ?? ''}` === this.keyOf(offset);
    demand(isSame, 'content', () => `${where}: record ${offset} has the value ${`${value}`.slice(0, 20)}`);
  }

  /** Ends after `isStopping`, once it knows how many records the log has. */
  async run(pauseMsMax = this.#stage.prng.pick([30, 150, 600])): Promise<void> {
    const { prng } = this.#stage;
    while (!this.isStopping && this.acked < RECORDS_MAX) {
      await this.#append();
      await this.#stage.sleep(prng.next(pauseMsMax));
    }
    // A request that was given up may still arrive. This one makes the cursor refuse it.
    while (!(await this.#append())) await this.#stage.sleep(100);
  }

  /** Now and then deletes records, whether they were used or not. */
  async trimSometimes(): Promise<void> {
    const { prng } = this.#stage;
    while (!this.isStopping) {
      await this.#stage.sleep(prng.between(1000, 9000));
      const offset = Math.max(0, this.acked - prng.next(40));
      if (this.isStopping) return;
      this.trimmedBelow = Math.max(this.trimmedBelow, offset);
      await this.#app.call(Op.TRIM, trimRequest, { log: this.#log, offset }, trimResponse);
    }
  }

  async #append(): Promise<boolean> {
    const first = this.acked;
    const next = first + this.#stage.prng.between(1, 6);
    this.sentBelow = Math.max(this.sentBelow, next);
    const records = Array.from({ length: next - first }, (_, i) => ({
      key: this.keyOf(first + i) || null,
      value: this.valueAt(first + i),
      clientTime: this.clientTimeOf(first + i),
    }));
    const move = { origin: 'feeder', expected: first || NONE, next, check: Buffer.from(`${next}`) };
    const request = { log: this.#log, ...move, batch: buildBatch(records) };
    const outcome = await this.#app.call(
      Op.APPEND_ORIGIN,
      appendOriginRequest,
      request,
      appendOriginResponse,
    );
    if (outcome.ok) {
      const { baseOffset } = outcome.value;
      demand(baseOffset === first, 'cursor', () => `record ${first} got the offset ${baseOffset}`);
      this.#advance(next);
    } else if (outcome.code === ErrorCode.CURSOR_MISMATCH) {
      const { nextOffset: cursor = 0, check } = outcome.error.detail;
      const isAhead = cursor > first && `${check}` === `${cursor}`;
      demand(isAhead, 'cursor', () => `the cursor is ${cursor} with the check ${check}, after ${first}`);
      this.#advance(cursor);
    } else {
      await this.#app.recover(Op.APPEND_ORIGIN, outcome);
    }
    return outcome.ok;
  }

  #advance(to: number): void {
    this.#stage.counters.recordsAcked += to - this.acked;
    this.acked = to;
  }
}
