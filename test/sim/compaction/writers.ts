// The clients that write values, tombstones and records without a key: plainly, idempotently and conditionally.
import { type BatchOptions, buildBatch } from '../../../src/wire/batch.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import type { KeyCondition } from '../../../src/wire/keys.ts';
import { NONE } from '../../../src/wire/limits.ts';
import * as messages from '../../../src/wire/messages.ts';
import { APPEND_IF } from '../../../src/wire/operations/keys.ts';
import { Op } from '../../../src/wire/ops.ts';
import { demand } from '../core/failure.ts';
import type { App, Refused } from '../delivery/app.ts';
import type { Context } from './context.ts';
import { KeyReader } from './key-reader.ts';
import { describe, violates, type Write } from './model.ts';
import { LOG } from './plan.ts';

const { produceRequest, produceResponse, initProducerRequest, initProducerResponse } = messages;
const { INVALID_ARGUMENT, KEY_CHANGED, OFFSET_OUT_OF_RANGE } = ErrorCode;

/** Finds the values of writes in raw bytes. The group is the write's id. */
export const VALUE_PATTERN = /<value (\d+)>/g;

export class Writer {
  readonly #context: Context;
  readonly #app: App;
  readonly #reader: KeyReader;
  #producer: Required<BatchOptions> | null = null;
  #producerCount = 0;

  constructor(context: Context, name: string) {
    this.#context = context;
    this.#app = context.newApp(name);
    this.#reader = new KeyReader(context, this.#app);
  }

  value(key: string | null, size = 0): Write {
    return this.#newWrite(key, `<value ${this.#context.model.writes.length}>`.padEnd(size, '.'));
  }

  tombstone(key: string | null): Write {
    return this.#newWrite(key, null);
  }

  /** Returns a value, an empty value or a tombstone. */
  draw(key: string | null): Write {
    const { plan, stage } = this.#context;
    if (stage.prng.chance(plan.tombstoneChance)) return this.tombstone(key);
    if (stage.prng.chance(0.03)) return this.#newWrite(key, '');
    return this.value(key, stage.prng.chance(0.03) ? 2_000 : 0);
  }

  drawBatch(): Write[] {
    const context = this.#context;
    const { prng } = context.stage;
    return Array.from({ length: prng.between(1, 5) }, () =>
      this.draw(prng.chance(context.isCompacted ? 0.01 : 0.1) ? null : context.drawKey(0.75)),
    );
  }

  /** Sends one request, which may fail. */
  async sendPlainly(writes: readonly Write[]): Promise<void> {
    const mustRefuse = this.#context.isCompacted && lacksKey(writes);
    const outcome = await this.#app.call(Op.PRODUCE, produceRequest, produce(writes), produceResponse);
    demand(!(outcome.ok && mustRefuse), 'answers', () => `write ${writes[0]!.id} was stored without a key`);
    if (outcome.ok) this.#acknowledged(writes, outcome.value.baseOffset);
  }

  /** Retries until the batch is stored, or refused because a record lacks its key. */
  async sendIdempotently(writes: readonly Write[]): Promise<void> {
    this.#producer ??= await this.#newProducer();
    const request = produce(writes, this.#producer);
    const refusals = lacksKey(writes) ? [INVALID_ARGUMENT] : [];
    const outcome = await this.#app.insist(Op.PRODUCE, produceRequest, request, produceResponse, refusals);
    if (!outcome.ok) return;
    this.#producer.seq++;
    this.#acknowledged(writes, outcome.value.baseOffset);
  }

  /** Claims keys as new, or reads them and appends up to `pauseMsMax` later, so that a pass may come between. */
  async sendConditionally(pauseMsMax: number): Promise<void> {
    const context = this.#context;
    const { prng } = context.stage;
    const conditions: KeyCondition[] = [];
    for (const key of new Set([context.drawKey(0.1), context.drawKey(0.1)].slice(prng.next(2)))) {
      const since = prng.chance(0.3) ? 0 : await this.#reader.readLast(key);
      conditions.push({ key: Buffer.from(key), since });
    }
    await context.stage.sleep(prng.next(pauseMsMax));
    const writes = conditions.slice(0, prng.between(1, 2)).map(({ key }) => this.draw(String(key)));
    for (const write of writes) write.isConditional = true;
    writes[0]!.conditions = conditions;
    await this.#appendIf(writes);
    if (!prng.chance(0.15)) return;
    await context.stage.sleep(prng.next(pauseMsMax));
    await this.#appendIf(writes);
  }

  async #appendIf(writes: readonly Write[]): Promise<void> {
    const first = writes[0]!;
    const { conditions, id } = first;
    const request = { log: LOG, appendId: id + 1, fence: 0, conditions: [...conditions] };
    const { logStart } = this.#context.model;
    const outcome = await this.#app.insist(
      APPEND_IF.op,
      APPEND_IF.request,
      { ...request, batch: batchOf(writes) },
      APPEND_IF.response,
      [KEY_CHANGED, OFFSET_OUT_OF_RANGE],
    );
    if (outcome.ok) this.#acknowledged(writes, outcome.value.baseOffset);
    else this.#checkRefusal(first, outcome, logStart);
  }

  /** `startBefore` is the log's start before the request was sent. */
  #checkRefusal({ id, conditions, stored }: Write, { code, error }: Refused, startBefore: number): void {
    const { records, logStart } = this.#context.model;
    if (code === OFFSET_OUT_OF_RANGE) {
      const isTrimmed = conditions.some(({ since }) => since > 0 && since < logStart);
      demand(isTrimmed, 'condition', () => `write ${id} was refused: ${error.message}`);
      return;
    }
    const conflict = error.detail.conflict!;
    const condition = conditions[conflict.condition]!;
    const record = records[conflict.offset];
    const isChanged = record?.write.key === String(condition.key) && violates(record, condition, startBefore);
    demand(
      isChanged,
      'unchanged key',
      () => `write ${id} got KEY_CHANGED since offset ${condition.since} because of ${describe(record)}`,
    );
    const isRetry = stored !== null && stored.offset >= logStart;
    demand(!isRetry, 'retry', () => `a retry of ${describe(stored!)} got KEY_CHANGED`);
  }

  #acknowledged(writes: readonly Write[], baseOffset: number): void {
    const { model, stage } = this.#context;
    for (const [at, write] of writes.entries()) {
      const record = model.records[baseOffset + at];
      const isThere = record?.write === write && !record.isCopy;
      demand(isThere, 'I7', () => `write ${write.id} was acknowledged as ${describe(record)}`);
    }
    stage.counters.recordsAcked += writes.length;
  }

  /** Each attempt uses a new name, because a delayed attempt would fence the producer of a later one. */
  async #newProducer(): Promise<Required<BatchOptions>> {
    const app = this.#app;
    for (;;) {
      const request = { log: LOG, name: `${app.name}-${this.#producerCount++}` };
      const outcome = await app.call(Op.INIT_PRODUCER, initProducerRequest, request, initProducerResponse);
      if (outcome.ok) return { ...outcome.value, seq: outcome.value.nextSeq };
      await app.recover(Op.INIT_PRODUCER, outcome);
    }
  }

  #newWrite(key: string | null, value: string | null): Write {
    const { writes } = this.#context.model;
    const id = writes.length;
    const clientTime = id % 3 === 0 ? id : 0;
    writes.push({ id, key, value, clientTime, conditions: [], isConditional: false, stored: null });
    return writes[id]!;
  }
}

export function batchOf(writes: readonly Write[], producer: BatchOptions = {}): Buffer {
  return buildBatch(
    writes.map(({ id, key, value, clientTime }) => ({ key, value, clientTime, headers: [['id', `${id}`]] })),
    producer,
  );
}

function produce(writes: readonly Write[], producer: BatchOptions = {}) {
  return {
    log: LOG,
    flags: 0,
    timeoutMs: 0,
    expectedOffset: NONE,
    fence: 0,
    batch: batchOf(writes, producer),
  };
}

function lacksKey(writes: readonly Write[]): boolean {
  return writes.some(({ key }) => key === null);
}
