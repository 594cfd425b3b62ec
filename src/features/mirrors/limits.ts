// Keeps a mirror from deleting records that its source keeps.
//
// Invariant: a mirror never lowers a limit here, so a mistake at the source does not empty the standby.
import type { Limits } from '../../replica/modules/mirror-history.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { existingPartitions } from '../../serve/topics/logs.ts';
import { refOf } from '../../serve/topics/settings.ts';
import { exactDuration, exactSize } from '../../text/units.ts';
import type { Copy } from './copy.ts';
import type { SourceSettings } from './source.ts';
import type { Mirror } from './task.ts';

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
export async function raiseLimits(mirror: Mirror, copy: Copy, source: Limits): Promise<void> {
  // A partition gets its limits from its head.
  if (copy.replica.name !== mirror.log) return;
  copy.requireWritable();
  const own = ownLimits(copy.replica);
  const inherited = copy.history.inherited ?? source;
  const raised = lowerLimits(own, source).filter((name) => own[name] === inherited[name]);
  if (raised.length > 0) await alter(mirror, copy.replica, pick(source, raised));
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

/** Changes a head after its partitions, so that an interrupted change is repeated. */
async function alter(
  { service, logs }: Mirror,
  { descriptor }: LogReplica,
  change: Partial<Limits>,
): Promise<void> {
  const isHead = descriptor.settings.partitionCount !== undefined;
  const partitions = isHead ? existingPartitions(service.parts.directory, descriptor) : [];
  for (const log of [...partitions.map((place) => place.log), descriptor])
    await logs.alter(refOf(log), change);
}

function lowerLimits(own: Limits, source: Limits): Name[] {
  return NAMES.filter((name) =>
    name === 'dropRead'
      ? own.dropRead && !source.dropRead
      : (own[name] || Infinity) < (source[name] || Infinity),
  );
}

function pick(limits: Limits, names: readonly Name[]): Partial<Limits> {
  return Object.fromEntries(names.map((name) => [name, limits[name]]));
}
