// The state module that records an accepted loss. No entry changes it: only the snapshot that a remedy stores has it.
//
// Invariant: a replay of the entries up to `index` does not produce the log's state, so each copy of the log must start
// from a snapshot at or after that index.
import { listOf, struct, u64, type Values } from '../../wire/layout.ts';
import { currentOf, type ModuleViews, type WholeModule, wholeModule } from './whole-state.ts';

/** Destroyed entries. Their records had the offsets from `firstOffset` up to, but not including, `endOffset`. */
const acceptedRange = struct({ firstIndex: u64, lastIndex: u64, firstOffset: u64, endOffset: u64 });
export type AcceptedRange = Readonly<Values<typeof acceptedRange>>;

const acceptedLoss = struct({
  /** The last entry of the log at the time of the newest remedy. */
  index: u64,
  /** In log order. A lost end is not listed, because the log reuses its indexes and offsets. */
  ranges: listOf(acceptedRange),
});
export type AcceptedLoss = Readonly<Values<typeof acceptedLoss>>;

export const ACCEPTED_LOSS: WholeModule<AcceptedLoss> = wholeModule<AcceptedLoss>(32, 9, acceptedLoss);

export function acceptedRangesOf(modules: ModuleViews): readonly AcceptedRange[] {
  return currentOf(modules, ACCEPTED_LOSS)?.ranges ?? [];
}

/** Returns the lowest index that a snapshot must have before entries can be replayed on it, or 0. */
export function replayStartOf(modules: ModuleViews): number {
  return currentOf(modules, ACCEPTED_LOSS)?.index ?? 0;
}
