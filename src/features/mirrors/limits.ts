// Finds the limits under which a mirror keeps less than its source does.
import type { Limits } from '../../replica/modules/mirror-history.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { exactDuration, exactSize } from '../../text/units.ts';
import type { SourceSettings } from './source.ts';

interface Comparison {
  readonly own: Limits;
  readonly source: Limits;
  /** Only the limits that still have these values are compared. Null compares all. */
  readonly inherited: Limits | null;
  /** A table keeps its keys beyond its retention time. */
  readonly isTable: boolean;
}

export function limitsOf({ retainMs, retainBytes, budgetBytes, dropRead }: SourceSettings): Limits {
  return { retainMs, retainBytes, budgetBytes, dropRead: dropRead === 1 };
}

export function ownLimits({ descriptor, state }: LogReplica): Limits {
  const { retainMs, retainBytes } = descriptor.settings;
  return { retainMs, retainBytes, ...state.stream.rules };
}

/** Returns the options of `sidelog log alter` that give the mirror its source's limits. */
export function optionsToKeepAsMuch({ own, source, inherited, isTable }: Comparison): string[] {
  const isCompared = (name: keyof Limits): boolean => inherited === null || inherited[name] === own[name];
  const isLower = (name: Exclude<keyof Limits, 'dropRead'>): boolean =>
    isCompared(name) && (own[name] || Infinity) < (source[name] || Infinity);
  const { retainMs, retainBytes, budgetBytes } = source;
  return [
    !isTable &&
      isLower('retainMs') &&
      `--retain-time ${retainMs === 0 ? 'unlimited' : exactDuration(retainMs)}`,
    isLower('retainBytes') && `--retain-bytes ${retainBytes === 0 ? 'unlimited' : exactSize(retainBytes)}`,
    isLower('budgetBytes') && `--budget ${budgetBytes === 0 ? 'unlimited' : exactSize(budgetBytes)}`,
    isCompared('dropRead') && own.dropRead && !source.dropRead && '--keep-read',
  ].filter((option) => option !== false);
}
