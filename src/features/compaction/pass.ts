// One pass over the expired records of a log. For each segment, it copies the live records and then trims the segment.
//
// Invariant: a trim follows, in the log and in the same term, every copy and every later record that it relies on. So
// no replica, backup or bucket can have the trim without them.
import { recordEnd } from '../../replica/records/unpack.ts';
import { segmentAgeMsMax } from '../../replica/settings.ts';
import { appendTime } from '../../wire/batch.ts';
import { keyedRecordAt } from '../key-index/records.ts';
import { Copier } from './copier.ts';
import { type Remainder, type Trim, withTrim } from './policy.ts';
import type { ScannedBatch } from './scan.ts';
import type { Survey } from './survey.ts';
import type { Work } from './work.ts';

export class Pass {
  readonly #work: Work;
  readonly #survey: Survey;
  readonly #copier: Copier;
  readonly #onTrim: () => void;

  /** `onTrim` is called when a trim has been appended to the log. */
  constructor(work: Work, survey: Survey, onTrim: () => void) {
    this.#work = work;
    this.#survey = survey;
    this.#copier = new Copier(work, survey);
    this.#onTrim = onTrim;
  }

  /** Resolves with the number of copies. */
  async run(): Promise<number> {
    const work = this.#work;
    const copier = this.#copier;
    const { start, passEnd } = this.#survey;
    for (let offset = start; offset < passEnd; ) {
      const end = Math.min(passEnd, this.#segmentWith(offset)?.nextOffset ?? passEnd);
      const scan = work.scanFrom(offset);
      const trim = emptyTrim();
      while (scan.offset < end) {
        await work.step(scan, end, (batch) => this.#visit(batch, trim));
        if (copier.pendingBytes >= work.limits.windowBytes) await copier.flush();
      }
      await copier.flush();
      await this.#trim(trim);
      offset = trim.end;
    }
    return copier.count;
  }

  #visit({ bytes, at, records, baseOffset, nextOffset }: ScannedBatch, trim: Trim): void {
    const timeMs = appendTime(bytes, at);
    let keyed = 0;
    for (let start = 0, offset = baseOffset; start < records.length; offset++) {
      const end = recordEnd(records, start);
      if (this.#survey.isLive(offset)) {
        this.#copier.add(records, start, end, timeMs);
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
    trim.keyless += nextOffset - baseOffset - keyed;
    trim.end = nextOffset;
  }

  /** The state comes first. If the trim after it is lost, the next leader repeats the trim from `trimEnd`. */
  async #trim(trim: Trim): Promise<void> {
    const work = this.#work;
    await work.committed();
    const remainder = await this.#remainderFrom(trim.end);
    work.store(withTrim(work.state, trim, remainder));
    work.replica.writes.trimByRetention(trim.end);
    this.#onTrim();
    await work.committed();
  }

  async #remainderFrom(offset: number): Promise<Remainder> {
    const work = this.#work;
    const { replica } = work;
    let firstMs = replica.log.lastAppendTime;
    const end = Math.min(offset + 1, replica.committedEnd);
    const scan = work.scanFrom(offset);
    while (scan.offset < end) {
      await work.step(scan, end, ({ bytes, at }) => {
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
    return this.#work.replica.log.segmentSummaries().find(({ nextOffset }) => offset < nextOffset);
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
