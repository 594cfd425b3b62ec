// The world of a seed: one with faults and plain clients, or one of the kind that was asked for.
import { ForwardWorld } from './delivery/forward-world.ts';
import { GroupWorld } from './delivery/group-world.ts';
import { OperatorWorld } from './operator/world.ts';
import { drawOptions, type OptionWishes } from './options.ts';
import { World } from './world.ts';

const KINDS = { operator: OperatorWorld, groups: GroupWorld, forwards: ForwardWorld };

export function worldOf(seed: number, wishes: OptionWishes, lines: ((line: string) => void) | null) {
  return wishes.kind ? new KINDS[wishes.kind](seed, lines) : new World(drawOptions(seed, wishes), lines);
}
