// Records the senders of a log (wire/forwards/senders.ts) as they append, and handles the requests that list and
// forget them.
import { clientRows, silentMsOf } from '../node/sender-watch.ts';
import { RoomFor } from '../replica/context.ts';
import { ORIGINS } from '../replica/modules/forwards/origins.ts';
import { SENDERS, type SenderRow } from '../replica/modules/forwards/senders.ts';
import type { LogReplica } from '../replica/replica.ts';
import { requireWritable, writeError } from '../replica/admission.ts';
import { ErrorCode } from '../wire/errors.ts';
import { NONE } from '../wire/limits.ts';
import * as ops from '../wire/operations/origins.ts';
import { isLetterOrigin, isServerOrigin } from '../wire/forwards/origin.ts';
import type { SendersResponse } from '../wire/forwards/senders.ts';
import { SenderAction } from '../wire/forwards/senders.ts';
import type { Identity } from '../wire/session/ports.ts';
import { handler, type RequestFor } from './request.ts';
import type { Handlers } from './service.ts';

export const SENDER_HANDLERS: Handlers = handler(ops.SENDERS, handleSenders);

/** A busy sender's last-seen time is written to the log at most once per this interval. */
const NOTE_EVERY_MS = 10_000;
const IDENTITY_LENGTH_MAX = 128;
/** The maximum size in bytes of the rows in one response. */
const PAGE_SIZE = 24 * 1024;
/** The size in bytes of a row's fixed fields. */
const ROW_SIZE = 28;
/** The disk space required for the entry that removes a row. */
const FORGET_SIZE = 1024;

/**
 * Records the sender. Call it just before the origin's cursor is moved, so that both entries share one sync.
 */
export function noteSender(replica: LogReplica, origin: string, sender: Identity): void {
  // The origin of a forward's dead letters is not tracked, because it is silent in normal operation.
  if (isServerOrigin(origin) || isLetterOrigin(origin)) return;
  // A `local://` forward has its own status and alerts, and is silent whenever its source is.
  if (sender.isServer === true) return;
  const identity = sender.name.slice(0, IDENTITY_LENGTH_MAX).toWellFormed();
  const lastSeen = Math.floor(replica.context.clock.nowMs());
  const known = replica.modules.view(SENDERS).get(origin);
  if (known?.identity === identity && Math.abs(lastSeen - known.lastSeen) < NOTE_EVERY_MS) return;
  replica.modules.stage(SENDERS, { origin, identity, lastSeen });
}

async function handleSenders(
  { fields }: RequestFor<typeof ops.SENDERS>,
  replica: LogReplica,
  deadlineMs: number,
): Promise<SendersResponse> {
  requireWritable(replica);
  const serve = fields.action === SenderAction.LIST ? list : forget;
  return serve(replica, fields.origin, deadlineMs);
}

async function list(replica: LogReplica, after: string, deadlineMs: number): Promise<SendersResponse> {
  const rows = clientRows(replica.modules.view(SENDERS)).filter(({ origin }) => origin > after);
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

/** Removes the sender's row. Its cursor is kept, so a sender that returns creates no duplicates. */
async function forget(replica: LogReplica, origin: string, deadlineMs: number): Promise<SendersResponse> {
  const { modules, context } = replica;
  const row = modules.view(SENDERS).get(origin);
  if (row === undefined) {
    await modules.confirmed(deadlineMs);
    return { senders: [], hasMore: 0 };
  }
  if (!context.space.admits(RoomFor.SMALL_STATE, FORGET_SIZE))
    throw writeError(replica, ErrorCode.STORAGE_FULL);
  const senders = [described(replica, row)];
  modules.stage(SENDERS, { origin, identity: '', lastSeen: NONE });
  await modules.committed(deadlineMs);
  return { senders, hasMore: 0 };
}

function described(
  { modules, context, state }: LogReplica,
  row: SenderRow,
): SendersResponse['senders'][number] {
  // The node watches the committed rows.
  const committed = state.modules.of(SENDERS).get(row.origin);
  const silentMs = silentMsOf(committed?.lastSeen === row.lastSeen ? committed : row, context.clock);
  return { ...row, silentMs, cursor: modules.view(ORIGINS).get(row.origin)?.next ?? NONE };
}
