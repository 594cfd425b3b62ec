// The world of a seed: one with faults, or with `--operator` one with an operator.
import { OperatorWorld } from './operator/world.ts';
import { drawOptions, type OptionWishes } from './options.ts';
import { World } from './world.ts';

export function worldOf(seed: number, wishes: OptionWishes, lines: ((line: string) => void) | null) {
  return wishes.operator ? new OperatorWorld(seed, lines) : new World(drawOptions(seed, wishes), lines);
}
