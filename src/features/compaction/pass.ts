// One pass over the expired records of a log. For each segment, it copies the live records and then trims the segment.
//
// Invariant: a trim follows, in the log and in the same term, every copy and every later record that it relies on. So
// no replica, backup or bucket can have the trim without them.
import { recordEnd } from '../../replica/records/unpack.ts';
import { SEGMENT_BREAK } from '../../replica/segment-break.ts';
import { segmentAgeMsMax } from '../../replica/settings.ts';
import { assert } from '../../wire/assert.ts';
import { appendTime } from '../../wire/batch.ts';
import { keyedRecordAt } from '../key-index/records.ts';
import { Copier } from './copier.ts';
import { type Remainder, type Trim, withTrim } from './policy.ts';
import type { ScannedBatch } from './scan.ts';
import type { LiveKeyScan } from './live-key-scan.ts';
import { BlockWriter } from './order/block-writer.ts';
import type { CompactionRun } from './run.ts';

export class Pass {
  readonly #run: CompactionRun;
  readonly #liveKeys: LiveKeyScan;
  readonly #copier: Copier;
  /** In an ordered log, this writes the copies. */
  readonly #blocks: BlockWriter | null;
  readonly #onTrim: () => void;

  /** `onTrim` is called when a trim has been appended to the log. */
  constructor(run: CompactionRun, liveKeys: LiveKeyScan, onTrim: () => void) {
    assert(liveKeys.passEnd <= liveKeys.count.expiredEnd, 'a pass covers only expired records');
    this.#run = run;
    this.#liveKeys = liveKeys;
    this.#copier = new Copier(run, liveKeys);
    this.#blocks = liveKeys.order === null ? null : new BlockWriter(run, liveKeys, this.#copier);
    this.#onTrim = onTrim;
  }

  /** Resolves with the number of copies. */
  async run(): Promise<number> {
    const run = this.#run;
    const copier = this.#copier;
    const { start, passEnd } = this.#liveKeys;
    assert(start <= run.replica.logStart, 'a pass has scanned every record that it trims');
    for (let offset = start; offset < passEnd;) {
      const end = Math.min(passEnd, this.#segmentWith(offset)?.nextOffset ?? passEnd);
      const scan = run.scanFrom(offset);
      const trim = emptyTrim();
      while (scan.offset < end) {
        await run.step(scan, end, (batch) => this.#visit(batch, trim));
        if (copier.pendingBytes >= run.limits.windowBytes) await copier.flush();
      }
      await this.#blocks?.prepareTrim(trim.end);
      await copier.flush();
      await this.#trim(trim);
      offset = trim.end;
    }
    return copier.count;
  }

  #visit({ bytes, at, records, baseOffset, nextOffset, isLost }: ScannedBatch, trim: Trim): void {
    const timeMs = appendTime(bytes, at);
    let keyed = 0;
    for (let start = 0, offset = baseOffset; start < records.length; offset++) {
      const end = recordEnd(records, start);
      if (
        this.#liveKeys.isLive(offset) &&
        (this.#blocks === null || keyedRecordAt(records, start)!.valueStart >= 0)
      ) {
        if (this.#blocks === null) this.#copier.add(records, start, end, timeMs);
        trim.liveBytes += end - start;
        keyed++;
      } else {
        const record = keyedRecordAt(records, start);
        trim.garbageBytes += end - start;
        if (record !== null) keyed++;
        if (record !== null && record.valueStart < 0) {
          trim.tombstones++;
          trim.tombstoneEnd = offset + 1;
          trim.tombstoneMs = timeMs;
        }
      }
      start = end;
    }
    if (!isLost) trim.keyless += nextOffset - baseOffset - keyed;
    trim.end = nextOffset;
  }

  /** The state comes first. If the trim after it is lost, the next leader repeats the trim from `trimEnd`. */
  async #trim(trim: Trim): Promise<void> {
    assert(this.#copier.pendingBytes === 0, 'the copies precede the trim');
    const run = this.#run;
    await run.committed();
    if (trim.tombstones > 0) this.#endSegmentsOf(trim.tombstoneMs);
    const remainder = await this.#remainderFrom(trim.end);
    run.store(withTrim(run.state, trim, remainder));
    run.replica.writes.trimByRetention(trim.end);
    this.#onTrim();
    await run.committed();
  }

  /**
   * A replica normally ends a segment by its age. If append times do not advance because of a wrong clock, a break must
   * end it, or a follower could keep an erased value beside records that no pass of this erasure trims.
   */
  #endSegmentsOf(tombstoneMs: number): void {
    const { replica } = this.#run;
    const nextTimeMs = Math.max(replica.log.lastAppendTime, replica.context.clock.nowMs());
    if (nextTimeMs - tombstoneMs > segmentAgeMsMax(replica.descriptor.settings)) return;
    replica.log.completeSegment();
    replica.propose(SEGMENT_BREAK);
  }

  async #remainderFrom(offset: number): Promise<Remainder> {
    const run = this.#run;
    const { replica } = run;
    let firstMs = replica.log.lastAppendTime;
    const end = Math.min(offset + 1, replica.committedEnd);
    const scan = run.scanFrom(offset);
    while (scan.offset < end) {
      await run.step(scan, end, ({ bytes, at }) => {
        firstMs = appendTime(bytes, at);
      });
    }
    return {
      firstMs,
      nextOffset: replica.overlay.nextOffset,
      segmentStart: this.#segmentWith(offset)?.firstOffset ?? Infinity,
      segmentAgeMsMax: segmentAgeMsMax(replica.descriptor.settings),
    };
  }

  #segmentWith(offset: number): { readonly firstOffset: number; readonly nextOffset: number } | undefined {
    return this.#run.replica.log.segmentSummaries().find(({ nextOffset }) => offset < nextOffset);
  }
}

function emptyTrim(): Trim {
  return {
    end: 0,
    liveBytes: 0,
    garbageBytes: 0,
    keyless: 0,
    tombstones: 0,
    tombstoneEnd: 0,
    tombstoneMs: 0,
  };
}
