// The senders of a log (wire/senders.ts): noted with their appends, listed, and forgotten.
import { RoomFor } from '../replica/context.ts';
import { ORIGINS } from '../replica/modules/origins.ts';
import { SENDERS, type SenderRow } from '../replica/modules/senders.ts';
import type { LogReplica } from '../replica/replica.ts';
import { writeErrorOptions } from '../replica/writes.ts';
import type { Reader } from '../wire/bytes.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import { NONE } from '../wire/limits.ts';
import { Op } from '../wire/ops.ts';
import { isLetterOrigin, isServerOrigin } from '../wire/origin.ts';
import type { SendersResponse } from '../wire/senders.ts';
import { SenderAction, sendersRequest, sendersResponse } from '../wire/senders.ts';
import type { Identity } from '../wire/session/ports.ts';
import type { Client } from './client.ts';
import type { Handlers, NodeService } from './service.ts';
import { lacksVersion, repeatWithVersion } from './version.ts';

export const SENDER_HANDLERS: Handlers = { [Op.SENDERS]: handleSenders };

/** A busy sender costs one entry in this time. */
const NOTE_EVERY_MS = 10_000;
const IDENTITY_LENGTH_MAX = 128;
/** Of the texts in one answer. */
const PAGE_SIZE = 24 * 1024;
/** The fixed fields of a row. */
const ROW_SIZE = 28;
/** Room on disk for the entry that removes a row. */
const FORGET_SIZE = 1024;
const NEED = { version: SENDERS.activeVersion, what: 'the list of senders', mayRaise: false };

/** Call it just before the origin's cursor is moved, so that both share a sync. */
export function noteSender(
  service: NodeService,
  replica: LogReplica,
  origin: string,
  sender: Identity,
): void {
  // The origin of a forward's dead letters is silent while all is well.
  if (isServerOrigin(origin) || isLetterOrigin(origin) || lacksVersion(service, NEED.version)) return;
  const identity = sender.name.slice(0, IDENTITY_LENGTH_MAX).toWellFormed();
  const lastSeen = Math.floor(replica.context.clock.nowMs());
  const known = replica.modules.view(SENDERS).get(origin);
  if (known?.identity === identity && Math.abs(lastSeen - known.lastSeen) < NOTE_EVERY_MS) return;
  replica.modules.stage(SENDERS, { origin, identity, lastSeen });
}

function handleSenders(service: NodeService, client: Client, id: number, payload: Reader): void {
  const op = Op.SENDERS;
  const start = payload.position;
  const { log, logUid, action, origin } = sendersRequest.read(payload);
  // A sender needs only `produce`, and must not learn of the others by that.
  const [permission, serve] =
    action === SenderAction.LIST ? (['consume', list] as const) : (['manage', forget] as const);
  // Before it is passed on, because the leader may run a build that does not know the op.
  if (lacksVersion(service, NEED.version)) {
    if (!service.allow(client, op, id, log, permission)) return;
    repeatWithVersion(service, client, op, id, NEED, payload.buffer.subarray(start, payload.end));
    return;
  }
  service.withLog(client, op, id, log, logUid, permission, (replica, { deadlineMs }) => {
    const { writes } = replica.condition;
    if (writes !== 0) return client.refuse(id, op, refused(replica, writes));
    serve(replica, origin, deadlineMs).then(
      (answer) => client.session.reply(id, op, (w) => sendersResponse.write(w, answer)),
      (error: unknown) => {
        if (!(error instanceof ProtocolError)) throw error;
        client.refuse(id, op, error);
      },
    );
  });
}

async function list(replica: LogReplica, after: string, deadlineMs: number): Promise<SendersResponse> {
  const rows = [...replica.modules.view(SENDERS).rows()].filter(({ origin }) => origin > after);
  const senders: SendersResponse['senders'] = [];
  let size = 0;
  for (const row of rows.sort((a, b) => (a.origin < b.origin ? -1 : 1))) {
    size += ROW_SIZE + row.origin.length + Buffer.byteLength(row.identity);
    if (size > PAGE_SIZE) break;
    senders.push(described(replica, row));
  }
  await replica.modules.confirmed(deadlineMs);
  return { senders, hasMore: Number(senders.length < rows.length) };
}

/** The cursor stays, so a sender that comes back doubles nothing. */
async function forget(replica: LogReplica, origin: string, deadlineMs: number): Promise<SendersResponse> {
  const { modules, context } = replica;
  const row = modules.view(SENDERS).get(origin);
  if (row === undefined) {
    await modules.confirmed(deadlineMs);
    return { senders: [], hasMore: 0 };
  }
  if (!context.space.admits(RoomFor.SMALL_STATE, FORGET_SIZE)) throw refused(replica, ErrorCode.STORAGE_FULL);
  const senders = [described(replica, row)];
  modules.stage(SENDERS, { origin, identity: '', lastSeen: NONE });
  await modules.committed(deadlineMs);
  return { senders, hasMore: 0 };
}

function described({ modules, context }: LogReplica, row: SenderRow): SendersResponse['senders'][number] {
  const silentMs = Math.max(0, Math.floor(context.clock.nowMs()) - row.lastSeen);
  return { ...row, silentMs, cursor: modules.view(ORIGINS).get(row.origin)?.next ?? NONE };
}

function refused(replica: LogReplica, code: ErrorCode): ProtocolError {
  return new ProtocolError(code, writeErrorOptions(replica, code, 0, null));
}
