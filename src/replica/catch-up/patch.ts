// Fetches the entries of a log's damaged ranges from another copy, and writes them to their place.
//
// Invariant: a patch is not written if its log was truncated after the fetch began.
import { DiskError } from '../../index/disk.ts';
import { type DamageRange, messageOf } from '../../segment/damage.ts';
import type { SegmentedLog } from '../../segment/log.ts';
import type { SpanEntries } from '../../segment/recovery/range-repair.ts';
import { baseOffset, batchCount, batchIndex, batchSize } from '../../wire/batch.ts';
import { ForeignEntries, type Witness } from './foreign-entries.ts';
import type { Replacement } from './staging.ts';

/** The approximate maximum size of a patch. */
const PATCH_SIZE_MAX = 16 * 1024 * 1024;
const NOTHING = Buffer.alloc(0);

/** Another copy of the log. It supplies only entries that the damaged log had. */
export interface EntrySource {
  /** Whether further requests are useless, or the log is closed. */
  readonly isOver: boolean;
  /** Fetches as much from both ends of the span as it has, and about `bytesMax` at most. */
  fetch(span: DamageRange, bytesMax: number): Promise<SpanEntries>;
  /** Fetches the first run of entries inside the range that `isWanted` accepts. */
  fetchInner(range: DamageRange, bytesMax: number, isWanted: (run: Buffer) => boolean): Promise<Buffer>;
  /** Returns each of its copies separately, to compare the entries in and around `range`. */
  witnesses(range: DamageRange): Witness[];
}

export interface PatchPorts {
  readonly log: SegmentedLog;
  /** Whether a range that is too large for one patch can be repaired with a full copy instead. */
  canCopyAll(): boolean;
  report(what: string): void;
}

export function canPatch(log: SegmentedLog, range: DamageRange): boolean {
  return log.canRepair(range) || log.missingSegments.covers(range);
}

export class PatchFetcher {
  /** The number of ranges that were skipped because of a disk error. */
  diskErrors = 0;
  readonly #ports: PatchPorts;
  /** The last disk error that was reported. */
  #reported = '';

  constructor(ports: PatchPorts) {
    this.#ports = ports;
  }

  /** Resolves with null if there is nothing to write. Ranges that do not fit into the patch need another call. */
  async fetch(source: EntrySource, known: readonly DamageRange[]): Promise<Patch | null> {
    const ranges = new Set(known);
    const { log, report } = this.#ports;
    const { generation } = log;
    const fetched: FetchedSpan[] = [];
    let room = PATCH_SIZE_MAX;
    for (const range of ranges) {
      if (room <= 0 || source.isOver) break;
      if (
        fetched.some(({ span }) => span.firstIndex <= range.firstIndex && range.lastIndex <= span.lastIndex)
      )
        continue;
      try {
        const repair = log.missingSegments.covers(range)
          ? await this.#fetchMissing(source, range, room)
          : await this.#fetchDamaged(source, range, room);
        // The reads of a fetch may find more damage.
        for (const found of log.damage) if (canPatch(log, found)) ranges.add(found);
        if (repair === null) continue;
        fetched.push(repair);
        room -= repair.entries.prefix.length + repair.entries.suffix.length;
      } catch (error) {
        if (!(error instanceof DiskError)) throw error;
        this.diskErrors++;
        if (!source.isOver && error.message !== this.#reported) report(messageOf(error));
        this.#reported = error.message;
      }
    }
    return fetched.length === 0 ? null : new Patch(fetched, generation, report);
  }

  async #fetchMissing(source: EntrySource, span: DamageRange, room: number): Promise<FetchedSpan | null> {
    const { missingSegments, firstIndex } = this.#ports.log;
    // A lagging source may have only entries that are trimmed here.
    const hasTrimmed = span.lastIndex < firstIndex && span.firstOffset > 0;
    const isWanted = (run: Buffer): boolean => !hasTrimmed || endOffsetOf(run) > span.firstOffset;
    const { prefix, suffix } = await source.fetch(span, room);
    let entries: SpanEntries = { prefix: isWanted(prefix) ? prefix : NOTHING, suffix };
    if (entries.prefix.length + suffix.length === 0) {
      entries = { prefix: NOTHING, suffix: await source.fetchInner(span, room, isWanted) };
    }
    if (!(await missingSegments.wouldWrite(span, entries))) return null;
    return { span, entries, write: (log) => log.missingSegments.write(span, entries) };
  }

  async #fetchDamaged(source: EntrySource, range: DamageRange, room: number): Promise<FetchedSpan | null> {
    const { log, canCopyAll } = this.#ports;
    const found = await log.spanToRepair(range);
    if (found === null || (found.endPosition - found.position > PATCH_SIZE_MAX && canCopyAll())) return null;
    const first = await source.fetch(found, room);
    if (first.prefix.length + first.suffix.length === 0) return null;
    const foreign = new ForeignEntries(log, found, source.witnesses(found));
    const span = await foreign.widen();
    // A comparison that was cut short may have missed foreign entries, which nothing would reveal after the repair.
    if (span === null || source.isOver) return null;
    const entries = span === found ? first : { prefix: await foreign.entriesOf(span, room), suffix: NOTHING };
    // If the source's entries do not lead into the damaged range, the misdirected block may be on its disk.
    if (span !== found && !includesEntry(entries.prefix, found.firstIndex)) return null;
    if (!(await log.wouldRepair(span, entries))) return null;
    return { span, entries, write: (old) => old.repair(span, entries) };
  }
}

function endOffsetOf(entries: Buffer): number {
  let end = 0;
  for (let at = 0; at < entries.length; at += batchSize(entries, at)) {
    end = baseOffset(entries, at) + batchCount(entries, at);
  }
  return end;
}

function includesEntry(entries: Buffer, index: number): boolean {
  for (let at = 0; at < entries.length; at += batchSize(entries, at)) {
    if (batchIndex(entries, at) === index) return true;
  }
  return false;
}

interface FetchedSpan {
  readonly span: DamageRange;
  readonly entries: SpanEntries;
  /** Resolves with false if the entries do not fit. */
  write(log: SegmentedLog): Promise<boolean>;
}

/** Entries that replace damaged ones. */
export class Patch implements Replacement {
  readonly kind = 'repair';
  readonly #fetched: readonly FetchedSpan[];
  /** That of the log before the entries were requested. After a truncation, other entries may belong in their place. */
  readonly #generation: number;
  readonly #report: (what: string) => void;

  constructor(fetched: readonly FetchedSpan[], generation: number, report: (what: string) => void) {
    this.#fetched = fetched;
    this.#generation = generation;
    this.#report = report;
  }

  async replace(old: SegmentedLog): Promise<void> {
    for (const { write } of this.#fetched) {
      await old.whenIdle();
      if (old.generation !== this.#generation) return;
      if (!(await write(old))) this.#report('entries came that do not fit the damaged place');
    }
  }

  discard(): Promise<void> {
    return Promise.resolve();
  }
}
