// The requests with idempotency keys (wire/idempotency.ts): judges them against the leader's view, and answers
// once what the answer rests on is committed.
//
// Invariant: keys are looked up before anything else that depends on the log's state, so a repeat learns that
// the first request was stored, even if the log is fenced, closed or full by now.
import type { VersionNeed } from '../node/active-version.ts';
import type { LeaderService } from '../node/leader-work.ts';
import { admitsRecords } from '../replica/budget.ts';
import { RoomFor } from '../replica/context.ts';
import type { KeyOfRequest } from '../replica/idempotency.ts';
import { appendWithKey, findKey, KEY_ENTRY_SIZE, stageKeyWindow, sweepKeys } from '../replica/idempotency.ts';
import type { FirstAnswer } from '../replica/modules/key-rows.ts';
import { KEYS } from '../replica/modules/keys.ts';
import type { LogReplica } from '../replica/replica.ts';
import { writeErrorOptions } from '../replica/writes.ts';
import type { Codec, Writer } from '../wire/bytes.ts';
import { Reader } from '../wire/bytes.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import type { AppendEachOnceResponse, KeyedBatch, KeyedReceipt } from '../wire/idempotency.ts';
import * as wire from '../wire/idempotency.ts';
import type { Values } from '../wire/layout.ts';
import { NONE } from '../wire/limits.ts';
import { produceResponse } from '../wire/messages.ts';
import { Op, PRODUCE_DUPLICATE } from '../wire/ops.ts';
import type { LogRef } from '../wire/session/logs.ts';
import { Outcome } from '../wire/stream.ts';
import type { Action } from './policy.ts';
import type { Handlers, NodeService } from './service.ts';
import { lacksVersion, repeatWithVersion } from './version.ts';

export const KEY_HANDLERS: Handlers = {
  ...handler(Op.APPEND_ONCE, wire.appendOnceRequest, 'produce', appendOnce),
  ...handler(Op.APPEND_EACH_ONCE, wire.appendEachOnceRequest, 'produce', appendEachOnce),
  ...handler(Op.SET_KEY_WINDOW, wire.setKeyWindowRequest, 'manage', setWindow),
};

/** It starts no task: a look at each open log, once a second, is enough. */
export function keySweeper(service: NodeService): LeaderService {
  return {
    start: () => null,
    watch(replica) {
      if (replica.state.modules.has(KEYS) && service.refusalOf(Op.APPEND_ONCE) === '') sweepKeys(replica);
    },
  };
}

/** Writes an answer; null = one without fields. */
type Reply = ((w: Writer) => void) | null;

function handler<Request extends LogRef>(
  op: Op,
  codec: Codec<Request>,
  action: Action,
  work: (replica: LogReplica, request: Request, deadlineMs: number) => Promise<Reply>,
): Handlers {
  const handle: Handlers[Op] = (service, client, id, given) => {
    // The payload is valid only during this call, and the log may have to be opened first.
    const payload = Buffer.from(given.rest());
    const request = codec.read(new Reader(payload));
    // Before it is passed on, because the leader may run a build that cannot say what is missing.
    if (lacksVersion(service, KEYS.activeVersion)) {
      const version = KEYS.activeVersion;
      // The version cannot be lowered again, so a mistyped name must not raise it.
      const mayRaise = action === 'manage' && service.find(request.log, null) !== null;
      const need: VersionNeed = { version, what: 'an idempotency key', mayRaise };
      if (!service.allow(client, op, id, request.log, action)) return;
      return repeatWithVersion(service, client, op, id, need, payload);
    }
    service.withLog(client, op, id, request.log, request.logUid, action, (replica, { deadlineMs }) => {
      work(replica, request, deadlineMs).then(
        (reply) => client.session.reply(id, op, reply),
        (error: unknown) => {
          if (!(error instanceof ProtocolError)) throw error;
          client.refuse(id, op, error);
        },
      );
    });
  };
  return { [op]: handle };
}

async function appendOnce(
  replica: LogReplica,
  request: Values<typeof wire.appendOnceRequest>,
  deadlineMs: number,
): Promise<Reply> {
  const { idempotencyKey, batch, fingerprint = wire.fingerprintOf(batch) } = request;
  const { fence } = replica.overlay;
  const batches = [{ idempotencyKey, fingerprint, batch }];
  const { outcome, nextOffset, receipts } = await append(replica, batches, request, deadlineMs);
  if (outcome === Outcome.CLOSED) throw refused(replica, ErrorCode.LOG_STOPPED);
  if (outcome === Outcome.FENCED) throw refused(replica, ErrorCode.FENCED, fence);
  if (outcome === Outcome.OFFSET_MISMATCH) throw refused(replica, ErrorCode.OFFSET_MISMATCH, nextOffset);
  const { duplicate, ...receipt } = receipts[0]!;
  const answer = {
    ...receipt,
    term: replica.group.term,
    durability: replica.descriptor.settings.durability,
    copies: replica.group.copies,
    flags: duplicate === 0 ? 0 : PRODUCE_DUPLICATE,
    logUid: request.logUid === undefined ? replica.uid : undefined,
  };
  return (w) => produceResponse.write(w, answer);
}

async function appendEachOnce(
  replica: LogReplica,
  { batches, expectedOffset }: Values<typeof wire.appendEachOnceRequest>,
  deadlineMs: number,
): Promise<Reply> {
  const answer = await append(replica, batches, { expectedOffset, fence: 0 }, deadlineMs);
  return (w) => wire.appendEachOnceResponse.write(w, answer);
}

async function setWindow(
  replica: LogReplica,
  { windowMs }: Values<typeof wire.setKeyWindowRequest>,
  deadlineMs: number,
): Promise<Reply> {
  const { condition, context, modules } = replica;
  if (condition.writes !== 0) throw refused(replica, condition.writes);
  if (!context.space.admits(RoomFor.SMALL_STATE, KEY_ENTRY_SIZE))
    throw refused(replica, ErrorCode.STORAGE_FULL);
  stageKeyWindow(replica, windowMs);
  await modules.committed(deadlineMs);
  return null;
}

interface Conditions {
  readonly expectedOffset: number;
  readonly fence: number;
}

type Candidate = KeyOfRequest & { readonly batch: Buffer };

/** Stores the batches whose keys are new, in their order: all of them or, with a refusal, none. */
async function append(
  replica: LogReplica,
  batches: readonly KeyedBatch[],
  conditions: Conditions,
  deadlineMs: number,
): Promise<AppendEachOnceResponse> {
  const { modules, overlay, context } = replica;
  checkLog(replica, batches);
  const candidates = batches.map(({ idempotencyKey, fingerprint, batch }) => {
    return { digest: wire.digestOf(idempotencyKey), fingerprint, batch };
  });
  const fresh = newAmong(replica, candidates);
  if (fresh === null) {
    await modules.confirmed(deadlineMs);
    throw wire.keyReused();
  }
  const outcome = fresh.size === 0 ? Outcome.APPENDED : judge(replica, conditions);
  const isStored = fresh.size > 0 && outcome === Outcome.APPENDED;
  const size = batches.reduce((sum, { batch }) => sum + batch.length + KEY_ENTRY_SIZE, 0);
  if (isStored && !admitsRecords(replica, size)) throw refused(replica, ErrorCode.STORAGE_FULL);
  const before = overlay.nextOffset;
  const receipts = outcome === Outcome.APPENDED ? store(replica, candidates, fresh) : [];
  const { nextOffset, stream } = overlay;
  const answer = { outcome, closed: Number(stream.closed), nextOffset, logUid: replica.uid, receipts };
  context.counters.recordsProduced += nextOffset - before;
  await (isStored ? modules.committed(deadlineMs) : modules.confirmed(deadlineMs));
  return answer;
}

/** Throws the refusals that do not depend on the log's entries. */
function checkLog(replica: LogReplica, batches: readonly KeyedBatch[]): void {
  for (const { batch } of batches) {
    const fault = replica.faultOf(batch, 0, batch.length);
    if (fault !== 0) throw refused(replica, fault, replica.faultDetail(fault, batch, 0));
  }
  const { writes } = replica.condition;
  if (writes !== 0) throw refused(replica, writes);
}

/** Those whose key neither the log nor an earlier one of them has. Null if a key came with another request. */
function newAmong(replica: LogReplica, candidates: readonly Candidate[]): Set<Candidate> | null {
  const fresh = new Map<string, Candidate>();
  for (const candidate of candidates) {
    const name = candidate.digest.toString('latin1');
    const known = fresh.get(name) ?? findKey(replica, candidate.digest);
    if (known === null) fresh.set(name, candidate);
    else if (!known.fingerprint.equals(candidate.fingerprint)) return null;
  }
  return new Set(fresh.values());
}

function judge({ overlay }: LogReplica, { expectedOffset, fence }: Conditions): Outcome {
  if (overlay.stream.closed) return Outcome.CLOSED;
  if (fence !== overlay.fence) return Outcome.FENCED;
  const isExpected = expectedOffset === NONE || expectedOffset === overlay.nextOffset;
  return isExpected ? Outcome.APPENDED : Outcome.OFFSET_MISMATCH;
}

function store(replica: LogReplica, candidates: readonly Candidate[], fresh: Set<Candidate>): KeyedReceipt[] {
  // Looked up first: at the limit, an append may push out the key of a later batch.
  const known = candidates.map((one) => (fresh.has(one) ? null : findKey(replica, one.digest)));
  replica.context.counters.keysRepeated += candidates.length - fresh.size;
  return candidates.map((one, at) => {
    if (fresh.has(one)) return receiptOf(appendWithKey(replica, one, one.batch), false);
    return receiptOf(known[at] ?? findKey(replica, one.digest)!, true);
  });
}

function receiptOf({ first, count, time }: FirstAnswer, isDuplicate: boolean): KeyedReceipt {
  return { duplicate: Number(isDuplicate), baseOffset: first, nextOffset: first + count, appendTime: time };
}

function refused(replica: LogReplica, code: ErrorCode, detail = 0): ProtocolError {
  return new ProtocolError(code, writeErrorOptions(replica, code, detail, null));
}
