// What the coordinator needs to know about its node: the time, the topics and the permissions.
import type { LogReplica } from '../../replica/replica.ts';
import { mayConsumeSomeLog } from '../../serve/permissions/policy.ts';
import type { NodeService } from '../../serve/service.ts';
import type { Identity } from '../../wire/session/ports.ts';
import { findLogOfPartition, partitionCountOf } from '../topics/partitions.ts';
import { isUnreachable } from '../topics/reachability.ts';
import type { CoordinatorContext } from './coordinator.ts';
import { GROUP_SIZE_MAX } from './room.ts';

const MIB = 1024 * 1024;
/** The objects of a group take about this many times the size of its record. */
export const MEMORY_PER_RECORD_BYTE = 4;
const MEMBERS_PER_GROUP_MAX = 1_000;
/** All groups together may use a quarter of the node's buffers, within these bounds. */
const MEMORY_BYTES_MIN = 8 * MIB;
const MEMORY_BYTES_MAX = 128 * MIB;

/** Only an identity's name decides whether it may consume. */
const identityOf = (name: string): Identity => ({ name, mechanism: 'local', admin: false });

export function contextOf(service: NodeService, replica: LogReplica): CoordinatorContext {
  const { parts, clockMs } = service;
  const { directory, policy, context } = parts;
  const { bufferBytes, admissionBytes = bufferBytes } = context.memoryBudget.plan;
  const memoryBytes = Math.min(MEMORY_BYTES_MAX, Math.max(MEMORY_BYTES_MIN, admissionBytes / 4));
  return {
    nowMs: clockMs,
    version: directory.version + policy.version,
    stamp: replica.overlay.nextOffset,
    term: replica.group.term,
    membersPerGroupMax: MEMBERS_PER_GROUP_MAX,
    groupSizeMax: GROUP_SIZE_MAX,
    totalSizeMax: memoryBytes / MEMORY_PER_RECORD_BYTE,
    partitionCountOf: (topic) => partitionCountOf(directory, topic) ?? 0,
    logUidOf: ({ topic, index }) =>
      directory.find(findLogOfPartition(directory, topic, index) ?? '')?.log.uid ?? '',
    isOffline({ topic, index }) {
      const log = findLogOfPartition(directory, topic, index);
      return log === null || isUnreachable(directory, log);
    },
    mayConsume: (name, topic) => policy.allows(identityOf(name), 'consume', topic),
    mayConsumeSomeTopic: (name) => mayConsumeSomeLog(policy, identityOf(name)),
  };
}
