// A client that keeps a table of the log's current values. It bootstraps from the table start, resumes at its
// offset, and starts over when a trim has overtaken it. Whenever it has caught up, its table must equal the model's.
import { walkBatches } from '../../../src/client/batches.ts';
import type { LogRecord } from '../../../src/client/types.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import { fetchRequest, fetchResponse } from '../../../src/wire/messages.ts';
import { DESCRIBE_COMPACTION } from '../../../src/wire/operations/compaction.ts';
import { FETCH_LINEARIZABLE, From, Op } from '../../../src/wire/ops.ts';
import { demand } from '../core/failure.ts';
import type { App } from '../delivery/app.ts';
import type { Context } from './context.ts';
import { describe, requireContent, type Write } from './model.ts';
import { LOG } from './plan.ts';

export class TableReader {
  readonly #context: Context;
  readonly #app: App;
  readonly #table = new Map<string, Write>();
  /** The next record to read, or null before a bootstrap. */
  #offset: number | null = null;
  /** The table is complete from this offset on, which was the log's end when the bootstrap began. */
  #completeFrom = 0;

  constructor(context: Context, name: string) {
    this.#context = context;
    this.#app = context.newApp(name);
  }

  clear(): void {
    this.#table.clear();
    this.#offset = null;
  }

  /** Reads everything that is committed now. */
  async catchUp(): Promise<void> {
    const { end } = this.#context.model;
    do await this.read(1 << 19, FETCH_LINEARIZABLE);
    while (this.#offset === null || this.#offset < Math.max(end, this.#completeFrom));
  }

  async read(maxBytes: number, flags = 0): Promise<void> {
    const context = this.#context;
    const isNew = this.#offset === null;
    const offset = this.#offset ?? (await this.#tableStart());
    // A new reader needs an end that includes the copies on which the table start relies.
    const start = { from: From.OFFSET, value: offset, flags: isNew ? FETCH_LINEARIZABLE : flags };
    const request = { log: LOG, ...start, positionName: '', minBytes: 0, maxBytes, maxWaitMs: 0 };
    const outcome = await this.#app.insist(Op.FETCH, fetchRequest, request, fetchResponse, [
      ErrorCode.OFFSET_OUT_OF_RANGE,
    ]);
    if (!outcome.ok) {
      const isOvertaken = offset < context.model.logStart;
      demand(isOvertaken, 'table', () => `a read from ${offset} was refused: ${outcome.error.message}`);
      context.note('overtaken reader');
      return this.clear();
    }
    const { batches, committedEnd } = outcome.value;
    if (isNew) this.#completeFrom = committedEnd;
    const walk = walkBatches(batches, 0, batches.length, offset);
    for (const span of walk.spans) for (const record of await span.records()) this.#apply(record);
    this.#offset = walk.nextOffset;
    if (walk.nextOffset >= this.#completeFrom) this.#compare(walk.nextOffset);
  }

  /** The log may not be compacted yet. */
  async #tableStart(): Promise<number> {
    const { op, request, response } = DESCRIBE_COMPACTION;
    const { tableStart = 0 } = await this.#app.get(op, request, { log: LOG }, response);
    if (tableStart > this.#context.model.logStart) this.#context.note('reader skipped history');
    return tableStart;
  }

  #apply(record: LogRecord): void {
    const { model, stage } = this.#context;
    const stored = model.records[record.offset];
    demand(stored !== undefined, 'table', () => `a reader got the uncommitted offset ${record.offset}`);
    requireContent(record, stored, 'a reader');
    const isMarked = record.copy === true;
    demand(isMarked === stored.isCopy, 'copy mark', () => `a reader got a wrong mark on ${describe(stored)}`);
    stage.counters.recordsRead++;
    const { key, value } = stored.write;
    if (key === null) return;
    if (value === null) this.#table.delete(key);
    else this.#table.set(key, stored.write);
  }

  #compare(end: number): void {
    const expected = this.#context.model.tableAt(end);
    const missing = expected.find(({ write }) => this.#table.get(write.key!) !== write);
    demand(!missing, 'table', () => `a reader at offset ${end} lacks ${describe(missing)}`);
    demand(
      this.#table.size === expected.length,
      'table',
      () => `a reader at offset ${end} has a deleted key`,
    );
  }
}
