// Registers the handlers of the Kafka ops, which run on a log's leader.
import { requireWritable } from '../../replica/admission.ts';
import { KAFKA_TOPIC_MARK } from '../../replica/modules/kafka-topic.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { handler, type RequestFor } from '../../serve/request.ts';
import type { NodeService } from '../../serve/service.ts';
import { lacksVersion } from '../../serve/version.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import type { ResponseOf } from '../../wire/operation.ts';
import { appendBatches } from './append.ts';
import { LeaseTable } from './leases.ts';
import {
  type AppendRequest,
  KAFKA_APPEND,
  KAFKA_COMMIT,
  KAFKA_GROUPS,
  KAFKA_LEASE,
  KAFKA_TOPIC,
  KAFKA_VERSION,
  LeaseAction,
} from './operations.ts';

const LEASE_TABLES = new WeakMap<LogReplica, LeaseTable>();

export function addKafkaHandlers(service: NodeService): void {
  service.addHandlers({
    ...handler(KAFKA_APPEND, ({ fields }, replica, deadlineMs) => appendBatches(replica, fields, deadlineMs)),
    ...handler(KAFKA_LEASE, changeLease),
    ...handler(KAFKA_COMMIT, commit),
    ...handler(KAFKA_GROUPS, listGroups),
    ...handler(KAFKA_TOPIC, markTopic),
  });
  service.directHandlers.set(KAFKA_APPEND.op, {
    permission: 'produce',
    accepts: () => !lacksVersion(service, KAFKA_VERSION.version),
    run: (replica, fields, deadlineMs) => appendBatches(replica, fields as AppendRequest, deadlineMs),
  });
}

/** Returns the leases of the current term. @throws ProtocolError unless the replica accepts writes */
function leasesOf(replica: LogReplica, nowMs: number): LeaseTable {
  requireWritable(replica);
  // A node with many logs closes the unused ones, and a closed log forgets its leases.
  replica.activity++;
  const { term } = replica.group;
  if (LEASE_TABLES.get(replica)?.term !== term) LEASE_TABLES.set(replica, new LeaseTable(term, nowMs));
  return LEASE_TABLES.get(replica)!;
}

async function changeLease(
  { service: { clockMs: nowMs }, fields }: RequestFor<typeof KAFKA_LEASE>,
  replica: LogReplica,
  deadlineMs: number,
): Promise<ResponseOf<typeof KAFKA_LEASE>> {
  const leases = leasesOf(replica, nowMs);
  const position = replica.overlay.positions.get(fields.group);
  const response = (isGranted: boolean): ResponseOf<typeof KAFKA_LEASE> => {
    const isHeld = Number(leases.isHeld(fields.group, nowMs));
    return { isGranted: Number(isGranted), isHeld, logUid: replica.uid, position };
  };
  if (fields.action === LeaseAction.RENEW) return response(leases.renew(fields, position, nowMs));
  if (fields.action === LeaseAction.RELEASE) {
    leases.release(fields, nowMs, fields.leaseMs);
    return response(false);
  }
  if (!leases.acquire(fields, fields.action === LeaseAction.ACQUIRE_AFTER_HOLDER, nowMs))
    return response(false);
  // The new holder reads the position next, and must find the last commit of the previous holder.
  replica.writes.flushPositions();
  await replica.modules.confirmed(deadlineMs);
  return response(true);
}

/** The lease is checked in the turn that stages the position, so no other member can acquire it in between. */
async function commit(
  { service: { clockMs: nowMs }, client, id, fields }: RequestFor<typeof KAFKA_COMMIT>,
  replica: LogReplica,
  deadlineMs: number,
): Promise<undefined> {
  const position = replica.overlay.positions.get(fields.group);
  if (!leasesOf(replica, nowMs).mayCommit(fields, position, nowMs))
    throw new ProtocolError(ErrorCode.FENCED, {
      message: 'the client does not hold the lease on this position',
    });
  // With a position beyond the end, later records would count as read, and drop-read would delete them.
  if (replica.overlay.stream.rules.dropRead && fields.offset > replica.committedEnd) {
    const message = `${replica.name} deletes the records that were read, so a commit must not be beyond its end`;
    throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, { message });
  }
  replica.writes.putPosition(client.session, id, fields.group, fields.offset, NONE, deadlineMs);
}

async function listGroups(
  { service: { clockMs: nowMs } }: RequestFor<typeof KAFKA_GROUPS>,
  replica: LogReplica,
  deadlineMs: number,
): Promise<ResponseOf<typeof KAFKA_GROUPS>> {
  const holders = leasesOf(replica, nowMs).holders(nowMs);
  await replica.modules.confirmed(deadlineMs);
  return {
    positions: replica.state.positions.list().map(({ name, offset }) => ({ group: name, offset })),
    holders,
  };
}

async function markTopic(
  { fields }: RequestFor<typeof KAFKA_TOPIC>,
  replica: LogReplica,
  deadlineMs: number,
): Promise<ResponseOf<typeof KAFKA_TOPIC>> {
  requireWritable(replica);
  if (fields.setsMark === 1 && !replica.overlay.modules.has(KAFKA_TOPIC_MARK))
    replica.modules.stage(KAFKA_TOPIC_MARK, true);
  await replica.modules.confirmed(deadlineMs);
  return { isMarked: Number(replica.state.modules.has(KAFKA_TOPIC_MARK)) };
}
