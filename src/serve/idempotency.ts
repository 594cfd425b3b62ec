// Handles requests with idempotency keys (wire/idempotency.ts). Each request is checked against the leader's
// view, and the response is sent once the state that it depends on is committed.
//
// Invariant: keys are looked up before any other check that depends on the log's state. A retry therefore
// learns that the first request was stored, even if the log has since become fenced, closed or full.
import type { LeaderService } from '../node/leader-work.ts';
import { requireRoom, requireValidBatch, requireWritable, writeError } from '../replica/admission.ts';
import { RoomFor } from '../replica/context.ts';
import type { KeyOfRequest } from '../replica/idempotency.ts';
import {
  appendWithKey,
  findKey,
  KEY_ENTRY_SIZE,
  requireRoomForKeys,
  stageKeyWindow,
  sweepKeys,
} from '../replica/idempotency.ts';
import type { FirstAnswer } from '../replica/modules/idempotency/key-rows.ts';
import { KEYS } from '../replica/modules/idempotency/keys.ts';
import { requiredEnd, termBefore } from '../replica/read.ts';
import type { LogReplica } from '../replica/replica.ts';
import { ErrorCode } from '../wire/errors.ts';
import type { AppendEachOnceResponse, KeyedBatch, KeyedReceipt } from '../wire/idempotency.ts';
import * as wire from '../wire/idempotency.ts';
import { NONE } from '../wire/limits.ts';
import type { ProduceResponse } from '../wire/messages.ts';
import * as ops from '../wire/operations/idempotency.ts';
import { Op, PRODUCE_DUPLICATE } from '../wire/ops.ts';
import { Outcome } from '../wire/streams/stream.ts';
import { handler, type RequestFor } from './request.ts';
import type { Handlers, NodeService } from './service.ts';
import { noteReturnedSources } from './permissions/sources.ts';
import { requireKeys } from '../replica/modules/compaction/keyless.ts';

export const KEY_HANDLERS: Handlers = {
  ...handler(ops.APPEND_ONCE, appendOnce),
  ...handler(ops.APPEND_EACH_ONCE, appendEachOnce),
  ...handler(ops.SET_KEY_WINDOW, setWindow),
};

/**
 * Returns the service that sweeps idempotency keys. It starts no task, because checking each open log once a
 * second is enough.
 */
export function keySweeper(service: NodeService): LeaderService {
  return {
    start: () => null,
    watch(replica) {
      if (replica.state.modules.has(KEYS) && service.refusalOf(Op.APPEND_ONCE) === '') sweepKeys(replica);
    },
  };
}

async function appendOnce(
  { fields: request }: RequestFor<typeof ops.APPEND_ONCE>,
  replica: LogReplica,
  deadlineMs: number,
): Promise<ProduceResponse> {
  const { idempotencyKey, batch, fingerprint = wire.fingerprintOf(batch) } = request;
  const { fence } = replica.overlay;
  const batches = [{ idempotencyKey, fingerprint, batch }];
  const { outcome, nextOffset, receipts } = await append(replica, batches, request, deadlineMs);
  if (outcome === Outcome.MIRROR) throw writeError(replica, ErrorCode.FENCED, NONE);
  if (outcome === Outcome.CLOSED) throw writeError(replica, ErrorCode.LOG_STOPPED);
  if (outcome === Outcome.FENCED) throw writeError(replica, ErrorCode.FENCED, fence);
  if (outcome === Outcome.OFFSET_MISMATCH) throw writeError(replica, ErrorCode.OFFSET_MISMATCH, nextOffset);
  const { duplicate, ...receipt } = receipts[0]!;
  return {
    ...receipt,
    term: replica.group.term,
    durability: replica.descriptor.settings.durability,
    copies: replica.group.copies,
    flags: duplicate === 0 ? 0 : PRODUCE_DUPLICATE,
    logUid: request.logUid === undefined ? replica.uid : undefined,
  };
}

function appendEachOnce(
  { fields, isServer }: RequestFor<typeof ops.APPEND_EACH_ONCE>,
  replica: LogReplica,
  deadlineMs: number,
): Promise<AppendEachOnceResponse> {
  return append(
    replica,
    fields.batches,
    { expectedOffset: requiredEnd(replica, fields.expectedOffset, fields.expectedTerm), fence: 0 },
    deadlineMs,
    isServer,
  );
}

async function setWindow(
  { fields }: RequestFor<typeof ops.SET_KEY_WINDOW>,
  replica: LogReplica,
  deadlineMs: number,
): Promise<object> {
  requireWritable(replica);
  if (!replica.context.space.admits(RoomFor.SMALL_STATE, KEY_ENTRY_SIZE))
    throw writeError(replica, ErrorCode.STORAGE_FULL);
  stageKeyWindow(replica, fields.windowMs);
  await replica.modules.committed(deadlineMs);
  return {};
}

interface Conditions {
  readonly expectedOffset: number;
  readonly fence: number;
}

type Candidate = KeyOfRequest & { readonly batch: Buffer };

/**
 * Appends the batches whose keys are new, in order. Either all of them are appended, or the request is
 * refused and none is. `isRedrive` is true if the server moves messages out of a dead-letter queue.
 */
async function append(
  replica: LogReplica,
  batches: readonly KeyedBatch[],
  conditions: Conditions,
  deadlineMs: number,
  isRedrive = false,
): Promise<AppendEachOnceResponse> {
  const { modules, overlay } = replica;
  for (const { batch } of batches) requireValidBatch(replica, batch);
  requireWritable(replica);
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
  if (isStored) {
    const size = batches.reduce((sum, { batch }) => sum + batch.length + KEY_ENTRY_SIZE, 0);
    const freshBatches = Array.from(fresh, ({ batch }) => batch);
    for (const batch of freshBatches) requireKeys(replica.state, batch);
    requireRoom(replica, size, freshBatches);
    requireRoomForKeys(replica, fresh.size);
    if (isRedrive) noteReturnedSources(replica, freshBatches);
  }
  const receipts = outcome === Outcome.APPENDED ? store(replica, candidates, fresh) : [];
  const { nextOffset, stream } = overlay;
  const lastTerm = termBefore(replica, receipts.at(-1)?.nextOffset ?? nextOffset);
  const closed = Number(stream.closed);
  const answer = { outcome, closed, nextOffset, logUid: replica.uid, receipts, lastTerm };
  await (isStored ? modules.committed(deadlineMs) : modules.confirmed(deadlineMs));
  return answer;
}

/**
 * Returns the candidates whose key is neither in the log nor in an earlier candidate. Returns null if a key
 * was already used with a different fingerprint.
 */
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
  if (overlay.isMirror) return Outcome.MIRROR;
  if (overlay.stream.closed) return Outcome.CLOSED;
  if (fence !== overlay.fence) return Outcome.FENCED;
  const isExpected = expectedOffset === NONE || expectedOffset === overlay.nextOffset;
  return isExpected ? Outcome.APPENDED : Outcome.OFFSET_MISMATCH;
}

function store(replica: LogReplica, candidates: readonly Candidate[], fresh: Set<Candidate>): KeyedReceipt[] {
  // Look up the known keys first, because an append drops the keys that have expired meanwhile.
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
