// APPEND_ORIGIN (wire/origin.ts): judges the request against the leader's view, and answers once the records
// and the cursor are committed.
//
// Invariant: the cursor is compared before anything else that depends on the log's state, so a sender that
// retries always learns whether its first try was stored.
import { admitsRecords } from '../replica/budget.ts';
import { RoomFor } from '../replica/context.ts';
import { ORIGINS, ownCopy, sourceOf } from '../replica/modules/origins.ts';
import type { LogReplica } from '../replica/replica.ts';
import { writeErrorOptions } from '../replica/writes.ts';
import { checkClientBatch } from '../wire/batch.ts';
import type { Reader } from '../wire/bytes.ts';
import { letterSizeMax, SHARING_CHECK } from '../wire/dead-letter.ts';
import { ErrorCode, FieldError, ProtocolError } from '../wire/errors.ts';
import { NONE } from '../wire/limits.ts';
import { Durability, Op } from '../wire/ops.ts';
import { appendOriginRequest, appendOriginResponse, isServerOrigin } from '../wire/origin.ts';
import type { AppendOriginRequest, AppendOriginResponse } from '../wire/origin.ts';
import type { Identity } from '../wire/session/ports.ts';
import type { Client } from './client.ts';
import { noteSender } from './senders.ts';
import type { Handlers, NodeService } from './service.ts';
import { lacksVersion, repeatWithVersion } from './version.ts';

export const ORIGIN_HANDLERS: Handlers = { [Op.APPEND_ORIGIN]: handleAppend };

/** Room on disk for the entry that moves a cursor. */
const MOVE_SIZE = 1024;
const NO_CHECK = Buffer.alloc(0);
const NEED = { version: ORIGINS.activeVersion, what: 'an append with an origin', mayRaise: false };

function handleAppend(service: NodeService, client: Client, id: number, payload: Reader): void {
  const op = Op.APPEND_ORIGIN;
  const start = payload.position;
  const given = appendOriginRequest.read(payload);
  checkRequest(given, client.session.identity);
  // Before it is passed on, because the leader may run a build that cannot say what is missing.
  if (lacksVersion(service, NEED.version)) {
    if (!service.allow(client, op, id, given.log, 'produce')) return;
    repeatWithVersion(service, client, op, id, NEED, payload.buffer.subarray(start, payload.end));
    return;
  }
  // The payload is valid only during this call, and the log may have to be opened first.
  const request = { ...given, check: ownCopy(given.check), batch: Buffer.from(given.batch) };
  service.withLog(client, op, id, request.log, request.logUid, 'produce', (replica, { deadlineMs }) => {
    const note = (): void => noteSender(service, replica, request.origin, client.session.identity);
    append(replica, request, deadlineMs, note).then(
      (answer) => client.session.reply(id, op, (w) => appendOriginResponse.write(w, answer)),
      (error: unknown) => {
        if (!(error instanceof ProtocolError)) throw error;
        client.refuse(id, op, error);
      },
    );
  });
}

function checkRequest({ origin, expected, next, batch }: AppendOriginRequest, identity: Identity): void {
  const hasRecords = batch.length > 0;
  if (isServerOrigin(origin)) {
    if (identity.isServer === true) return;
    throw invalid('origin', "origins that begin with $ are the server's own: choose another name");
  }
  if (next === NONE) {
    if (hasRecords) throw invalid('next', 'an append with records must say where the cursor goes');
  } else if (next < expected || (hasRecords && next === expected)) {
    throw invalid('next', `next must be above the expected cursor ${expected}: a cursor only moves forward`);
  }
}

function invalid(field: string, message: string): FieldError {
  return new FieldError(field, ErrorCode.INVALID_ARGUMENT, { message });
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
  if (!hasRoom(replica, request)) throw refused(replica, ErrorCode.STORAGE_FULL);
  onAccepted();
  if (batch.length === 0) modules.stage(ORIGINS, { origin, next, check });
  else modules.appendWith(ORIGINS, { origin, next, check }, batch);
  const { nextOffset } = overlay;
  replica.context.counters.recordsProduced += nextOffset - baseOffset;
  await modules.committed(deadlineMs);
  return { cursor: next, check, baseOffset, nextOffset, logUid };
}

/** Throws the refusals that do not depend on the log's entries. */
function checkLog(replica: LogReplica, { origin, batch }: AppendOriginRequest): void {
  if (batch.length > 0) checkBatch(replica, batch, isServerOrigin(origin));
  if (replica.descriptor.settings.durability !== Durability.FSYNC) {
    const remedy = 'use a log with the durability fsync';
    throw invalid(
      'log',
      `${replica.name} acknowledges before it syncs, so it could forget a cursor: ${remedy}`,
    );
  }
  const { writes } = replica.condition;
  if (writes !== 0) throw refused(replica, writes);
}

/** A dead letter is a record that fitted a batch, and some headers. */
function checkBatch(replica: LogReplica, batch: Buffer, isLetter: boolean): void {
  const { context, descriptor } = replica;
  const maxBatch = isLetter ? letterSizeMax(context.maxBatchBytes) : context.maxBatchBytes;
  const fault = checkClientBatch(batch, 0, batch.length, { ...descriptor.settings, maxBatch });
  if (fault === 0) return;
  throw refused(
    replica,
    fault,
    isLetter && batch.length > maxBatch ? maxBatch : replica.faultDetail(fault, batch, 0),
  );
}

function refusalByState(replica: LogReplica, request: AppendOriginRequest): ProtocolError | null {
  const { origin, expected, next, check, batch, fence = 0 } = request;
  const origins = replica.modules.view(ORIGINS);
  const [source] = origins.sources;
  const isOfOther = isServerOrigin(origin) && source !== undefined && !origins.sources.has(sourceOf(origin));
  if (isOfOther && !check.equals(SHARING_CHECK)) {
    const message = `${replica.name} holds the dead letters of ${source}: name another dead-letter log`;
    return invalid('log', message);
  }
  if (next === NONE) return null;
  const stored = origins.get(origin);
  if ((stored?.next ?? NONE) !== expected) {
    const message = `the cursor of this origin is ${stored?.next ?? 'not set'}: go on from there`;
    const detail = { nextOffset: stored?.next, check: stored?.check };
    return new ProtocolError(ErrorCode.CURSOR_MISMATCH, { message, ...detail });
  }
  const { overlay } = replica;
  if (batch.length === 0) return null;
  if (overlay.stream.closed) return refused(replica, ErrorCode.LOG_STOPPED);
  return fence === overlay.fence ? null : refused(replica, ErrorCode.FENCED, overlay.fence);
}

/** Dead letters pass the budget and the disk's reserve. Else a full disk would never drain. */
function hasRoom(replica: LogReplica, { origin, batch }: AppendOriginRequest): boolean {
  const size = batch.length + MOVE_SIZE;
  if (isServerOrigin(origin)) return replica.context.space.admits(RoomFor.MAINTENANCE, size);
  if (batch.length === 0) return replica.context.space.admits(RoomFor.SMALL_STATE, size);
  return admitsRecords(replica, size);
}

function refused(replica: LogReplica, code: ErrorCode, detail = 0): ProtocolError {
  return new ProtocolError(code, writeErrorOptions(replica, code, detail, null));
}
