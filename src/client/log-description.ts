// Converts a log's description from the wire to the form that the client and the JSON API both return.
import type { LogInfo } from '../wire/messages.ts';
import { Durability, Role } from '../wire/ops.ts';
import { compressionNames } from './batches.ts';
import type { DurabilityName, LogDescription } from './types.ts';

export const DURABILITY_NAMES: Readonly<Record<Durability, DurabilityName>> = {
  [Durability.FSYNC]: 'fsync',
  [Durability.INTERVAL]: 'interval',
  [Durability.MEMORY]: 'memory',
};

export function logDescriptionOf(info: LogInfo): LogDescription {
  const { logUid, replicas, durability, compressions } = info;
  return {
    log: info.log,
    logUid: logUid.toString('hex'),
    logStart: info.logStart,
    committedEnd: info.committedEnd,
    fence: info.fence,
    bytes: info.bytes,
    created: info.created,
    term: info.term,
    leader: info.leader,
    replicas: replicas.map(({ node, role }) => ({ node, role: role === Role.VOTER ? 'voter' : 'learner' })),
    durability: DURABILITY_NAMES[durability],
    replication: info.replication,
    intervalMs: info.intervalMs,
    retainBytes: info.retainBytes,
    retainMs: info.retainMs,
    segmentBytes: info.segmentBytes,
    compressions: compressionNames(compressions),
  };
}
