// Fetches the damaged entries of a node's only replica from its offsite copy. A running log and a closed one use the
// same steps.
import type { DamageRange } from '../../segment/damage.ts';
import type { SegmentedLog } from '../../segment/log.ts';
import type { SpanEntries } from '../../segment/recovery/range-repair.ts';
import { batchIndex, batchSize, batchTerm } from '../../wire/batch.ts';
import type { OffsiteCopy } from '../offsite.ts';
import { isStartAccepted } from '../salvage/losses.ts';
import type { ReplicaState } from '../state.ts';
import type { Witness } from './foreign-entries.ts';
import { canPatch, type EntrySource } from './patch.ts';

const NOTHING: Buffer = Buffer.alloc(0);

interface Run {
  readonly bytes: Buffer;
  readonly firstIndex: number;
  readonly lastIndex: number;
}

/** Returns the range of the missing oldest segments, or null if there are none or their loss was accepted. */
export function lostStartOf(log: SegmentedLog, state: ReplicaState): DamageRange | null {
  const range = log.missingSegments.beforeOldest(state.logStart);
  return range === null || isStartAccepted(log, state) ? null : range;
}

/** Returns the known damage that entries of another copy can repair. */
export function patchableRanges(log: SegmentedLog, state: ReplicaState): DamageRange[] {
  return log.damage.concat(lostStartOf(log, state) ?? []).filter((range) => canPatch(log, range));
}

/** Its methods reject with OffsiteUnavailableError or DiskError. */
export class OffsiteSource implements EntrySource {
  isOver = false;
  readonly #copy: OffsiteCopy;
  readonly #uid: string;
  readonly #log: SegmentedLog;

  constructor(copy: OffsiteCopy, uid: string, log: SegmentedLog) {
    this.#copy = copy;
    this.#uid = uid;
    this.#log = log;
  }

  async fetch(span: DamageRange, bytesMax: number): Promise<SpanEntries> {
    const term = await this.#log.firstTermOf(span);
    const entries = { prefix: NOTHING, suffix: NOTHING };
    let room = bytesMax;
    for await (const { bytes, firstIndex, lastIndex } of this.#runs(span, bytesMax)) {
      if (firstIndex === span.firstIndex) entries.prefix = bytes;
      else if (lastIndex === span.lastIndex) entries.suffix = bytes;
      room -= bytes.length;
      if (room <= 0) break;
    }
    // An old copy of the data directory may have continued with other entries while the offsite copy was unreachable.
    const differs = term !== null && entries.prefix.length > 0 && batchTerm(entries.prefix, 0) !== term;
    return differs ? { prefix: NOTHING, suffix: NOTHING } : entries;
  }

  async fetchInner(
    range: DamageRange,
    bytesMax: number,
    isWanted: (run: Buffer) => boolean,
  ): Promise<Buffer> {
    for await (const { bytes } of this.#runs(range, bytesMax)) if (isWanted(bytes)) return bytes;
    return NOTHING;
  }

  witnesses(): Witness[] {
    return [(index) => this.#copy.read(this.#uid, index, index, 1)];
  }

  async *#runs(range: DamageRange, bytesMax: number): AsyncGenerator<Run> {
    for (let from = range.firstIndex; from <= range.lastIndex;) {
      const bytes = await this.#copy.read(this.#uid, from, range.lastIndex, bytesMax);
      if (bytes.length === 0 || this.isOver) return;
      for (let at = 0; at < bytes.length; at += batchSize(bytes, at)) from = batchIndex(bytes, at) + 1;
      yield { bytes, firstIndex: batchIndex(bytes, 0), lastIndex: from - 1 };
    }
  }
}
