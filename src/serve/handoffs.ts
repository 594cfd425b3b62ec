// Records handoffs (replica/modules/handoffs.ts). After a source's leader has appended records to a target, it
// calls `describeHandoff`, and passes the result to `stageHandoff` before it releases those records.
//
// Only clusters record handoffs. On a single node, the order in which a backup copies logs is sufficient.
import { requireWritable, writeError } from '../replica/admission.ts';
import { RoomFor } from '../replica/context.ts';
import { HANDOFFS, type Handoff, handoffCodec } from '../replica/modules/handoffs.ts';
import type { LogReplica } from '../replica/replica.ts';
import { ErrorCode, hasCode } from '../wire/errors.ts';
import { answer, id16, layout, name, u64, u64OrNone } from '../wire/layout.ts';
import { NONE } from '../wire/limits.ts';
import { logUidTlv } from '../wire/messages.ts';
import { logOperation, type ResponseOf } from '../wire/operation.ts';
import { Op } from '../wire/ops.ts';
import type { LogRef, Logs } from '../wire/session/logs.ts';
import { handler, type RequestFor } from './request.ts';
import type { Handlers, NodeService } from './service.ts';

/** The disk space required for the entry that stores a handoff. */
const ENTRY_SIZE = 1024;

export interface HandoffTarget extends LogRef {
  /** The target's end after the append, if the append's response has it. */
  readonly nextOffset?: number;
}

type LogEnd = ResponseOf<typeof DESCRIBE_END>;

/** Private: returns a term in which the log had committed its records below `end`. NONE means all records. */
const DESCRIBE_END = logOperation({
  op: Op.DESCRIBE_END,
  request: layout({ log: name, end: u64OrNone }, { logUid: logUidTlv }),
  response: answer({ logUid: id16, end: u64, term: u64 }),
  permission: 'describe',
  version: null,
  retry: 'always',
  audit: null,
});

/** Private: a target's leader that has copied records from `log` stores the handoff there. */
export const RECORD_HANDOFF = logOperation({
  op: Op.RECORD_HANDOFF,
  request: layout({ log: name, handoff: handoffCodec }, { logUid: logUidTlv }),
  response: answer({}),
  permission: 'manage',
  version: null,
  retry: 'always',
  audit: null,
});

export const HANDOFF_HANDLERS: Handlers = {
  ...handler(DESCRIBE_END, handleDescribe),
  ...handler(RECORD_HANDOFF, handleRecord),
};

async function handleDescribe(
  { fields: { end } }: RequestFor<typeof DESCRIBE_END>,
  replica: LogReplica,
  deadlineMs: number,
): Promise<LogEnd> {
  if (hasCommitted(replica, end)) return committedEnd(replica, end);
  await replica.modules.confirmed(deadlineMs);
  return committedEnd(replica, replica.state.nextOffset);
}

async function handleRecord(
  { fields }: RequestFor<typeof RECORD_HANDOFF>,
  replica: LogReplica,
  deadlineMs: number,
): Promise<object> {
  requireWritable(replica);
  if (!replica.context.space.admits(RoomFor.MAINTENANCE, ENTRY_SIZE)) {
    throw writeError(replica, ErrorCode.STORAGE_FULL);
  }
  stageHandoff(replica, fields.handoff);
  await replica.modules.committed(deadlineMs);
  return {};
}

/**
 * Describes a target that has just committed records. Resolves with null on a single node, or if the
 * target has been deleted. Rejects with ProtocolError.
 */
export async function describeHandoff(
  service: NodeService,
  logs: Logs,
  target: HandoffTarget,
): Promise<Handoff | null> {
  if (service.parts.directory.cluster === null) return null;
  try {
    const { logUid, end, term } = await endOf(service, logs, target);
    const uid = logUid.toString('hex');
    return { log: target.log, logUid: uid, end, term, ...service.parts.directory.catalogPosition(uid) };
  } catch (error) {
    if (hasCode(error, ErrorCode.LOG_NOT_FOUND) || hasCode(error, ErrorCode.LOG_CHANGED)) return null;
    throw error;
  }
}

/** Does nothing if the source accepts no writes, because it then cannot release the records either. */
export function stageHandoff({ modules, condition }: LogReplica, handoff: Handoff | null): void {
  if (handoff === null || condition.writes !== 0 || modules.view(HANDOFFS).covers(handoff)) return;
  modules.stage(HANDOFFS, handoff);
}

async function endOf(service: NodeService, logs: Logs, target: HandoffTarget): Promise<LogEnd> {
  const { log, logUid, nextOffset = NONE } = target;
  const local = service.find(log, logUid?.toString('hex') ?? null)?.here?.replica;
  if (local && hasCommitted(local, nextOffset)) return committedEnd(local, nextOffset);
  // DESCRIBE_LOG is no substitute, because it reports the current term, which may never get an entry.
  return logs.invoke(DESCRIBE_END, { log, logUid, end: nextOffset });
}

function hasCommitted({ state }: LogReplica, end: number): boolean {
  return end !== NONE && state.nextOffset >= end;
}

function committedEnd({ uid, state }: LogReplica, end: number): LogEnd {
  return { logUid: uid, end, term: state.appliedTerm };
}
