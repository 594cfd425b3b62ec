// Implements the typed service (wire/session/logs.ts) for one identity.
//
// An append to a log that this node leads calls the replica directly. Every other request is encoded as a
// payload and goes through the binary protocol's handlers. Another node needs that payload anyway if the
// request is forwarded.
//
// Invariant: the direct path is used only when the handlers would do nothing but call the replica.
import { topicRoleOf } from '../node/topics.ts';
import { keyWindowOf } from '../replica/idempotency.ts';
import { COMPACTION, notWhileCompacted } from '../replica/modules/compaction/compaction.ts';
import { hasKeyIndex } from '../replica/modules/key-index.ts';
import { isMirrorLoading } from '../replica/modules/mirror.ts';
import { kafkaRangeOf } from '../replica/modules/kafka/record-order.ts';
import { GROUP_POSITION_PREFIX } from '../replica/modules/readers.ts';
import { termBefore } from '../replica/read.ts';
import { propertiesOf } from '../replica/streams.ts';
import type { LogReplica } from '../replica/replica.ts';
import type { Codec } from '../wire/bytes.ts';
import { ErrorCode, hasCode, invalidArgument, optionsOf, ProtocolError } from '../wire/errors.ts';
import * as keys from '../wire/idempotency.ts';
import { NONE } from '../wire/limits.ts';
import * as messages from '../wire/messages.ts';
import type { LogInfo } from '../wire/messages.ts';
import type { Operation } from '../wire/operation.ts';
import { type ListedPosition, readPositionList } from '../wire/operations/position-list.ts';
import { DESCRIBE_COMPACTION, ENABLE_COMPACTION } from '../wire/operations/compaction.ts';
import { APPEND_EACH_ONCE, SET_KEY_WINDOW } from '../wire/operations/idempotency.ts';
import { DESCRIBE_KEY_INDEX, SET_KEY_INDEX } from '../wire/operations/keys.ts';
import { APPEND_ORIGIN, SENDERS } from '../wire/operations/origins.ts';
import { CREATOR_CONFIG } from '../wire/operations/topics.ts';
import { FETCH_LINEARIZABLE, From, Op } from '../wire/ops.ts';
import type { TopicRole } from '../wire/partitions.ts';
import type { AppendOriginResponse } from '../wire/forwards/origin.ts';
import { pageOf, SenderAction, type SenderPage } from '../wire/forwards/senders.ts';
import { Exchange } from '../wire/session/exchange.ts';
import type { Answer } from '../wire/session/exchange.ts';
import type {
  Append,
  ListedLog,
  LogRef,
  Logs,
  LogState,
  NewSettings,
  OriginAppend,
  ReadLimits,
  ReadResult,
  ReadStart,
  SettingsChange,
} from '../wire/session/logs.ts';
import type { Identity } from '../wire/session/ports.ts';
import * as stream from '../wire/streams/stream.ts';
import type { AppendStreamResponse } from '../wire/streams/stream.ts';
import type { Action } from './permissions/policy.ts';
import type { Excess } from './quotas.ts';
import type { NodeService } from './service.ts';

export const READ_TRIES_MAX = 3;

const NO_PROPERTIES = { contentType: '', ttlSeconds: NONE, expiresAtMs: NONE };

/** Executes an op on a log that this node leads, for a caller that has `permission` and no quota. */
export interface DirectHandler {
  readonly permission: Action;
  /** Returns false if the op's ordinary handler must run instead. */
  accepts(replica: LogReplica): boolean;
  /** Throws or rejects with ProtocolError. */
  run(replica: LogReplica, fields: LogRef, deadlineMs: number): Promise<unknown>;
}

export class Caller extends Exchange implements Logs {
  readonly #service: NodeService;

  constructor(service: NodeService, identity: Identity) {
    super(service, identity);
    this.#service = service;
  }

  state(ref: LogRef): Promise<LogState> {
    const state = this.stateAtHand(ref);
    return state === null ? this.#settledState(ref) : Promise.resolve(state);
  }

  stateAtHand(ref: LogRef): LogState | null {
    const replica = this.#leaderHere(ref, Op.DESCRIBE_STREAM, 'describe');
    return replica === null || replica.mayLackAcked ? null : stateOf(ref.log, replica);
  }

  /**
   * Reads the state, and confirms it with the leader if the log looks empty. The content type is a log's
   * first entry, and a follower may not have received it yet.
   */
  async #settledState(ref: LogRef): Promise<LogState> {
    const isSettled = (state: LogState): boolean => state.contentType !== '' || state.nextOffset > 0;
    const first = await this.#state(ref, false);
    if (isSettled(first)) return first;
    try {
      return await this.#state(ref, true);
    } catch (error) {
      // A follower that is far behind cannot confirm a read for a long time, but it receives the first entry
      // soon.
      const later = hasCode(error, ErrorCode.BEHIND) ? await this.#state(ref, false) : first;
      if (isSettled(later)) return later;
      throw error;
    }
  }

  confirmedState(ref: LogRef): Promise<LogState> {
    return this.#state(ref, true);
  }

  async #state({ log, logUid }: LogRef, mustConfirm: boolean): Promise<LogState> {
    const request = { log, logUid, confirm: mustConfirm ? 1 : undefined };
    const { payload } = await this.#read(Op.DESCRIBE_STREAM, stream.describeStreamRequest, request);
    const { committedEnd, closed, unconfirmed, ...rest } = stream.describeStreamResponse.read(payload);
    if (mustConfirm && unconfirmed === 1) throw new ProtocolError(ErrorCode.NO_LEADER);
    const { idempotencyWindowMs = keys.KEY_WINDOW_MS_DEFAULT } = rest;
    const keyIndex = rest.keyIndex === 1;
    const compact = rest.compact === true;
    return {
      ...rest,
      idempotencyWindowMs,
      keyIndex,
      compact,
      log,
      nextOffset: committedEnd,
      closed: closed !== 0,
    };
  }

  async describe(ref: LogRef): Promise<LogInfo> {
    const { payload } = await this.#read(Op.DESCRIBE_LOG, messages.describeLogRequest, ref);
    return messages.describeLogResponse.read(payload);
  }

  list(prefix: string, after: string, limit: number): ListedLog[] {
    const { directory, policy, context } = this.#service.parts;
    context.counters.request(Op.LIST_LOGS);
    if (directory.size < 0) throw new ProtocolError(ErrorCode.NO_LEADER);
    const page: ListedLog[] = [];
    for (const { log } of directory.list(prefix)) {
      if (page.length === limit) break;
      if (log.name <= after || !policy.allows(this.identity, 'describe', log.name)) continue;
      const role = topicRoleOf(directory, log);
      page.push({ log: log.name, logUid: Buffer.from(log.uid, 'hex'), created: log.createdMs, ...role });
    }
    return page;
  }

  topicRoleOf(log: string): TopicRole | null {
    const { directory } = this.#service.parts;
    const place = directory.find(log);
    return place === null ? null : topicRoleOf(directory, place.log);
  }

  creatorOf({ log, logUid }: LogRef): string | null {
    const declared = this.#service.find(log, logUid?.toString('hex') ?? null)?.log.settings.declared;
    return declared?.configs.find(({ name }) => name === CREATOR_CONFIG)?.value ?? null;
  }

  async closedLogHasGroup(log: string, group: string): Promise<boolean | null> {
    const { directory, opener } = this.#service.parts;
    const place = directory.find(log);
    if (place?.log.settings.isGrown) return false;
    const slot = place?.here ?? null;
    // In a cluster, a closed replica is known to be current only if it was closed while its leader was idle.
    if (slot === null || (directory.cluster !== null && slot.sleep === null)) return null;
    await opener.makeKnown([slot]);
    if (slot.replica !== null || !slot.isKnown || slot.failure !== '') return null;
    return slot.lags.some(({ position }) => position === GROUP_POSITION_PREFIX + group);
  }

  async create(log: string, settings: NewSettings): Promise<Buffer> {
    const { payload } = await this.#send(Op.CREATE_LOG, messages.createLogRequest, { log, ...settings });
    return messages.createLogResponse.read(payload).logUid;
  }

  async alter(ref: LogRef, change: SettingsChange): Promise<void> {
    const { log, logUid } = ref;
    if (change.compact === false && (await this.confirmedState(ref)).compact)
      throw notWhileCompacted(log, 'become a plain log, whose retention would delete current values');
    if (change.compact !== true) return this.#alter(ref, change);
    if (
      change.keyIndex === false ||
      change.dropRead === true ||
      change.retainBytes ||
      change.retainMs === 0
    ) {
      const message =
        'a compacted log must have a key index and a retention time, and no dropRead or retainBytes';
      throw invalidArgument(message);
    }
    // A pool refuses DESCRIBE_COMPACTION, before anything has changed.
    await this.invoke(DESCRIBE_COMPACTION, { log, logUid });
    // The retention time would delete current values if it took effect before compaction.
    await this.#alter(ref, { ...change, retainMs: undefined, keyIndex: undefined });
    await this.invoke(ENABLE_COMPACTION, { log, logUid, retainMs: change.retainMs ?? 0 });
  }

  async #alter({ log, logUid }: LogRef, change: SettingsChange): Promise<void> {
    const {
      retainBytes = NONE,
      retainMs = NONE,
      compressions = 0,
      replication = 0,
      budgetBytes = NONE,
    } = change;
    const dropRead = change.dropRead === undefined ? NONE : Number(change.dropRead);
    if (change.idempotencyWindowMs !== undefined) {
      const request = { log, logUid, windowMs: change.idempotencyWindowMs };
      await this.invoke(SET_KEY_WINDOW, request);
    }
    // An index excludes compression, so it is disabled before the other settings change, and enabled afterwards.
    // A pool refuses DESCRIBE_KEY_INDEX, before anything has changed.
    if (change.keyIndex === false) await this.invoke(SET_KEY_INDEX, { log, logUid, enabled: 0 });
    if (change.keyIndex === true) await this.invoke(DESCRIBE_KEY_INDEX, { log, logUid });
    if (retainBytes !== NONE || retainMs !== NONE || compressions !== 0 || replication !== 0) {
      const request = { log, logUid, retainBytes, retainMs, compressions, replication };
      await this.#send(Op.ALTER_LOG, messages.alterLogRequest, request);
    }
    if (change.keyIndex === true) await this.invoke(SET_KEY_INDEX, { log, logUid, enabled: 1 });
    if (budgetBytes === NONE && dropRead === NONE) return;
    await this.#send(Op.ALTER_BUFFER, stream.alterBufferRequest, { log, logUid, budgetBytes, dropRead });
  }

  async delete(ref: LogRef): Promise<void> {
    await this.#send(Op.DELETE_LOG, messages.deleteLogRequest, ref);
  }

  mayAppend(log: string): boolean {
    return this.#service.parts.policy.allows(this.identity, 'produce', log);
  }

  takeQuota(size: number): Excess | null {
    return this.dead ? null : this.#service.takeQuota(this, size);
  }

  async refuseAppend(log: string): Promise<void> {
    // Send an empty append, so that the service builds, counts and audits the refusal.
    await this.append({ log }, { batch: Buffer.alloc(0), note: stream.NO_NOTE, expectedOffset: NONE });
  }

  append(ref: LogRef, { batch, note, expectedOffset, expectedTerm }: Append): Promise<AppendStreamResponse> {
    const request = { log: ref.log, logUid: ref.logUid, batch, note, expectedOffset, expectedTerm };
    // Creating and closing a stream are audited, so they go through the handlers.
    const replica =
      note.made === null && !note.closes ? this.#leaderHere(ref, Op.APPEND_STREAM, 'produce') : null;
    if (replica === null) return this.#sendAppend(request);
    const service = this.#service;
    service.parts.context.counters.request(Op.APPEND_STREAM);
    return this.call((id) => replica.writes.appendStream(this, id, request, service.deadline()));
  }

  async #sendAppend(request: stream.AppendStreamRequest): Promise<AppendStreamResponse> {
    const sent: Promise<Answer | AppendStreamResponse> = this.#send(
      Op.APPEND_STREAM,
      stream.appendStreamRequest,
      request,
    );
    const answer = await sent;
    // Another node responds with an encoded payload. A local replica responds through `streamAck`.
    return 'payload' in answer ? stream.appendStreamResponse.read(answer.payload) : answer;
  }

  async appendOnce(
    { log, logUid }: LogRef,
    batches: keys.KeyedBatch[],
    expectedOffset = NONE,
    expectedTerm?: number,
  ): Promise<keys.AppendEachOnceResponse> {
    const request = { log, logUid, batches, expectedOffset, expectedTerm };
    return this.invoke(APPEND_EACH_ONCE, request);
  }

  async appendOrigin({ log, logUid }: LogRef, append: OriginAppend): Promise<AppendOriginResponse> {
    return this.invoke(APPEND_ORIGIN, { ...append, log, logUid });
  }

  override invoke<Fields, Response>(
    operation: Operation<Fields, Response>,
    fields: NoInfer<Fields>,
  ): Promise<Response> {
    const direct = this.#invokeDirectly(operation.op, fields as LogRef) as Promise<Response> | null;
    return direct ?? super.invoke(operation, fields);
  }

  /** Returns null if the request must go through the handlers. */
  #invokeDirectly(op: Op, fields: LogRef): Promise<unknown> | null {
    const service = this.#service;
    const direct = service.directHandlers.get(op);
    if (direct === undefined || this.identity.isServer === true) return null;
    const replica = this.#leaderHere(fields, op, direct.permission);
    if (replica === null || !direct.accepts(replica)) return null;
    const { counters } = service.parts.context;
    counters.request(op);
    return this.call((id) => {
      const fail = (error: unknown): void => {
        if (!(error instanceof ProtocolError)) throw error;
        counters.error(error.status as ErrorCode);
        this.error(id, op, error.status as ErrorCode, optionsOf(error));
      };
      try {
        direct.run(replica, fields, service.deadline()).then((response) => this.settle(id, response), fail);
      } catch (error) {
        fail(error);
      }
    });
  }

  streamAck(id: number, answer: AppendStreamResponse): void {
    this.settle(id, answer);
  }

  async read(
    { log, logUid }: LogRef,
    start: ReadStart,
    { maxBytes, waitMs, current }: ReadLimits,
  ): Promise<ReadResult> {
    const { from, value = 0, positionName = '' } = start;
    // Without a linearizable read, a follower could return records as new that were acknowledged elsewhere
    // before this call.
    const flags =
      from === From.NEXT && this.#service.parts.directory.cluster !== null ? FETCH_LINEARIZABLE : 0;
    const request = {
      log,
      logUid,
      from,
      flags,
      value,
      positionName,
      prevTerm: start.prevTerm,
      minBytes: 1,
      maxBytes,
      maxWaitMs: waitMs,
      current,
    };
    const { payload, data: batches } = await this.#read(Op.FETCH_STREAM, messages.fetchRequest, request);
    // The policy may have changed during the wait.
    if (!this.#service.parts.policy.allows(this.identity, 'read', log)) {
      const message = `"${this.identity.name}" has lost its permission to read ${log}`;
      throw new ProtocolError(ErrorCode.FORBIDDEN, { message });
    }
    const { startOffset, logStart, committedEnd, closed, unconfirmed, kafkaRange, prevTerm } =
      stream.fetchStreamResponse.read(payload);
    return {
      startOffset,
      prevTerm,
      logStart,
      committedEnd,
      kafkaRange,
      closed: closed !== 0,
      batches,
      isConfirmed: unconfirmed !== 1,
    };
  }

  async positions(
    { log, logUid }: LogRef,
    { withSoft }: { withSoft?: true } = {},
  ): Promise<ListedPosition[]> {
    const request = { log, logUid, withSoft };
    const { payload, earlier } = await this.#read(Op.LIST_POSITIONS, messages.listPositionsRequest, request);
    return [...earlier, payload].flatMap((page) => readPositionList(page));
  }

  async position({ log, logUid }: LogRef, name: string): Promise<number> {
    const { payload } = await this.#read(Op.GET_POSITION, messages.getPositionRequest, { log, logUid, name });
    return messages.getPositionResponse.read(payload).offset;
  }

  async putPosition(
    ref: LogRef,
    name: string,
    offset: number,
    expected: number,
    prevTerm?: number,
  ): Promise<void> {
    const request = { log: ref.log, logUid: ref.logUid, name, offset, expected, prevTerm };
    await this.#send(Op.PUT_POSITION, messages.putPositionRequest, request);
  }

  async senders(ref: LogRef, after: string): Promise<SenderPage> {
    const request = { ...ref, action: SenderAction.LIST, origin: after };
    return pageOf(SENDERS.response.read((await this.#read(SENDERS.op, SENDERS.request, request)).payload));
  }

  async forgetSender(ref: LogRef, origin: string): Promise<void> {
    await this.invoke(SENDERS, { ...ref, action: SenderAction.FORGET, origin });
  }

  override end(): void {
    if (this.dead) return;
    this.cancelAll();
    super.end();
  }

  #send<T>(op: Op, codec: Codec<T>, request: NoInfer<T>): Promise<Answer> {
    if (this.dead) return Promise.reject(new ProtocolError(ErrorCode.CANCELED));
    return this.ask(op, (w) => codec.write(w, request));
  }

  /** Sends a read-only request, and retries it if the local replica drops it. */
  async #read<T>(op: Op, codec: Codec<T>, request: NoInfer<T>): Promise<Answer> {
    for (let tries = 1; ; tries++) {
      try {
        return await this.#send(op, codec, request);
      } catch (error) {
        if (isDroppedByReplica(error) && tries < READ_TRIES_MAX) continue;
        throw withoutEffect(error, this.#service.parts.context.offsite?.refusal);
      }
    }
  }

  /**
   * Returns the local replica if it accepts writes now and the request needs no refusal, quota accounting or
   * waiting. Otherwise returns null.
   */
  #leaderHere({ log, logUid }: LogRef, op: Op, action: Action): LogReplica | null {
    const { directory, policy, quotas } = this.#service.parts;
    const place = directory.find(log);
    const replica = place?.here?.replica;
    if (replica == null || replica.condition.writes !== 0 || quotas !== null || this.dead) return null;
    if (action !== 'describe' && place!.log.settings.partitionCount !== undefined) return null;
    if (logUid !== undefined && logUid !== replica.uid && !logUid.equals(replica.uid)) return null;
    return this.#service.refusalOf(op) === '' && policy.allows(this.identity, action, log) ? replica : null;
  }
}

function stateOf(log: string, replica: LogReplica): LogState {
  const { contentType, ttlSeconds, expiresAtMs } = propertiesOf(replica) ?? NO_PROPERTIES;
  const { rules, closed } = replica.state.stream;
  return {
    log,
    logUid: replica.uid,
    logStart: replica.logStart,
    nextOffset: replica.committedEnd,
    lastTerm: termBefore(replica, replica.committedEnd),
    bytes: replica.log.sizeBytes,
    rules,
    closed,
    contentType,
    ttlSeconds,
    expiresAtMs,
    idempotencyWindowMs: keyWindowOf(replica),
    keyIndex: hasKeyIndex(replica.state.modules),
    compact: replica.state.modules.has(COMPACTION),
    kafkaRange: kafkaRangeOf(replica.state),
    mirrorLoading: isMirrorLoading(replica),
  };
}

/**
 * Whether the local replica dropped a waiting read, because its disk is full or it is being reopened after
 * catching up. A retry is forwarded, or finds the reopened replica. An OVERLOADED error with a retry delay
 * comes from a quota instead.
 */
export function isDroppedByReplica(error: unknown): boolean {
  if (hasCode(error, ErrorCode.NOT_LEADER)) return true;
  return hasCode(error, ErrorCode.OVERLOADED) && error.retryAfterMs === 0;
}

/**
 * Converts TIMEOUT to BEHIND. TIMEOUT means that a request may have taken effect, which does not apply to a
 * read.
 */
function withoutEffect(error: unknown, offsiteRefusal = ''): unknown {
  if (!hasCode(error, ErrorCode.TIMEOUT)) return error;
  const message =
    offsiteRefusal || "this node has not caught up with the log's leader: try again, or ask another node";
  return new ProtocolError(ErrorCode.BEHIND, { message });
}
