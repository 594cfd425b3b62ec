// The typed service (wire/session/logs.ts) for one identity.
//
// An append to a log that this node leads is a plain call of its replica. All else goes through the handlers
// of the binary protocol, as a payload, which is also what another node needs if the request is forwarded.
//
// Invariant: the direct way is taken only where the handlers would do nothing but call the replica.
import { keyWindowOf } from '../replica/idempotency.ts';
import { KEYS } from '../replica/modules/keys.ts';
import { propertiesOf } from '../replica/streams.ts';
import type { LogReplica } from '../replica/replica.ts';
import type { Codec } from '../wire/bytes.ts';
import { ErrorCode, hasCode, ProtocolError } from '../wire/errors.ts';
import * as keys from '../wire/idempotency.ts';
import { NONE } from '../wire/limits.ts';
import * as messages from '../wire/messages.ts';
import type { LogInfo, PositionInfo } from '../wire/messages.ts';
import { FETCH_LINEARIZABLE, From, Op } from '../wire/ops.ts';
import { appendOriginRequest, appendOriginResponse } from '../wire/origin.ts';
import type { AppendOriginResponse } from '../wire/origin.ts';
import { pageOf, SenderAction, type SenderPage, sendersRequest, sendersResponse } from '../wire/senders.ts';
import { Exchange } from '../wire/session/exchange.ts';
import type { Answer } from '../wire/session/exchange.ts';
import type {
  Append,
  Groups,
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
import type { Schedules } from '../wire/session/schedules.ts';
import * as stream from '../wire/stream.ts';
import type { AppendStreamResponse } from '../wire/stream.ts';
import { groupCalls } from './group-calls.ts';
import type { Action } from './policy.ts';
import { scheduleCalls } from './schedule-calls.ts';
import type { NodeService } from './service.ts';
import { lacksVersion } from './version.ts';

const READ_TRIES_MAX = 3;

const NO_PROPERTIES = { contentType: '', ttlSeconds: NONE, expiresAtMs: NONE };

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

  /** The content type is a log's first entry. A follower that has none may only not have got it yet. */
  async #settledState(ref: LogRef): Promise<LogState> {
    const isSettled = (state: LogState): boolean => state.contentType !== '' || state.nextOffset > 0;
    const first = await this.#state(ref, false);
    if (isSettled(first)) return first;
    try {
      return await this.#state(ref, true);
    } catch (error) {
      // One that is far behind confirms nothing for long, but gets the first entry soon.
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
    return { ...rest, idempotencyWindowMs, log, nextOffset: committedEnd, closed: closed !== 0 };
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
      page.push({ log: log.name, logUid: Buffer.from(log.uid, 'hex'), created: log.createdMs });
    }
    return page;
  }

  async create(log: string, settings: NewSettings): Promise<Buffer> {
    const { payload } = await this.#send(Op.CREATE_LOG, messages.createLogRequest, { log, ...settings });
    return messages.createLogResponse.read(payload).logUid;
  }

  async alter({ log, logUid }: LogRef, change: SettingsChange): Promise<void> {
    const { retainBytes = NONE, retainMs = NONE, compressions = 0, budgetBytes = NONE } = change;
    const dropRead = change.dropRead === undefined ? NONE : Number(change.dropRead);
    // First, because a cluster that is not upgraded refuses it.
    if (change.idempotencyWindowMs !== undefined) {
      const request = { log, logUid, windowMs: change.idempotencyWindowMs };
      await this.#send(Op.SET_KEY_WINDOW, keys.setKeyWindowRequest, request);
    }
    if (retainBytes !== NONE || retainMs !== NONE || compressions !== 0) {
      const request = { log, logUid, retainBytes, retainMs, compressions, replication: 0 } as const;
      await this.#send(Op.ALTER_LOG, messages.alterLogRequest, request);
    }
    if (budgetBytes === NONE && dropRead === NONE) return;
    // ALTER_BUFFER carries no log_uid.
    if (logUid !== undefined) await this.confirmedState({ log, logUid });
    await this.#send(Op.ALTER_BUFFER, stream.alterBufferRequest, { log, budgetBytes, dropRead });
  }

  async delete(ref: LogRef): Promise<void> {
    await this.#send(Op.DELETE_LOG, messages.deleteLogRequest, ref);
  }

  mayAppend(log: string): boolean {
    return this.#service.parts.policy.allows(this.identity, 'produce', log);
  }

  async refuseAppend(log: string): Promise<void> {
    // The service words, counts and audits the refusal.
    await this.append({ log }, { batch: Buffer.alloc(0), note: stream.NO_NOTE, expectedOffset: NONE });
  }

  append(ref: LogRef, { batch, note, expectedOffset }: Append): Promise<AppendStreamResponse> {
    const request = { log: ref.log, logUid: ref.logUid, batch, note, expectedOffset };
    // Making and closing a stream are audited, so they take the long way.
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
    // Another node answers with bytes, a replica here through `streamAck`.
    return 'payload' in answer ? stream.appendStreamResponse.read(answer.payload) : answer;
  }

  get keepsKeys(): boolean {
    return !lacksVersion(this.#service, KEYS.activeVersion);
  }

  async appendOnce(
    { log, logUid }: LogRef,
    batches: keys.KeyedBatch[],
    expectedOffset = NONE,
  ): Promise<keys.AppendEachOnceResponse> {
    const request = { log, logUid, batches, expectedOffset };
    const { payload } = await this.#send(Op.APPEND_EACH_ONCE, keys.appendEachOnceRequest, request);
    return keys.appendEachOnceResponse.read(payload);
  }

  async appendOrigin({ log, logUid }: LogRef, append: OriginAppend): Promise<AppendOriginResponse> {
    const { payload } = await this.#send(Op.APPEND_ORIGIN, appendOriginRequest, { ...append, log, logUid });
    return appendOriginResponse.read(payload);
  }

  streamAck(id: number, answer: AppendStreamResponse): void {
    this.settle(id, answer);
  }

  async read(
    { log, logUid }: LogRef,
    start: ReadStart,
    { maxBytes, waitMs }: ReadLimits,
  ): Promise<ReadResult> {
    const { from, value = 0, positionName = '' } = start;
    // Else a follower would hand out as new what was acked elsewhere before the call.
    const flags =
      from === From.NEXT && this.#service.parts.directory.cluster !== null ? FETCH_LINEARIZABLE : 0;
    const request = {
      log,
      logUid,
      from,
      flags,
      value,
      positionName,
      minBytes: 1,
      maxBytes,
      maxWaitMs: waitMs,
    };
    const { payload, data: batches } = await this.#read(Op.FETCH_STREAM, messages.fetchRequest, request);
    // The policy may have changed during the wait.
    if (!this.#service.parts.policy.allows(this.identity, 'consume', log)) {
      const message = `"${this.identity.name}" has lost its permission to consume ${log}`;
      throw new ProtocolError(ErrorCode.FORBIDDEN, { message });
    }
    const { startOffset, logStart, committedEnd, closed, unconfirmed } =
      stream.fetchStreamResponse.read(payload);
    return {
      startOffset,
      logStart,
      committedEnd,
      closed: closed !== 0,
      batches,
      isConfirmed: unconfirmed !== 1,
    };
  }

  async positions(ref: LogRef): Promise<PositionInfo[]> {
    const { payload, earlier } = await this.#read(Op.LIST_POSITIONS, messages.listPositionsRequest, ref);
    return [...earlier, payload].flatMap((page) => messages.listPositionsResponse.read(page).positions);
  }

  async position({ log, logUid }: LogRef, name: string): Promise<number> {
    const { payload } = await this.#read(Op.GET_POSITION, messages.getPositionRequest, { log, logUid, name });
    return messages.getPositionResponse.read(payload).offset;
  }

  async putPosition({ log, logUid }: LogRef, name: string, offset: number, expected: number): Promise<void> {
    await this.#send(Op.PUT_POSITION, messages.putPositionRequest, { log, logUid, name, offset, expected });
  }

  async senders(ref: LogRef, after: string): Promise<SenderPage> {
    const request = { ...ref, action: SenderAction.LIST, origin: after };
    return pageOf(sendersResponse.read((await this.#read(Op.SENDERS, sendersRequest, request)).payload));
  }

  async forgetSender(ref: LogRef, origin: string): Promise<void> {
    await this.#send(Op.SENDERS, sendersRequest, { ...ref, action: SenderAction.FORGET, origin });
  }

  get groups(): Groups {
    return groupCalls((op, codec, request) => this.#send(op, codec, request));
  }

  get schedules(): Schedules {
    return scheduleCalls((op, codec, request) => this.#send(op, codec, request));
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

  /** Sends a request that changes nothing. */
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

  /** The replica, if it takes writes now and there is nothing to refuse, count or wait for. */
  #leaderHere({ log, logUid }: LogRef, op: Op, action: Action): LogReplica | null {
    const { directory, policy, quotas } = this.#service.parts;
    const replica = directory.find(log)?.here?.replica;
    if (replica == null || replica.condition.writes !== 0 || quotas !== null || this.dead) return null;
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
    bytes: replica.log.sizeBytes,
    rules,
    closed,
    contentType,
    ttlSeconds,
    expiresAtMs,
    idempotencyWindowMs: keyWindowOf(replica),
  };
}

/**
 * The replica here gave up on a read that waited: its disk is full, or it is opened anew after catching up.
 * The next try is passed on, or finds the new one. An OVERLOADED that names a pause comes from a quota.
 */
function isDroppedByReplica(error: unknown): boolean {
  if (hasCode(error, ErrorCode.NOT_LEADER)) return true;
  return hasCode(error, ErrorCode.OVERLOADED) && error.retryAfterMs === 0;
}

/** TIMEOUT says that a request may have had its effect, and a read has none. */
function withoutEffect(error: unknown, offsiteRefusal = ''): unknown {
  if (!hasCode(error, ErrorCode.TIMEOUT)) return error;
  const message =
    offsiteRefusal || "this node has not caught up with the log's leader: try again, or ask another node";
  return new ProtocolError(ErrorCode.BEHIND, { message });
}
