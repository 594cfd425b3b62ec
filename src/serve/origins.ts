// Handles APPEND_ORIGIN (wire/forwards/origin.ts). The request is checked against the leader's view, and the response
// is sent once the records and the cursor are committed.
//
// Invariant: the cursor is compared before any other check that depends on the log's state, so a sender that
// retries always learns whether its first attempt was stored.
import { unpooled } from '../wire/bytes.ts';
import { requireFsync, requireWritable, stateError, writeError } from '../replica/admission.ts';
import { requireNoGrowth } from '../replica/modules/kafka/growth.ts';
import { admitsBatch } from '../replica/tombstone-room.ts';
import { RoomFor } from '../replica/context.ts';
import { isCompacted, notWhileCompacted } from '../replica/modules/compaction/compaction.ts';
import { ORIGINS, sourceOf } from '../replica/modules/forwards/origins.ts';
import type { LogReplica } from '../replica/replica.ts';
import { checkClientBatch } from '../wire/batch.ts';
import { letterSizeMax, SHARING_CHECK } from '../wire/dead-letter.ts';
import { ErrorCode, invalidField, ProtocolError } from '../wire/errors.ts';
import { NONE } from '../wire/limits.ts';
import { APPEND_ORIGIN } from '../wire/operations/origins.ts';
import { isServerOrigin } from '../wire/forwards/origin.ts';
import type { AppendOriginRequest, AppendOriginResponse } from '../wire/forwards/origin.ts';
import type { Identity } from '../wire/session/ports.ts';
import { handler, type RequestFor } from './request.ts';
import { noteSender } from './senders.ts';
import type { Handlers } from './service.ts';
import { noteSources } from './permissions/sources.ts';
import { requireKeys } from '../replica/modules/compaction/keyless.ts';

export const ORIGIN_HANDLERS: Handlers = handler(APPEND_ORIGIN, handleAppend, {
  validate: ({ fields, client }) => checkRequest(fields, client.session.identity),
});

/** The disk space required for the entry that moves a cursor. */
const MOVE_SIZE = 1024;
const NO_CHECK = Buffer.alloc(0);

function handleAppend(
  { service, client, fields }: RequestFor<typeof APPEND_ORIGIN>,
  replica: LogReplica,
  deadlineMs: number,
): Promise<AppendOriginResponse> {
  const note = (): void => noteSender(replica, fields.origin, client.session.identity);
  if (replica.overlay.fence !== 0 && !fields.fence && fields.batch.length > 0)
    replica.fencedSender = { identity: client.session.identity.name, atMs: service.clockMs };
  // Copy `check`, because the cursor retains it and a view would keep the whole payload in memory.
  return append(replica, { ...fields, check: unpooled(fields.check) }, deadlineMs, note);
}

function checkRequest({ origin, expected, next, batch }: AppendOriginRequest, identity: Identity): void {
  const hasRecords = batch.length > 0;
  if (isServerOrigin(origin)) {
    if (identity.isServer === true) return;
    throw invalidField('origin', "origins that begin with $ are the server's own: choose another name");
  }
  if (next === NONE) {
    if (hasRecords) throw invalidField('next', 'an append with records must specify the next cursor');
  } else if (next < expected || (hasRecords && next === expected)) {
    throw invalidField(
      'next',
      `next must be above the expected cursor ${expected}: a cursor only moves forward`,
    );
  }
}

async function append(
  replica: LogReplica,
  request: AppendOriginRequest,
  deadlineMs: number,
  onAccepted: () => void,
): Promise<AppendOriginResponse> {
  const { modules, overlay, uid: logUid } = replica;
  const { origin, next, check, batch } = request;
  checkLog(replica, request);
  const baseOffset = overlay.nextOffset;
  const refusal = refusalByState(replica, request);
  if (refusal !== null || next === NONE) {
    const stored = modules.view(ORIGINS).get(origin) ?? { next: NONE, check: NO_CHECK };
    await modules.confirmed(deadlineMs);
    if (refusal !== null) throw refusal;
    return { cursor: stored.next, check: stored.check, baseOffset, nextOffset: baseOffset, logUid };
  }
  if (batch.length > 0) requireKeys(replica.state, batch);
  if (!hasRoom(replica, request)) throw writeError(replica, ErrorCode.STORAGE_FULL);
  requireNoGrowth(replica, request.log);
  onAccepted();
  if (batch.length > 0 && isServerOrigin(origin)) noteSources(replica, request);
  if (batch.length === 0) modules.stage(ORIGINS, { origin, next, check });
  else modules.appendWith(ORIGINS, { origin, next, check }, batch);
  const { nextOffset } = overlay;
  await modules.committed(deadlineMs);
  return { cursor: next, check, baseOffset, nextOffset, logUid };
}

/** Runs the checks that do not depend on the log's entries, and throws if one fails. */
function checkLog(replica: LogReplica, { origin, batch }: AppendOriginRequest): void {
  if (batch.length > 0) checkBatch(replica, batch, isServerOrigin(origin));
  requireFsync(replica, 'forget a cursor');
  requireWritable(replica);
}

/**
 * Validates the batch. Dead letters get a higher size limit, because each is a record that may have filled a
 * batch, plus extra headers.
 */
function checkBatch(replica: LogReplica, batch: Buffer, isLetter: boolean): void {
  const { context, descriptor } = replica;
  const maxBatch = isLetter ? letterSizeMax(context.maxBatchBytes) : context.maxBatchBytes;
  const fault = checkClientBatch(batch, 0, batch.length, { ...descriptor.settings, maxBatch });
  if (fault === 0) return;
  throw writeError(
    replica,
    fault,
    isLetter && batch.length > maxBatch ? maxBatch : replica.faultDetail(fault, batch, 0),
  );
}

function refusalByState(replica: LogReplica, request: AppendOriginRequest): ProtocolError | null {
  const { origin, expected, next, check, batch, fence = 0 } = request;
  if (isServerOrigin(origin) && isCompacted(replica))
    return notWhileCompacted(replica.name, 'hold dead letters or job results: name another log');
  const origins = replica.modules.view(ORIGINS);
  const [source] = origins.sources;
  const isOfOther = isServerOrigin(origin) && source !== undefined && !origins.sources.has(sourceOf(origin));
  if (isOfOther && !check.equals(SHARING_CHECK)) {
    const message = `${replica.name} holds the dead letters of ${source}: name another dead-letter log`;
    return invalidField('log', message);
  }
  if (next === NONE) return null;
  const stored = origins.get(origin);
  if ((stored?.next ?? NONE) !== expected) {
    const message = `the cursor of this origin is ${stored?.next ?? 'not set'}: continue from there`;
    const detail = { nextOffset: stored?.next, check: stored?.check };
    return new ProtocolError(ErrorCode.CURSOR_MISMATCH, { message, ...detail });
  }
  return batch.length === 0 ? null : stateError(replica, fence);
}

/**
 * Dead letters bypass the log's budget and may use the disk reserve. Otherwise a full disk would never drain.
 */
function hasRoom(replica: LogReplica, { origin, batch }: AppendOriginRequest): boolean {
  const size = batch.length + MOVE_SIZE;
  if (isServerOrigin(origin)) return replica.context.space.admits(RoomFor.MAINTENANCE, size);
  if (batch.length === 0) return replica.context.space.admits(RoomFor.SMALL_STATE, size);
  return admitsBatch(replica, batch, 0, size);
}
