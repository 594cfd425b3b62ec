// Pipelined appends to one log, and their comparison with what the server has recovered.
import type { Batch } from '../../wire/batch.ts';
import { NONE, type ResponseOf } from '../../wire/layouts.ts';
import { committedEnd, fetch } from '../help.ts';
import { CLIENT_BYTES_FROM } from '../restarts/check-records.ts';
import { largeBatch, withProducer } from '../restarts/contents.ts';
import type { ProducerModel } from '../restarts/model.ts';
import type { Ack, TrackedLog } from '../restarts/tracked-log.ts';
import type { Outcome, Requests } from './requests.ts';

/** One batch, with the outcome of each time that it was sent. */
export interface SentBatch {
  readonly bytes: Buffer;
  readonly producer: { readonly model: ProducerModel; readonly seq: number } | null;
  readonly outcomes: readonly Outcome<'PRODUCE'>[];
}

/** Sends batches of these sizes without waiting for a response. Some arrive during the sync of earlier ones. */
export async function sendBatches(
  log: TrackedLog,
  requests: Requests,
  sizes: readonly number[],
  producerModel: ProducerModel | undefined,
): Promise<SentBatch[]> {
  const { t, random, model } = log;
  const sent: Promise<SentBatch>[] = [];
  let seq = producerModel?.batches.length ?? 0;
  let offset = model.end;
  for (const size of sizes) {
    const count = random.between(1, 5);
    const producer = producerModel && random.below(3) > 0 ? { model: producerModel, seq: seq++ } : null;
    const content = largeBatch(random, size, count);
    const bytes = producer
      ? withProducer(content, producer.model.id, producer.model.epoch, producer.seq)
      : content;
    const expected_offset = t.has('conditional') && random.below(4) === 0 ? offset : NONE;
    const input = { log: log.name, batch: bytes, fence: model.fence, expected_offset };
    // A retry must not be acked before its original is durable.
    const times = producer !== null && random.below(4) === 0 ? 2 : 1;
    const responses = Array.from({ length: times }, () => requests.send('PRODUCE', input));
    sent.push(Promise.all(responses).then((outcomes) => ({ bytes, producer, outcomes })));
    offset += BigInt(count);
    if (random.below(sizes.length) === 0) await t.pause(random.below(3 + requests.load.syncMs));
  }
  return Promise.all(sent);
}

/** Adds the batches to the model, up to the first whose outcome is unknown. Returns that one and the rest. */
export function storeAcked(log: TrackedLog, batches: readonly SentBatch[]): SentBatch[] {
  for (const [i, batch] of batches.entries()) {
    const ack = originalAck(batch);
    if (ack !== undefined) store(log, batch, ack);
    else if (!isRefused(batch)) return batches.slice(i);
  }
  return [];
}

/** After a restart, adds those of the batches to the model that the server has. */
export async function storeRecovered(log: TrackedLog, batches: readonly SentBatch[]): Promise<void> {
  const { t, model, server, name } = log;
  const end = await committedEnd(server.client, name);
  t.ok(end >= model.end, `a committed_end of at least ${model.end}, the end of the acked records`, end);
  for (const batch of batches) {
    const [next] = (await fetch(server.client, { log: name, value: model.end, max_bytes: 1 })).batches;
    const what = `a batch at offset ${model.end}`;
    if (next?.bytes.subarray(CLIENT_BYTES_FROM).equals(batch.bytes.subarray(CLIENT_BYTES_FROM))) {
      if (isRefused(batch)) t.fail(`${what} that was refused without OUTCOME_UNKNOWN`, 'absent', 'stored');
      store(log, batch, originalAck(batch) ?? ackOf(next, model.settings.durability));
    } else if (acksOf(batch).length > 0) t.fail(`${what} that was acked`, 'stored', 'absent');
  }
}

function acksOf({ outcomes }: SentBatch): ResponseOf<'PRODUCE'>[] {
  return outcomes.filter((outcome) => typeof outcome !== 'string');
}

/** The ack of a duplicate need not have the term of the stored batch. */
function originalAck(batch: SentBatch): Ack | undefined {
  return acksOf(batch).find(({ flags }) => flags === 0);
}

function isRefused({ outcomes }: SentBatch): boolean {
  return outcomes.every((outcome) => outcome === 'refused');
}

function ackOf({ baseOffset, nextOffset, appendTime, term }: Batch, durability: number): Ack {
  return { base_offset: baseOffset, next_offset: nextOffset, append_time: appendTime, term, durability };
}

function store(log: TrackedLog, batch: SentBatch, ack: Ack): void {
  for (const { base_offset } of acksOf(batch)) {
    log.t.equal(base_offset, ack.base_offset, 'base_offset in the acks of a batch and of its retry');
  }
  const stored = log.store(batch.bytes, ack);
  if (batch.producer === null) return;
  const { model, seq } = batch.producer;
  log.t.equal(seq, model.batches.length, `the seq of the producer's batch at offset ${ack.base_offset}`);
  model.batches.push(stored);
}
