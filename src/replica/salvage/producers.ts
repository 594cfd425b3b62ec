// Corrects the table of named producers after a loss.
//
// Invariant: the table recognizes no batch beyond the log's end, because it would discard that batch when it is resent.
import * as batch from '../../wire/batch.ts';
import { isNoted } from '../../wire/streams/stream.ts';
import { BatchWindow, Producer, type ProducerTable } from '../producers.ts';
import type { ReplicaState } from '../state.ts';

/** Records a batch whose producer has lost earlier entries. Returns false, without a change, for any other batch. */
export function resumeProducer(table: ProducerTable, buffer: Buffer, at: number): boolean {
  const id = batch.producerId(buffer, at);
  if (id === 0 || id === batch.CONDITIONAL_PRODUCER || isNoted(buffer, at)) return false;
  const epoch = batch.producerEpoch(buffer, at);
  const seq = batch.producerSeq(buffer, at);
  const known = table.get(id);
  if (known?.epoch === epoch && known.nextSeq === seq) return false;
  if (known !== undefined) table.remove(known);
  else if (table.size === table.limit) table.remove(table.oldest!);
  const window = known?.nextSeq === seq ? known.window : new BatchWindow(table.windowLimit, seq);
  window.push(
    epoch,
    batch.bodyCrc(buffer, at),
    batch.batchCount(buffer, at),
    batch.baseOffset(buffer, at),
    batch.appendTime(buffer, at),
  );
  const firstSeq = known?.epoch === epoch ? known.firstSeq : seq;
  // No client can register a name that contains a space.
  const name = known?.name ?? `unknown ${id}`;
  table.add(new Producer(id, name, epoch, firstSeq, batch.batchIndex(buffer, at), window));
  return true;
}

/** Takes names and epochs from a snapshot beyond the log's end, so that replaced producers stay fenced. */
export function adoptProducers(
  { producers, appliedIndex, nextOffset }: ReplicaState,
  ahead: ProducerTable,
): void {
  const adopted: [Producer, BatchWindow][] = [];
  for (let one = ahead.oldest; one !== null; one = one.newer) {
    const rewound = rewind(one.window, nextOffset);
    const rebuilt = producers.get(one.id)?.window;
    const isRebuiltBetter = rebuilt !== undefined && (rewound.size === 0 || rebuilt.next === rewound.next);
    adopted.push([one, isRebuiltBetter ? rebuilt : rewound]);
  }
  while (producers.oldest !== null) producers.remove(producers.oldest);
  // Only the order of the last uses matters, but each needs an index that the log has.
  for (const [{ id, name, epoch, firstSeq }, window] of adopted.slice(
    Math.max(0, adopted.length - appliedIndex),
  )) {
    producers.add(new Producer(id, name, epoch, Math.min(firstSeq, window.next), producers.size + 1, window));
  }
}

function rewind(window: BatchWindow, end: number): BatchWindow {
  const kept = new BatchWindow(window.limit, window.first);
  for (let seq = window.first; seq < window.next && window.baseOffset(seq) < end; seq++) {
    kept.push(
      window.epoch(seq),
      window.bodyCrc(seq),
      window.count(seq),
      window.baseOffset(seq),
      window.appendTime(seq),
    );
  }
  return kept;
}
