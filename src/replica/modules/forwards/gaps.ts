// The state module that remembers which forwards have found a target without their earlier records.
import { hexId, list, struct, u8, u64, type Values } from '../../../wire/layout.ts';
import { currentOf, type ModuleViews, wholeModule } from '../whole-state.ts';

/** The target of the forward with this series had no cursor for the offsets below `before`. */
const gap = struct({ series: hexId, before: u64, wasMirror: u8 });
export type Gap = Values<typeof gap>;

export const FORWARD_GAPS = wholeModule(31, 8, struct({ gaps: list(gap) }));

export function storedGap(modules: ModuleViews, series: string): Gap | null {
  return currentOf(modules, FORWARD_GAPS)?.gaps.find((one) => one.series === series) ?? null;
}
