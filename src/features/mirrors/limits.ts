// Keeps a mirror from deleting records that its source keeps.
//
// Invariant: a mirror never lowers a limit here, so a mistake at the source does not empty the standby.
import type { Limits } from '../../replica/modules/mirror-history.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { exactDuration, exactSize } from '../../text/units.ts';
import type { Logs } from '../../wire/session/logs.ts';
import type { Copy } from './copy.ts';
import type { SourceSettings } from './source.ts';

const NAMES = ['retainMs', 'retainBytes', 'budgetBytes', 'dropRead'] as const;
type Name = (typeof NAMES)[number];

export function limitsOf({ retainMs, retainBytes, budgetBytes, dropRead }: SourceSettings): Limits {
  return { retainMs, retainBytes, budgetBytes, dropRead: dropRead === 1 };
}

export function ownLimits({ descriptor, state }: LogReplica): Limits {
  const { retainMs, retainBytes } = descriptor.settings;
  return { retainMs, retainBytes, ...state.stream.rules };
}

/** Raises the limits that the log has inherited to those of its source. Any other limit is the operator's choice. */
export async function raiseLimits(logs: Logs, copy: Copy, source: Limits): Promise<void> {
  const { name: log, uid: logUid } = copy.replica;
  const own = ownLimits(copy.replica);
  const inherited = copy.history.inherited ?? source;
  const raised = lowerLimits(own, source).filter((name) => own[name] === inherited[name]);
  if (raised.length > 0) await logs.alter({ log, logUid }, pick(source, raised));
  const shared = NAMES.filter((name) => own[name] === source[name] || raised.includes(name));
  copy.remember({ inherited: { ...inherited, ...pick(source, shared) } });
}

/** Returns the options of `sidelog log alter` that give the mirror its source's limits. */
export function optionsToKeepAsMuch(own: Limits, source: Limits): string[] {
  const size = (bytes: number): string => (bytes === 0 ? 'unlimited' : exactSize(bytes));
  const options: Record<Name, string> = {
    retainMs: `--retain-time ${source.retainMs === 0 ? 'unlimited' : exactDuration(source.retainMs)}`,
    retainBytes: `--retain-bytes ${size(source.retainBytes)}`,
    budgetBytes: `--budget ${size(source.budgetBytes)}`,
    dropRead: '--keep-read',
  };
  return lowerLimits(own, source).map((name) => options[name]);
}

function lowerLimits(own: Limits, source: Limits): Name[] {
  return NAMES.filter((name) =>
    name === 'dropRead' ? own.dropRead && !source.dropRead : (own[name] || Infinity) < (source[name] || Infinity),
  );
}

function pick(limits: Limits, names: readonly Name[]): Partial<Limits> {
  return Object.fromEntries(names.map((name) => [name, limits[name]]));
}
