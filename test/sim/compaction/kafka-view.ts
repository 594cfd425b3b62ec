// What Kafka's consumers may see of a log with ordered compaction. The rules use only the committed records and trims,
// and not the map of blocks.
import { hasRoomForCopies } from '../../../src/features/compaction/early-copies.ts';
import { compactionOf } from '../../../src/replica/modules/compaction/compaction.ts';
import type { LogReplica } from '../../../src/replica/replica.ts';
import type { DecodedRecord } from '../../kafka/support/batches.ts';
import { demand } from '../core/failure.ts';
import type { Context } from './context.ts';
import { describe, requireContent, type Stored } from './model.ts';

/** More than the live records of any run, and a block. */
const ROOM_BYTES = 1 << 20;

export class KafkaView {
  readonly #context: Context;
  /** The trims up to this offset were allowed to skip their delay. */
  #hurriedEnd = 0;

  constructor(context: Context) {
    this.#context = context;
  }

  /** The offset after the last original. */
  get end(): number {
    const { records, ordered } = this.#context.model;
    return (
      records.findLastIndex(({ isCopy, offset }) => !isCopy || offset < (ordered?.since ?? Infinity)) + 1
    );
  }

  /** Called when a leader appends an entry. A pass skips its delay on a full disk, and close to an erasure's deadline. */
  noteHaste(leader: LogReplica): void {
    const { unconfirmedMs = 0, retainMs = 0 } = compactionOf(leader.overlay.modules) ?? {};
    const isLate = unconfirmedMs > 0 && leader.context.clock.nowMs() >= unconfirmedMs + 1.8 * retainMs;
    if (isLate || !hasRoomForCopies(leader, ROOM_BYTES)) this.#hurriedEnd = leader.overlay.nextOffset;
  }

  checkBounds(start: number, end: number): void {
    const { records, ordered, logStart } = this.#context.model;
    demand(start <= (ordered?.start ?? logStart), 'kafka offsets', () => `the start has moved to ${start}`);
    const last = records[end - 1];
    const isValid = end === 0 || (last !== undefined && this.#isOriginal(last));
    demand(isValid, 'kafka offsets', () => `the end ${end} follows ${describe(last)}`);
  }

  checkRecord(record: DecodedRecord): Stored {
    const stored = this.#context.model.records[record.offset];
    const isOriginal = stored !== undefined && this.#isOriginal(stored);
    demand(isOriginal, 'kafka offsets', () => `a consumer got ${describe(stored)}`);
    const id = Number(String(record.headers[0]?.[1]));
    demand(
      id === stored.write.id,
      'kafka offsets',
      () => `a consumer got write ${id} for ${describe(stored)}`,
    );
    requireContent(record, stored, 'a consumer');
    const time = stored.clientTime || stored.appendTime;
    demand(record.timestamp === time, 'content', () => `${describe(stored)} has lost its time ${time}`);
    return stored;
  }

  /** Checks that compaction was allowed to remove each record in [from, to). */
  checkGap(from: number, to: number): void {
    const { model, stage } = this.#context;
    for (const record of model.records.slice(Math.max(from, model.ordered?.start ?? model.logStart), to)) {
      if (!this.#isOriginal(record)) continue;
      const trim = model.trims.find(({ end }) => end > record.offset);
      demand(trim !== undefined, 'key lost', () => `a consumer missed ${describe(record)} before its trim`);
      const { key, value } = record.write;
      const mayExpire = value === null && record.offset < this.end - 1;
      if (key === null || (mayExpire && stage.nowMs - trim.proposedMs >= model.ageMsMin)) continue;
      const successor = model
        .recordsOf(key)
        .find((one) => one.offset > record.offset && this.#isOriginal(one));
      const rule = value === null ? 'key revived' : 'key lost';
      demand(successor !== undefined, rule, () => `a consumer missed ${describe(record)}, its key's latest`);
      this.#checkDelay(record, successor);
    }
  }

  /** A restore that has fetched its end before the successor needs the record. */
  #checkDelay(record: Stored, successor: Stored): void {
    const { trims, ageMsMin, ordered } = this.#context.model;
    const exemptEnd = Math.max(this.#hurriedEnd, ordered!.since);
    const hurriedMs = trims.findLast(({ end }) => end <= exemptEnd)?.proposedMs ?? 0;
    const settledMs = Math.max(hurriedMs, trims.at(-1)!.proposedMs - ageMsMin / 8);
    demand(
      successor.proposedMs <= settledMs,
      'restore',
      () => `${describe(record)} was removed without a delay after ${describe(successor)}`,
    );
  }

  #isOriginal({ isCopy, offset }: Stored): boolean {
    return !isCopy || offset < (this.#context.model.ordered?.since ?? Infinity);
  }
}
