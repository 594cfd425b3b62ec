// The requests that the clients of a mirror's simulation share.
import { walkBatches } from '../../../src/client/batches.ts';
import type { LogRecord } from '../../../src/client/types.ts';
import { buildBatch } from '../../../src/wire/batch.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { fetchRequest, fetchResponse, type ProduceRequest } from '../../../src/wire/messages.ts';
import type { Operation } from '../../../src/wire/operation.ts';
import { FETCH_LINEARIZABLE, From, Op } from '../../../src/wire/ops.ts';
import type { RecordInput } from '../../../src/wire/record.ts';
import type { App } from '../delivery/app.ts';

export function appending(log: string, records: RecordInput[], expectedOffset = NONE): ProduceRequest {
  return {
    log,
    flags: 0,
    reserved: 0,
    timeoutMs: 5000,
    expectedOffset,
    fence: 0,
    batch: buildBatch(records),
  };
}

export function invoke<Q, A>(app: App, { op, request, response }: Operation<Q, A>, fields: Q): Promise<A> {
  return app.get(op, request, fields, response);
}

/** Resolves with null after any error, for example if a trim overtakes the read. */
export async function tryReadAll(app: App, log: string): Promise<LogRecord[] | null> {
  const limits = {
    flags: FETCH_LINEARIZABLE,
    positionName: '',
    minBytes: 0,
    maxBytes: 1 << 19,
    maxWaitMs: 0,
  };
  const records: LogRecord[] = [];
  for (let from: From = From.EARLIEST, value = 0; ; from = From.OFFSET) {
    const found = await app.call(Op.FETCH, fetchRequest, { log, from, value, ...limits }, fetchResponse);
    if (!found.ok) return null;
    const { batches, startOffset, committedEnd } = found.value;
    const walk = walkBatches(batches, 0, batches.length, startOffset);
    for (const span of walk.spans) records.push(...(await span.records()));
    value = walk.nextOffset;
    if (value >= committedEnd) return records;
  }
}
