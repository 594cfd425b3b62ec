// Reads each record of a compacted log once, soon after its commit, so that tombstones and records without a key are
// known before they expire. Its findings are stored when they change a report. A new leader repeats the rest.
import { COMPACTION_TAIL, type Tail } from '../../../replica/modules/compaction/compaction-tail.ts';
import { compactionOf } from '../../../replica/modules/compaction/compaction.ts';
import { currentOf } from '../../../replica/modules/whole-state.ts';
import { recordEnd } from '../../../replica/records/unpack.ts';
import type { LogReplica } from '../../../replica/replica.ts';
import { appendTime } from '../../../wire/batch.ts';
import { keyedRecordAt } from '../../key-index/records.ts';
import type { CompactionRun } from '../run.ts';
import type { ScannedBatch } from '../scan.ts';
import { tailAfterTrims, withTombstones } from './policy.ts';

/** The most that a new leader reads again. */
const UNSTORED_BYTES_MAX = 4 * 1024 * 1024;
const KEYLESS_EVERY_MS = 10_000;

export class TailScan {
  readonly #replica: LogReplica;
  /** At least as new as the stored state. */
  #tail: Tail | null;
  #unstoredBytes = 0;
  #storedAtMs = -Infinity;

  constructor(replica: LogReplica) {
    this.#replica = replica;
    this.#tail = currentOf(replica.overlay.modules, COMPACTION_TAIL);
  }

  get tail(): Tail {
    return this.#afterTrims(this.#tail);
  }

  get isBehind(): boolean {
    return this.tail.scannedEnd < this.#replica.committedEnd;
  }

  /** Whether the findings must be stored now. */
  get isStoreDue(): boolean {
    const { overlay, context } = this.#replica;
    const stored = this.#afterTrims(currentOf(overlay.modules, COMPACTION_TAIL));
    const { tombstones, keyless } = this.tail;
    if (tombstones.at(-1)?.firstMs !== stored.tombstones.at(-1)?.firstMs) return true;
    if (this.#unstoredBytes >= UNSTORED_BYTES_MAX) return true;
    return keyless > stored.keyless && context.clock.monotonicMs() - this.#storedAtMs >= KEYLESS_EVERY_MS;
  }

  /** Reads the batches below `end`, which must be committed. */
  async read(run: CompactionRun, end: number): Promise<void> {
    if (this.tail.scannedEnd >= end) return;
    this.#tail = this.tail;
    const scan = run.scanFrom(this.#tail.scannedEnd);
    while (scan.offset < end) await run.step(scan, end, (batch) => this.#add(batch));
  }

  /** Changes the state in memory. The next `store` includes the change. */
  update(change: Partial<Tail>): void {
    this.#tail = { ...this.tail, ...change };
  }

  /** The replica must accept writes. */
  store(): void {
    this.#replica.modules.stage(COMPACTION_TAIL, this.tail);
    this.#unstoredBytes = 0;
    this.#storedAtMs = this.#replica.context.clock.monotonicMs();
  }

  #afterTrims(tail: Tail | null): Tail {
    return tailAfterTrims(tail, compactionOf(this.#replica.overlay.modules)!);
  }

  #add({ bytes, at, records, baseOffset, nextOffset, isLost }: ScannedBatch): void {
    let keyed = 0;
    let hasTombstone = false;
    for (let start = 0; start < records.length; start = recordEnd(records, start)) {
      const record = keyedRecordAt(records, start);
      if (record === null) continue;
      keyed++;
      hasTombstone ||= record.valueStart < 0;
    }
    const { keyless, tombstones, tableStart, tableBytes, liveBytes } = this.#tail!;
    const { retainMs } = this.#replica.descriptor.settings;
    this.#unstoredBytes += records.length;
    this.#tail = {
      scannedEnd: nextOffset,
      keyless: isLost ? keyless : keyless + nextOffset - baseOffset - keyed,
      tombstones: hasTombstone
        ? withTombstones(tombstones, nextOffset, appendTime(bytes, at), retainMs || Infinity)
        : tombstones,
      tableStart,
      tableBytes: tableBytes + records.length,
      liveBytes,
    };
  }
}
