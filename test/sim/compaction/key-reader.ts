// A client that reads and follows keys, and compares each response with the model.
import { ErrorCode } from '../../../src/wire/errors.ts';
import { FETCH_KEY_LAST, FETCH_KEY_LINEARIZABLE, type FetchKeyResponse } from '../../../src/wire/keys.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { FETCH_KEY } from '../../../src/wire/operations/keys.ts';
import { RecordReader } from '../../../src/wire/record.ts';
import { demand } from '../core/failure.ts';
import type { App } from '../delivery/app.ts';
import type { Context } from './context.ts';
import { describe, type Model, requireContent, type Stored } from './model.ts';
import { LOG } from './plan.ts';

const EARLIEST = 0;

interface Read {
  readonly key: string;
  /** An offset, EARLIEST, or NONE for the key's whole history. */
  readonly from: number;
  readonly isLast?: boolean;
  readonly maxWaitMs?: number;
}

export class KeyReader {
  readonly #context: Context;
  readonly #app: App;
  #followed: Read | null = null;

  constructor(context: Context, app: App) {
    this.#context = context;
    this.#app = app;
  }

  /** Returns the offset for a condition on the key. */
  async readLast(key: string): Promise<number> {
    return (await this.#read({ key, from: NONE, isLast: true }))!.nextOffset;
  }

  async readAnyhow(key: string): Promise<void> {
    const { stage, model } = this.#context;
    const offset = Math.max(0, model.end - stage.prng.next(300));
    await this.#read({
      key,
      ...stage.prng.pick([
        { from: NONE, isLast: true },
        { from: NONE, isLast: true },
        { from: EARLIEST, isLast: true },
        { from: EARLIEST },
        { from: EARLIEST },
        { from: NONE },
        { from: offset },
      ]),
    });
  }

  /** Sends one waiting read. After a trim has overtaken it, the follower starts at the earliest record again. */
  async follow(): Promise<void> {
    const context = this.#context;
    const { prng } = context.stage;
    if (this.#followed === null || prng.chance(0.15)) {
      this.#followed = { key: context.drawKey(0.1), from: EARLIEST };
    }
    const page = await this.#read({ ...this.#followed, maxWaitMs: prng.pick([200, 3_000, 8_000]) });
    this.#followed = { key: this.#followed.key, from: page?.nextOffset ?? EARLIEST };
  }

  /** Returns null if the read began at a trimmed offset. */
  async #read(read: Read): Promise<FetchKeyResponse | null> {
    const { key, from, isLast = false, maxWaitMs } = read;
    const { prng } = this.#context.stage;
    const isLinearizable = prng.chance(0.3);
    const endMin = isLinearizable ? this.#context.model.end : 0;
    const flags = (isLast ? FETCH_KEY_LAST : 0) | (isLinearizable ? FETCH_KEY_LINEARIZABLE : 0);
    const limits = { maxRecords: prng.pick([0, 0, 1, 3]), maxBytes: 0, maxWaitMs };
    const request = { log: LOG, key: Buffer.from(key), flags, from, ...limits };
    const outcome = await this.#app.insist(FETCH_KEY.op, FETCH_KEY.request, request, FETCH_KEY.response, [
      ErrorCode.OFFSET_OUT_OF_RANGE,
    ]);
    const { model } = this.#context;
    const what = `the read ${JSON.stringify({ ...read, key: key.slice(0, 12) })}`;
    if (!outcome.ok) {
      const isTrimmed = !isLast && from !== EARLIEST && Math.max(0, from) < model.logStart;
      demand(isTrimmed, 'key read', () => `${what} was refused: ${outcome.error.message}`);
      return null;
    }
    const page = outcome.value;
    demand(page.committedEnd >= endMin, 'key read', () => `${what} is stale, although it is linearizable`);
    const found = storedRecordsOf(page, model, what);
    const expected = expectedRecords(read, found[0], page.nextOffset, model);
    demand(
      found.length === expected.length && found.every((record, at) => record === expected[at]),
      'key read',
      () =>
        `${what} up to ${page.nextOffset} returned [${found.map(describe)}], not [${expected.map(describe)}]`,
    );
    return page;
  }
}

function storedRecordsOf({ records, firstIsCopy }: FetchKeyResponse, model: Model, what: string): Stored[] {
  return records.map(({ offset, record }, at) => {
    const stored = model.records[offset];
    demand(stored !== undefined, 'key read', () => `${what} returned the uncommitted offset ${offset}`);
    const reader = new RecordReader().reset(record, 0, record.length);
    reader.next();
    requireContent({ key: reader.key(), value: reader.value() }, stored, what);
    const isMarked = at === 0 && firstIsCopy === true;
    demand(isMarked === stored.isCopy, 'copy mark', () => `${what} has a wrong mark on ${describe(stored)}`);
    return stored;
  });
}

/** The replica may lack recent trims, so the response's first record says which trimmed records it still had. */
function expectedRecords(read: Read, first: Stored | undefined, end: number, model: Model): Stored[] {
  const { key, from, isLast } = read;
  const all = model.recordsOf(key).filter(({ offset }) => offset < end);
  if (!isLast && from !== EARLIEST) return all.filter(({ offset, isCopy }) => offset >= from && !isCopy);
  const last = all.at(-1);
  if (last === undefined) return [];
  if (first === undefined && last.write.value === null && last.offset < model.logStart) return [];
  if (isLast) return [last];
  const start = Math.min(first?.offset ?? last.offset, model.logStart);
  return all.filter(({ offset }) => offset >= start).filter(({ isCopy }, at) => at === 0 || !isCopy);
}
