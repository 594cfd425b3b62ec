// Compares a recovered log with its model. No request here changes the log, so a check cannot repair a loss.
import { Failure } from '../../engine/failure.ts';
import { batchOf, buildBatch } from '../../wire/batch.ts';
import { NONE } from '../../wire/layouts.ts';
import { describe, fetch, FROM, listPositions, logUid, put } from '../help.ts';
import { checkRecords } from './check-records.ts';
import { withProducer } from './contents.ts';
import { type ProducerModel, SETTINGS, sizeOf } from './model.ts';
import { shorten, type TrackedLog } from './tracked-log.ts';

const DUPLICATE = 1;
const PROBE = batchOf('this batch must be refused');
/** Retention by age with a longer time than this removes nothing during a case. */
export const SHORT_RETAIN_MS = 1n;

/** `mayHaveLost`: the server has crashed since the last check of a volatile log. */
export async function checkLog(log: TrackedLog, mayHaveLost = false): Promise<void> {
  if (!log.exists) {
    await log.server.client.refused('DESCRIBE_LOG', { log: log.name }, 'LOG_NOT_FOUND');
    await log.server.client.refused('PRODUCE', put(log.name, PROBE), 'LOG_NOT_FOUND');
    return;
  }
  await checkDescription(log, mayHaveLost);
  await checkRecordsDuringRetention(log);
  await checkRefusals(log);
  await checkPositions(log);
  for (const [name, producer] of log.model.producers) await checkProducer(log, shorten(name), producer);
  await checkPredecessor(log);
}

async function checkDescription(log: TrackedLog, mayHaveLost: boolean): Promise<void> {
  const { t, model } = log;
  const entry = await describe(log.server.client, log.name);
  for (const field of SETTINGS) t.equal(entry[field], model.settings[field], field);
  if (mayHaveLost) {
    // Any suffix of whole batches may be lost, but not a log_start that the server has sent (SL-LOG-38).
    while (model.end > entry.committed_end && model.end > model.start) model.batches.pop();
  }
  t.equal(entry.committed_end, model.end, 'committed_end');
  acceptRetention(log, entry.log_start);
  t.equal(entry.log_start, model.start, 'log_start');
  t.equal(entry.fence, model.fence, 'the fence');
  t.ok(
    entry.term > model.staleTerm,
    `a term above ${model.staleTerm}, the term before the restart`,
    entry.term,
  );
  t.ok(entry.term >= model.term, `a term of at least ${model.term}`, entry.term);
  t.ok(entry.bytes > 0n || model.start === model.end, 'bytes above 0 in a log with records', entry.bytes);
  model.term = entry.term;
}

/** Moves the model's start over the batches below `logStart` that retention may remove. Returns whether it moved. */
function acceptRetention({ model }: TrackedLog, logStart: bigint): boolean {
  const { retain_ms, retain_bytes } = model.settings;
  if (logStart <= model.start) return false;
  const left = model.kept.filter(({ baseOffset }) => baseOffset >= logStart);
  const isAllowed = retain_ms === SHORT_RETAIN_MS || (retain_bytes > 0n && sizeOf(left) >= retain_bytes);
  if (isAllowed) model.start = model.startAfterTrim(logStart);
  return model.start === logStart;
}

async function checkRecordsDuringRetention(log: TrackedLog): Promise<void> {
  for (;;) {
    try {
      return await checkRecords(log);
    } catch (error) {
      if (!(error instanceof Failure) || log.server.client.conn.ended !== null) throw error;
      if (!acceptRetention(log, (await describe(log.server.client, log.name)).log_start)) throw error;
    }
  }
}

/** The server must enforce what it describes. It must also not replay a refused request at its next start. */
export async function checkRefusals({ t, server: { client }, name: log, model }: TrackedLog): Promise<void> {
  const { fence, end, settings } = model;
  await client.refused('CREATE_LOG', { log, durability: 3, retain_bytes: 1n }, 'LOG_EXISTS', {
    log_uid: settings.log_uid,
  });
  const compression = ([1, 2] as const).find((candidate) => !model.accepts(candidate));
  if (compression !== undefined) {
    const batch = buildBatch({ records: [{ value: 'refused' }], compression });
    await client.refused('PRODUCE', put(log, batch, { fence }), 'UNSUPPORTED_COMPRESSION');
  }
  if (!t.has('conditional')) return;
  const misplaced = put(log, PROBE, { fence, expected_offset: end + 1n });
  await client.refused('PRODUCE', misplaced, 'OFFSET_MISMATCH', { next_offset: end });
  if (fence > 0n) await client.refused('PRODUCE', put(log, PROBE), 'FENCED', { fence });
  if (fence > 1n) await client.refused('FENCE', { log, token: fence - 1n }, 'FENCED', { fence });
}

/** Also notes the times of new positions, which the next restart must keep. */
export async function checkPositions({
  t,
  server: { client },
  name: log,
  model,
  random,
}: TrackedLog): Promise<void> {
  if (!t.has('conditional')) return;
  const { positions } = await listPositions(client, log);
  const names = [...model.positions.keys()].sort();
  t.equal(
    positions.map(({ name }) => name),
    names,
    'the names of the positions',
  );
  for (const { name, offset, updated } of positions) {
    const expected = model.positions.get(name)!;
    expected.updated ??= updated;
    t.equal({ offset, updated }, expected, `the position ${shorten(name)}`);
  }
  if (positions.length === 0) return;
  const { name, offset } = random.pick(positions);
  t.equal(
    (await client.ok('GET_POSITION', { log, name })).offset,
    offset,
    `GET_POSITION of ${shorten(name)}`,
  );
  const stale = { log, name, offset: 77n, expected: offset ^ 1n };
  await client.refused('PUT_POSITION', stale, 'POSITION_MISMATCH', { next_offset: offset });
  if (offset !== model.end) return;
  const { fields } = await fetch(client, { log, from: FROM.position, position_name: name });
  t.equal(fields.start_offset, offset, `start_offset of a FETCH from the position ${shorten(name)}`);
}

async function checkProducer(log: TrackedLog, name: string, producer: ProducerModel): Promise<void> {
  const { client } = log.server;
  const { id, epoch, firstSeq, window, batches } = producer;
  const next = batches.length;
  const probe = (probeEpoch: number, seq: number): object =>
    put(log.name, withProducer(PROBE, id, probeEpoch, seq), { fence: log.model.fence });
  const tlvs = { expected_seq: BigInt(next) };
  await client.refused('PRODUCE', probe(epoch, next + 1), 'SEQ_GAP', tlvs);
  if (epoch > 0) await client.refused('PRODUCE', probe(epoch - 1, next), 'PRODUCER_FENCED');
  if (firstSeq > 0) await client.refused('PRODUCE', probe(epoch, 0), 'SEQ_REUSED', tlvs);
  if (next === 0) return;
  await client.refused('PRODUCE', probe(epoch, next - 1), 'SEQ_REUSED', tlvs);
  const oldest = Math.max(0, next - window);
  for (const seq of new Set([oldest, log.random.between(oldest, next - 1), next - 1])) {
    const { bytes, baseOffset, nextOffset, appendTime } = batches[seq]!;
    const ack = await client.ok('PRODUCE', put(log.name, bytes, { fence: log.model.fence }));
    log.t.equal(
      [ack.flags, ack.base_offset, ack.next_offset, ack.append_time],
      [DUPLICATE, baseOffset, nextOffset, appendTime],
      `flags, offsets and append_time for a duplicate of seq ${seq} of the producer ${name}`,
    );
  }
  if (firstSeq >= oldest) return;
  const { bytes, baseOffset } = batches[firstSeq]!;
  const ack = await client.ok('PRODUCE', put(log.name, bytes, { fence: log.model.fence }));
  const isDuplicate = ack.flags === DUPLICATE && [NONE, baseOffset].includes(ack.base_offset);
  log.t.ok(
    isDuplicate,
    `DUPLICATE for seq ${firstSeq} of the producer ${name}, which is older than its window`,
    ack,
  );
}

/** Nothing of a deleted log may return in the new log of the same name. */
async function checkPredecessor({
  server: { client },
  name: log,
  model,
  deleted,
}: TrackedLog): Promise<void> {
  if (deleted === null) return;
  const { log_uid } = model.settings;
  await client.refused('DESCRIBE_LOG', { log, ext: [logUid(deleted.settings.log_uid)] }, 'LOG_CHANGED', {
    log_uid,
  });
  for (const { id, epoch, batches } of deleted.producers.values()) {
    await client.refused(
      'PRODUCE',
      put(log, withProducer(PROBE, id, epoch, batches.length)),
      'UNKNOWN_PRODUCER',
    );
  }
}
