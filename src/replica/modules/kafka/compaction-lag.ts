// The state module of a topic's min.compaction.lag.ms. A pass writes its blocks, and trims only after that lag. The
// blocks lack only the values that were replaced before, so each value stays until its successor has that age.
import { struct, u64, type Values } from '../../../wire/layout.ts';
import { currentOf, type ModuleViews, type WholeModule, wholeModule } from '../whole-state.ts';

const lagCodec = struct({
  /** min.compaction.lag.ms and max.compaction.lag.ms, or 0. */
  minLagMs: u64,
  maxLagMs: u64,
  /** The pass up to this offset had written its blocks at the clock's stamp `preparedMs`. */
  preparedEnd: u64,
  preparedMs: u64,
});
export type CompactionLag = Readonly<Values<typeof lagCodec>>;

export const COMPACTION_LAG: WholeModule<CompactionLag> = wholeModule<CompactionLag>(36, 9, lagCodec);

export const NOT_PREPARED = { preparedEnd: 0, preparedMs: 0 };

export function lagOf(modules: ModuleViews): CompactionLag {
  return currentOf(modules, COMPACTION_LAG) ?? { minLagMs: 0, maxLagMs: 0, ...NOT_PREPARED };
}

/** A retention time below the lag comes from another interface, and unsets the config. */
export function minLagMsOf(modules: ModuleViews, retainMs: number): number {
  const { minLagMs } = lagOf(modules);
  return minLagMs <= retainMs ? minLagMs : 0;
}

/** How long a pass waits for the lag. An erasure takes two retention times and two such waits, within `maxLagMs`. */
export function lagDelayMsOf(modules: ModuleViews, retainMs: number): number {
  const spareMs = (lagOf(modules).maxLagMs || Infinity) - 2 * retainMs;
  return Math.min(minLagMsOf(modules, retainMs), Math.max(0, Math.floor(spareMs / 2)));
}
