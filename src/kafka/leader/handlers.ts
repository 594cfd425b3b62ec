// Registers the handlers of the Kafka ops, which run on a log's leader, except for KAFKA_READ.
import { requireWritable } from '../../replica/admission.ts';
import { LOG_METADATA_SIZE_MAX } from '../../replica/commit-details.ts';
import { COMPACTION_LAG, lagOf, NOT_PREPARED } from '../../replica/modules/kafka/compaction-lag.ts';
import { KAFKA_TOPIC_MARK } from '../../replica/modules/kafka/kafka-topic.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { putSoftPosition } from '../../replica/soft-positions/changes.ts';
import { handler, type RequestFor } from '../../serve/request.ts';
import type { NodeService } from '../../serve/service.ts';
import { lacksVersion } from '../../serve/version.ts';
import { assert } from '../../wire/assert.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import type { ResponseOf } from '../../wire/operation.ts';
import { KAFKA_TOPIC, type LagLimits, NEEDS_COMPACTION_LAG } from '../../wire/operations/compaction.ts';
import { KAFKA_GROUPS } from '../../wire/operations/consumers.ts';
import { NEEDS_SOFT_POSITIONS, SoftReader } from '../../wire/operations/soft-positions.ts';
import { CoordinatorService } from '../coordinator/service.ts';
import { randomId } from '../random-id.ts';
import { appendBatches } from './append.ts';
import { checkExpiredTombstones, newDetails, noteResumption } from './details.ts';
import { LeaseTable } from '../leases/leases.ts';
import { COORDINATOR_VERSION, KAFKA_COMMIT, KAFKA_READ } from '../../wire/operations/kafka-offsets.ts';
import { type AppendRequest, KAFKA_APPEND, KAFKA_LEASE, LeaseAction } from './operations.ts';
import { readInOrder } from './ordered-read.ts';
import { StampTable } from './stamps.ts';

interface TermTables {
  readonly leases: LeaseTable;
  readonly stamps: StampTable;
}

const TABLES = new WeakMap<LogReplica, TermTables>();
const COORDINATORS = new WeakMap<NodeService, CoordinatorService>();

/** Can be repeated. */
export function addKafkaHandlers(service: NodeService): CoordinatorService {
  if (COORDINATORS.has(service)) return COORDINATORS.get(service)!;
  COORDINATORS.set(service, new CoordinatorService(service));
  service.addHandlers({
    ...handler(KAFKA_APPEND, ({ fields }, replica, deadlineMs) => appendBatches(replica, fields, deadlineMs)),
    ...handler(KAFKA_LEASE, changeLease),
    ...handler(KAFKA_COMMIT, commit),
    ...handler(KAFKA_GROUPS, listGroups),
    ...handler(KAFKA_READ, readInOrder),
    ...handler(KAFKA_TOPIC, markTopic),
  });
  service.directHandlers.set(KAFKA_APPEND.op, {
    permission: 'produce',
    accepts: () => true,
    run(replica, fields, deadlineMs) {
      const request = fields as AppendRequest;
      for (const { parts } of request.batches) assert(parts.length > 0, 'a batch is submitted only once');
      const response = appendBatches(replica, request, deadlineMs);
      // The log has copied or refused the parts. Keeping them until the commit would cause full garbage collections.
      for (const batch of request.batches) batch.parts = [];
      return response;
    },
  });
  return COORDINATORS.get(service)!;
}

/** Returns the tables of the current term. @throws ProtocolError unless the replica accepts writes */
function tablesOf(service: NodeService, replica: LogReplica): TermTables {
  requireWritable(replica);
  // A node with many logs closes the unused ones, and a closed log forgets its leases.
  replica.activity++;
  const { term } = replica.group;
  if (TABLES.get(replica)?.leases.term !== term)
    TABLES.set(replica, {
      leases: new LeaseTable(term, service.clockMs),
      stamps: new StampTable(randomId(service)),
    });
  const tables = TABLES.get(replica)!;
  tables.leases.isClosed = !lacksVersion(service, COORDINATOR_VERSION.version);
  return tables;
}

async function changeLease(
  { service, fields }: RequestFor<typeof KAFKA_LEASE>,
  replica: LogReplica,
  deadlineMs: number,
): Promise<ResponseOf<typeof KAFKA_LEASE>> {
  const nowMs = service.clockMs;
  const { leases, stamps } = tablesOf(service, replica);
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
  const isRead = fields.action === LeaseAction.READ;
  if (!isRead && !leases.acquire(fields, fields.action === LeaseAction.ACQUIRE_AFTER_HOLDER, nowMs))
    return response(false);
  if (fields.stamp !== undefined) {
    stamps.advance(fields.group, fields.stamp, nowMs);
    // A read has a stamp only if a member subscribes to the topic.
    noteResumption(service, replica, fields.group);
    // The coordinator's own request may not have reached this log, and the member is about to read it.
    if (!lacksVersion(service, NEEDS_SOFT_POSITIONS.version))
      putSoftPosition(replica, fields.group, SoftReader.KAFKA_GROUP);
  }
  const metadata = replica.overlay.positions.detailsOf(fields.group)?.metadata || undefined;
  const result = isRead ? { ...response(false), tableId: stamps.id, metadata } : response(true);
  // The log's next reader must find the last commit of the previous one.
  replica.writes.flushPositions();
  await replica.modules.confirmed(deadlineMs);
  return result;
}

/** The lease and the stamp are checked in the turn that stages the position, so no other commit comes in between. */
async function commit(
  { service, client, id, fields }: RequestFor<typeof KAFKA_COMMIT>,
  replica: LogReplica,
  deadlineMs: number,
): Promise<undefined> {
  const position = replica.overlay.positions.get(fields.group);
  const nowMs = service.clockMs;
  const { leases, stamps } = tablesOf(service, replica);
  const { group, offset, metadata, token, stamp, stampedAt } = fields;
  if (
    !leases.mayCommit(fields, position, nowMs) ||
    (stamp !== undefined && !stamps.accept(group, token, stamp, nowMs, stampedAt))
  )
    throw new ProtocolError(ErrorCode.FENCED, { message: 'another member of the group reads this log' });
  // With a position beyond the end, later records would count as read, and drop-read would delete them.
  // A follower may have served records that this replica has not applied yet.
  if (replica.overlay.stream.rules.dropRead && fields.offset > replica.overlay.nextOffset) {
    const message = `${replica.name} deletes the records that were read, so a commit must not be beyond its end`;
    throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, { message });
  }
  const { limit } = replica.state.positions;
  const isFull = position === NONE && offset !== NONE && replica.overlay.positions.size >= limit;
  const added =
    metadata === undefined || offset === NONE ? undefined : newDetails(service, replica, group, metadata);
  if (isFull || added === null) {
    // The refusal depends on positions that may not be committed yet.
    replica.writes.flushPositions();
    await replica.modules.confirmed(deadlineMs);
    const most = isFull
      ? `offsets of at most ${limit} groups`
      : `at most ${LOG_METADATA_SIZE_MAX} bytes of commit metadata`;
    const message = `a partition must have ${most}: delete unused groups, or shorten --kafka-offsets-retention`;
    throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, { message });
  }
  const details = added && { ...added, ...checkExpiredTombstones(service, replica, group, offset) };
  replica.writes.putPosition(client.session, id, group, offset, NONE, deadlineMs, details);
}

async function listGroups(
  { service, fields }: RequestFor<typeof KAFKA_GROUPS>,
  replica: LogReplica,
  deadlineMs: number,
): Promise<ResponseOf<typeof KAFKA_GROUPS>> {
  const holders = tablesOf(service, replica).leases.holders(service.clockMs);
  await replica.modules.confirmed(deadlineMs);
  const listed = replica.state.positions.list().filter(({ details }) => details || !fields.onlyCommitted);
  return { positions: listed.map(({ name, offset }) => ({ group: name, offset })), holders };
}

async function markTopic(
  { service, fields }: RequestFor<typeof KAFKA_TOPIC>,
  replica: LogReplica,
  deadlineMs: number,
): Promise<ResponseOf<typeof KAFKA_TOPIC>> {
  if (fields.lags !== undefined) await service.parts.directory.activeVersion.require(NEEDS_COMPACTION_LAG);
  requireWritable(replica);
  if (fields.setsMark === 1 && !replica.overlay.isMirror) {
    if (!replica.overlay.modules.has(KAFKA_TOPIC_MARK)) replica.modules.stage(KAFKA_TOPIC_MARK, true);
    if (fields.lags !== undefined) setLags(replica, fields.lags);
  }
  await replica.modules.confirmed(deadlineMs);
  const { modules } = replica.state;
  const { minLagMs, maxLagMs } = lagOf(modules);
  return {
    isMarked: Number(modules.has(KAFKA_TOPIC_MARK)),
    lags: minLagMs === 0 ? undefined : { minLagMs, maxLagMs },
  };
}

/** An unchanged config must not restart a pass's wait, because some tools repeat their configs periodically. */
function setLags({ overlay, modules }: LogReplica, { minLagMs, maxLagMs }: LagLimits): void {
  const former = lagOf(overlay.modules);
  if (minLagMs !== former.minLagMs || maxLagMs !== former.maxLagMs)
    modules.stage(COMPACTION_LAG, { minLagMs, maxLagMs, ...NOT_PREPARED });
}
