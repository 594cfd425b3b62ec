// Finds the limits under which a mirror keeps less than its source does.
import type { Limits } from '../../replica/modules/mirror-history.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { exactDuration, exactSize } from '../../text/units.ts';
import type { SourceSettings } from './source.ts';

export const LIMIT_NAMES = ['retainMs', 'retainBytes', 'budgetBytes', 'dropRead'] as const;
export type LimitName = (typeof LIMIT_NAMES)[number];

export function limitsOf({ retainMs, retainBytes, budgetBytes, dropRead }: SourceSettings): Limits {
  return { retainMs, retainBytes, budgetBytes, dropRead: dropRead === 1 };
}

export function ownLimits({ descriptor, state }: LogReplica): Limits {
  const { retainMs, retainBytes } = descriptor.settings;
  return { retainMs, retainBytes, ...state.stream.rules };
}

/** Returns the options of `sidelog log alter` that give the mirror its source's limits. */
export function optionsToKeepAsMuch(own: Limits, source: Limits): string[] {
  const size = (bytes: number): string => (bytes === 0 ? 'unlimited' : exactSize(bytes));
  const options: Record<LimitName, string> = {
    retainMs: `--retain-time ${source.retainMs === 0 ? 'unlimited' : exactDuration(source.retainMs)}`,
    retainBytes: `--retain-bytes ${size(source.retainBytes)}`,
    budgetBytes: `--budget ${size(source.budgetBytes)}`,
    dropRead: '--keep-read',
  };
  return lowerLimits(own, source).map((name) => options[name]);
}

export function lowerLimits(own: Limits, source: Limits): LimitName[] {
  return LIMIT_NAMES.filter((name) =>
    name === 'dropRead'
      ? own.dropRead && !source.dropRead
      : (own[name] || Infinity) < (source[name] || Infinity),
  );
}
