// The positions that modules keep, under names that no client can use, for whoever reports lag.
import { FORWARD_POSITION_PREFIX, FORWARDS } from './forwards.ts';
import { GROUPS } from './groups.ts';
import type { ModuleStates } from './states.ts';

export interface ModuleReader {
  readonly name: string;
  readonly offset: number;
}

export function moduleReaders(modules: ModuleStates): ModuleReader[] {
  const forwards = modules.has(FORWARDS) ? modules.of(FORWARDS).list() : [];
  const groups = modules.has(GROUPS) ? [...modules.of(GROUPS).groups()] : [];
  return [
    ...forwards.map(({ name, position }) => ({ name: FORWARD_POSITION_PREFIX + name, offset: position })),
    ...groups.map(({ name, lowestOffset }) => ({ name: `group:${name}`, offset: lowestOffset })),
  ];
}
