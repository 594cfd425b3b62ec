// The state module that describes the records of a compacted log before they expire (features/compaction/tail/).
import { listOf, struct, u64, type Values } from '../../../wire/layout.ts';
import { type WholeModule, wholeModule } from '../whole-state.ts';

/** Consecutive tombstones: the offset after the last one, and the append time of the first one. */
const tombstoneSpan = struct({ end: u64, firstMs: u64 });
export type TombstoneSpan = Readonly<Values<typeof tombstoneSpan>>;

/** Sizes count records, without batch headers. */
const tailCodec = struct({
  /** The other fields describe the records below this offset. */
  scannedEnd: u64,
  /** The records without a key, including those that passes have deleted. */
  keyless: u64,
  /** The tombstones that had not been trimmed, oldest first. */
  tombstones: listOf(tombstoneSpan),
  /** No record below this offset is live. */
  tableStart: u64,
  /** The size of the records from `tableStart` on, and of the live ones at the last count. */
  tableBytes: u64,
  liveBytes: u64,
});
export type Tail = Readonly<Values<typeof tailCodec>>;

export const COMPACTION_TAIL: WholeModule<Tail> = wholeModule<Tail>(17, 7, tailCodec);
