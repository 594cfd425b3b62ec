// Keeps a mirror from deleting records that its source keeps.
//
// Invariant: a mirror never lowers a limit here, so a mistake at the source does not empty the standby.
import type { Limits } from '../../replica/modules/mirror-history.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { existingPartitions } from '../../serve/topics/logs.ts';
import { refOf } from '../../serve/topics/settings.ts';
import type { Copy } from './copy.ts';
import { LIMIT_NAMES, type LimitName, lowerLimits, ownLimits } from './limits.ts';
import type { Mirror } from './task.ts';

/** Raises the limits that the log has inherited to those of its source. Any other limit is the operator's choice. */
export async function raiseLimits(mirror: Mirror, copy: Copy, source: Limits): Promise<void> {
  // A partition gets its limits from its head.
  if (copy.replica.name !== mirror.log) return;
  copy.requireWritable();
  const own = ownLimits(copy.replica);
  const inherited = copy.history.inherited ?? source;
  const raised = lowerLimits(own, source).filter((name) => own[name] === inherited[name]);
  if (raised.length > 0) await alter(mirror, copy.replica, pick(source, raised));
  const shared = LIMIT_NAMES.filter((name) => own[name] === source[name] || raised.includes(name));
  copy.remember({ inherited: { ...inherited, ...pick(source, shared) } });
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

function pick(limits: Limits, names: readonly LimitName[]): Partial<Limits> {
  return Object.fromEntries(names.map((name) => [name, limits[name]]));
}
