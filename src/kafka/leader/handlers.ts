// Registers the handlers of the Kafka ops, which run on a log's leader, except for KAFKA_READ.
import { requireWritable } from '../../replica/admission.ts';
import { LOG_METADATA_SIZE_MAX } from '../../replica/commit-details.ts';
import { COMPACTION_LAG, lagOf, NOT_PREPARED } from '../../replica/modules/kafka/compaction-lag.ts';
import { KAFKA_TOPIC_MARK } from '../../replica/modules/kafka/kafka-topic.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { putSoftPosition } from '../../replica/soft-positions/changes.ts';
import { ColdError } from '../../segment/lookup.ts';
import { handler, type RequestFor } from '../../serve/request.ts';
import type { NodeService } from '../../serve/service.ts';
import { lacksVersion } from '../../serve/version.ts';
import { assert } from '../../wire/assert.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import type { ResponseOf } from '../../wire/operation.ts';
import { KAFKA_TOPIC, type LagLimits } from '../../wire/operations/compaction.ts';
import { KAFKA_GROUPS } from '../../wire/operations/consumers.ts';
import { NEEDS_SOFT_POSITIONS, SoftReader } from '../../wire/operations/soft-positions.ts';
import { CoordinatorService } from '../coordinator/service.ts';
import { randomId } from '../random-id.ts';
import { appendBatches } from './append.ts';
import { checkExpiredTombstones, newDetails, noteResumption } from './details.ts';
import { KAFKA_COMMIT, KAFKA_READ } from '../../wire/operations/kafka-offsets.ts';
import { type AppendRequest, KAFKA_APPEND, KAFKA_LEASE, LeaseAction } from './operations.ts';
import { readInOrder } from './ordered-read.ts';
import { StampTable } from './stamps.ts';

const STAMP_TABLES = new WeakMap<LogReplica, { readonly term: number; readonly stamps: StampTable }>();
const COORDINATORS = new WeakMap<NodeService, CoordinatorService>();

/** Can be repeated. */
export function addKafkaHandlers(service: NodeService): CoordinatorService {
  if (COORDINATORS.has(service)) return COORDINATORS.get(service)!;
  COORDINATORS.set(service, new CoordinatorService(service));
  service.addHandlers({
    ...handler(KAFKA_APPEND, ({ fields }, replica, deadlineMs) => appendBatches(replica, fields, deadlineMs)),
    ...handler(KAFKA_LEASE, readOffset),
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

/** Returns the table of the current term. @throws ProtocolError unless the replica accepts writes */
function stampsOf(service: NodeService, replica: LogReplica): StampTable {
  requireWritable(replica);
  // A node with many logs closes the unused ones, and a closed log forgets its stamps.
  replica.activity++;
  const { term } = replica.group;
  if (STAMP_TABLES.get(replica)?.term !== term)
    STAMP_TABLES.set(replica, { term, stamps: new StampTable(randomId(service)) });
  return STAMP_TABLES.get(replica)!.stamps;
}

async function readOffset(
  { service, fields }: RequestFor<typeof KAFKA_LEASE>,
  replica: LogReplica,
  deadlineMs: number,
): Promise<ResponseOf<typeof KAFKA_LEASE>> {
  const nowMs = service.clockMs;
  const stamps = stampsOf(service, replica);
  const position = replica.overlay.positions.get(fields.group);
  const response = { isGranted: 0, isHeld: 0, logUid: replica.uid, position };
  // The member of a peer that is denied its lease rejoins, and finds the coordinator once that peer knows the version.
  if (fields.action !== LeaseAction.READ) return response;
  if (fields.stamp !== undefined) {
    stamps.advance(fields.group, fields.stamp, nowMs);
    // A read has a stamp only if a member subscribes to the topic.
    noteResumption(service, replica, fields.group);
    // The coordinator's own request may not have reached this log, and the member is about to read it.
    if (!lacksVersion(service, NEEDS_SOFT_POSITIONS.version))
      putSoftPosition(replica, fields.group, SoftReader.KAFKA_GROUP);
  }
  const metadata = replica.overlay.positions.detailsOf(fields.group)?.metadata || undefined;
  // The log's next reader must find the last commit of the previous one.
  replica.writes.flushPositions();
  await replica.modules.confirmed(deadlineMs);
  return { ...response, tableId: stamps.id, metadata };
}

/** The stamp is checked in the turn that stages the position, so no other commit comes in between. */
async function commit(
  { service, client, id, fields }: RequestFor<typeof KAFKA_COMMIT>,
  replica: LogReplica,
  deadlineMs: number,
): Promise<undefined> {
  const position = replica.overlay.positions.get(fields.group);
  const nowMs = service.clockMs;
  const stamps = stampsOf(service, replica);
  const { group, offset, metadata, token, stamp, stampedAt } = fields;
  // Only a commit under a lease names a member, and this leader has granted none.
  if (
    fields.memberId !== '' ||
    (stamp !== undefined && !stamps.accept(group, token, stamp, nowMs, stampedAt))
  )
    throw new ProtocolError(ErrorCode.FENCED, { message: 'another member of the group reads this log' });
  // With a position beyond the end, later records would count as read, and drop-read would delete them.
  if (replica.overlay.stream.rules.dropRead && offset > servableEnd(replica)) {
    // Clients do not retry this error, so a leader that may have been replaced must not return it.
    await replica.modules.confirmed(deadlineMs);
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
  const details = added && { ...added, ...checkExpiredTombstones(replica, group, offset) };
  replica.writes.putPosition(client.session, id, group, offset, NONE, deadlineMs, details);
}

/** Returns the offset after the last record that a client can have read from any replica. */
function servableEnd({ group, state, log, overlay }: LogReplica): number {
  if (group.servableIndex <= state.appliedIndex) return state.nextOffset;
  try {
    return log.offsetAtIndex(group.servableIndex + 1);
  } catch (error) {
    if (!(error instanceof ColdError)) throw error;
    // The entry is in a closed segment. An upper bound never refuses a correct commit.
    return overlay.nextOffset;
  }
}

async function listGroups(
  { fields }: RequestFor<typeof KAFKA_GROUPS>,
  replica: LogReplica,
  deadlineMs: number,
): Promise<ResponseOf<typeof KAFKA_GROUPS>> {
  requireWritable(replica);
  await replica.modules.confirmed(deadlineMs);
  const listed = replica.state.positions.list().filter(({ details }) => details || !fields.onlyCommitted);
  return { positions: listed.map(({ name, offset }) => ({ group: name, offset })), holders: [] };
}

async function markTopic(
  { fields }: RequestFor<typeof KAFKA_TOPIC>,
  replica: LogReplica,
  deadlineMs: number,
): Promise<ResponseOf<typeof KAFKA_TOPIC>> {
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
