// Exposes the positions that modules keep, for lag reporting, under names that no client can use.
import { FORWARD_POSITION_PREFIX, FORWARDS } from './forwards/forwards.ts';
import { GROUPS } from './groups/groups.ts';
import type { ModuleStates } from './states.ts';

export const GROUP_POSITION_PREFIX = 'group:';

interface ModuleReader {
  readonly name: string;
  readonly offset: number;
  readonly lag: number;
}

export function moduleReaders(modules: ModuleStates, committedEnd: number): ModuleReader[] {
  const forwards = modules.has(FORWARDS) ? modules.of(FORWARDS).list() : [];
  const groups = modules.has(GROUPS) ? [...modules.of(GROUPS).groups()] : [];
  const reader = (name: string, offset: number, lagMin: number): ModuleReader => {
    return { name, offset, lag: Math.max(lagMin, committedEnd - offset) };
  };
  return [
    ...forwards.map(({ name, position }) => reader(FORWARD_POSITION_PREFIX + name, position, 0)),
    // A group's lag is at least its backlog, which includes retried dead letters behind its position.
    ...groups.map((group) => {
      return reader(GROUP_POSITION_PREFIX + group.name, group.lowestOffset, group.backlog(committedEnd));
    }),
  ];
}
