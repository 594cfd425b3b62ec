// Two producers that read a key and append to it conditionally. A read must return every retained record of
// the key, and an append must fail if the key has changed since the read.
import { buildBatch } from '../../../../src/wire/batch.ts';
import { contentOf } from '../../../../src/wire/groups/groups.ts';
import { APPEND_IF } from '../../../../src/wire/operations/keys.ts';
import { readRetained, UNCOMPRESSED_ONLY } from '../../../../src/wire/session/keyed-logs.ts';
import { demand } from '../../core/failure.ts';
import { JOBS, type Job, type JobLog, jobId } from '../job-log.ts';
import type { Feature, Mix } from '../mix.ts';

const KEY = Buffer.from('account');

export class KeyIndex implements Feature {
  readonly #mix: Mix;
  readonly #log: JobLog;
  /** The offset in the condition of each value's append. */
  readonly #conditions = new Map<string, number>();

  constructor(mix: Mix, log: JobLog) {
    this.#mix = mix;
    this.#log = log;
  }

  async setUp(): Promise<void> {
    await this.#mix.retry((logs) =>
      logs.alter({ log: JOBS }, { keyIndex: true, compressions: UNCOMPRESSED_ONLY }),
    );
  }

  start(): void {
    for (let i = 0; i < 2; i++) this.#mix.whileFaulty(4_000, () => this.#update());
  }

  async finish(): Promise<void> {
    await this.#log.readToEnd();
    await this.#read();
    const jobs = this.#jobs;
    for (const { id, offset, value } of jobs) {
      const missed = jobs.find((job) => job.offset >= this.#conditions.get(value)! && job.offset < offset);
      demand(!missed, 'key index', () => `${id} was appended despite ${missed!.id}`);
    }
  }

  get #jobs(): Job[] {
    return this.#log.jobs.filter(({ value }) => this.#conditions.has(value));
  }

  async #update(): Promise<void> {
    const mix = this.#mix;
    const { nextOffset: since, logUid } = (await mix.retry((logs) => logs.confirmedState({ log: JOBS })))
      .value;
    await this.#read();
    await mix.sleepUpTo(1_000);
    const value = `update-${this.#conditions.size}`;
    this.#conditions.set(value, since);
    const batch = buildBatch([{ key: KEY, value }]);
    const request = { log: JOBS, logUid, appendId: 0, fence: 0, conditions: [{ key: KEY, since }], batch };
    const ack = await mix.call((logs) => logs.invoke(APPEND_IF, request));
    if (ack !== null) this.#log.expect(value, ack);
  }

  async #read(): Promise<void> {
    const { value, sentMs } = await this.#mix.retry((logs) => readRetained(logs, { log: JOBS }, KEY));
    const ids = new Set(
      value.map(({ offset, record }) => jobId({ offset, value: contentOf(record)!.value })),
    );
    for (const job of this.#jobs.filter(({ read }) => read.ackedMs < sentMs)) {
      demand(
        ids.has(job.id) || this.#log.mayBeTrimmed(job),
        'key index',
        () => `a read by key lacks ${job.id}`,
      );
    }
  }
}
