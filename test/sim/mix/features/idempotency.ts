// A producer that repeats its idempotency keys, also across restores. A key must store exactly one job.
import { buildBatch } from '../../../../src/wire/batch.ts';
import { ANY_REQUEST } from '../../../../src/wire/idempotency.ts';
import { demand } from '../../core/failure.ts';
import { JOBS, type JobLog } from '../job-log.ts';
import type { Feature, Mix } from '../mix.ts';
import type { Span } from '../timeline.ts';

export class IdempotentAppends implements Feature {
  readonly #mix: Mix;
  readonly #log: JobLog;
  readonly #receipts: { value: string; offset: number; ack: Span }[] = [];
  #count = 0;

  constructor(mix: Mix, log: JobLog) {
    this.#mix = mix;
    this.#log = log;
  }

  start(): void {
    this.#mix.whileFaulty(700, () => this.#append());
  }

  async finish(): Promise<void> {
    await this.#log.readToEnd();
    const { jobs, timeline } = this.#log;
    for (const { value, offset } of this.#receipts.filter(({ ack }) => timeline.isKept(ack))) {
      const other = jobs.find((job) => (job.value === value) !== (job.offset === offset));
      demand(!other, 'idempotency', () => `${value} got offset ${offset}, but the log has ${other!.id}`);
    }
  }

  async #append(): Promise<void> {
    const { prng } = this.#mix;
    const number = prng.chance(0.75) ? ++this.#count : Math.max(0, this.#count - prng.next(15));
    const value = `once-${number}`;
    const batch = buildBatch([{ key: `customer-${number % 7}`, value }]);
    const batches = [{ idempotencyKey: Buffer.from(value), fingerprint: ANY_REQUEST, batch }];
    const ack = await this.#mix.retry((logs) => logs.appendOnce({ log: JOBS }, batches));
    this.#receipts.push({ value, offset: ack.value.receipts[0]!.baseOffset, ack });
    this.#log.expect(value, ack);
  }
}
