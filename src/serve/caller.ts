// The typed service (wire/session/logs.ts) for one identity.
//
// An append to a log that this node leads is a plain call of its replica. All else goes through the handlers
// of the binary protocol, as a payload, which is also what another node needs if the request is forwarded.
//
// Invariant: the direct way is taken only where the handlers would do nothing but call the replica.
import { propertiesOf } from '../replica/streams.ts';
import type { LogReplica } from '../replica/replica.ts';
import { baseOffset, batchCount, batchSize } from '../wire/batch.ts';
import type { Codec } from '../wire/bytes.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import { NONE } from '../wire/limits.ts';
import * as messages from '../wire/messages.ts';
import type { LogInfo, PositionInfo } from '../wire/messages.ts';
import { FETCH_LINEARIZABLE, From, Op } from '../wire/ops.ts';
import { Exchange } from '../wire/session/exchange.ts';
import type { Answer } from '../wire/session/exchange.ts';
import type {
  Append,
  ListedLog,
  LogRef,
  Logs,
  LogState,
  NewSettings,
  ReadLimits,
  ReadResult,
  ReadStart,
  SettingsChange,
} from '../wire/session/logs.ts';
import type { Identity } from '../wire/session/ports.ts';
import * as stream from '../wire/stream.ts';
import type { AppendStreamResponse } from '../wire/stream.ts';
import type { Client } from './client.ts';
import type { Action } from './policy.ts';
import { LinearizableRead } from './reads.ts';
import type { NodeService } from './service.ts';

/** How long a confirmation waits for a leader. Elections are over by then. */
const CONFIRM_MS = 3_000;

const NO_PROPERTIES = { contentType: '', ttlSeconds: NONE, expiresAtMs: NONE };

export class Caller extends Exchange implements Logs {
  readonly #service: NodeService;

  constructor(service: NodeService, identity: Identity) {
    super(service, identity);
    this.#service = service;
  }

  state(ref: LogRef): Promise<LogState> {
    const replica = this.#leaderHere(ref, 'describe');
    return replica === null ? this.#settledState(ref) : Promise.resolve(stateOf(ref.log, replica));
  }

  /** The content type is a log's first entry. A follower that has none may only not have got it yet. */
  async #settledState(ref: LogRef): Promise<LogState> {
    const isSettled = (state: LogState): boolean => state.contentType !== '' || state.nextOffset > 0;
    const first = await this.#knownState(ref);
    if (isSettled(first)) return first;
    try {
      return await this.#confirm(ref, first);
    } catch (error) {
      const later = await this.#knownState(ref);
      if (isSettled(later)) return later;
      throw error;
    }
  }

  async confirmedState(ref: LogRef): Promise<LogState> {
    return this.#confirm(ref, await this.#knownState(ref));
  }

  async #knownState(ref: LogRef): Promise<LogState> {
    const { payload } = await this.#send(Op.DESCRIBE_STREAM, messages.describeLogRequest, ref);
    const { committedEnd, closed, ...rest } = stream.describeStreamResponse.read(payload);
    return { ...rest, log: ref.log, nextOffset: committedEnd, closed: closed !== 0 };
  }

  /** The state once this node's replica has all that its leader had committed at the call. */
  async #confirm(ref: LogRef, known: LogState): Promise<LogState> {
    const service = this.#service;
    if (service.parts.directory.cluster === null) return known;
    const place = service.find(ref.log, known.logUid.toString('hex'));
    // Then another node has answered, and only the leader does.
    if (place !== null && service.forwarder.mustPass(Op.DESCRIBE_STREAM, place)) return known;
    const replica = place?.here?.replica;
    if (replica == null) return this.#knownState(ref);
    const client = this.attachment as Client;
    const deadlineMs = service.clockMs + CONFIRM_MS;
    try {
      await this.call((id) => {
        const done = (): void => this.settle(id, undefined);
        new LinearizableRead(client, replica, Op.DESCRIBE_STREAM, id, deadlineMs, done).advance();
      });
    } catch (error) {
      // A log that was deleted meanwhile may have a successor.
      if (!hasCode(error, ErrorCode.LOG_NOT_FOUND)) throw withoutEffect(error);
    }
    return this.#knownState(ref);
  }

  async describe(ref: LogRef): Promise<LogInfo> {
    const { payload } = await this.#send(Op.DESCRIBE_LOG, messages.describeLogRequest, ref);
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
    if (retainBytes !== NONE || retainMs !== NONE || compressions !== 0) {
      const request = { log, logUid, retainBytes, retainMs, compressions, replication: 0 } as const;
      await this.#send(Op.ALTER_LOG, messages.alterLogRequest, request);
    }
    if (budgetBytes === NONE && dropRead === NONE) return;
    // ALTER_BUFFER carries no log_uid.
    if (logUid !== undefined) await this.#knownState({ log, logUid });
    await this.#send(Op.ALTER_BUFFER, stream.alterBufferRequest, { log, budgetBytes, dropRead });
  }

  async delete(ref: LogRef): Promise<void> {
    await this.#send(Op.DELETE_LOG, messages.deleteLogRequest, ref);
  }

  append(ref: LogRef, { batch, note, expectedOffset }: Append): Promise<AppendStreamResponse> {
    const request = { log: ref.log, logUid: ref.logUid, batch, note, expectedOffset };
    // Making and closing a stream are audited, so they take the long way.
    const replica = note.made === null && !note.closes ? this.#leaderHere(ref, 'produce') : null;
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

  streamAck(id: number, answer: AppendStreamResponse): void {
    this.settle(id, answer);
  }

  async read(ref: LogRef, start: ReadStart, limits: ReadLimits): Promise<ReadResult> {
    // A single node needs nobody's word. Nor is anything served from `next` before the leader has spoken.
    if (this.#service.parts.directory.cluster === null) return this.#fetch(ref, start, limits, 0, true);
    if (start.from === From.NEXT) return this.#fetch(ref, start, limits, FETCH_LINEARIZABLE, true);
    const atOnce = { maxBytes: limits.maxBytes, waitMs: 0 };
    const known = await this.#fetch(ref, start, atOnce, 0, false);
    const end = endOf(known);
    if (end < known.committedEnd) return known;
    const hasRecords = end > known.startOffset;
    try {
      return await this.#fetch(ref, start, hasRecords ? atOnce : limits, FETCH_LINEARIZABLE, true);
    } catch (error) {
      if (hasRecords && error instanceof ProtocolError && error.retriable) return known;
      throw error;
    }
  }

  async #fetch(
    { log, logUid }: LogRef,
    { from, value = 0, positionName = '' }: ReadStart,
    { maxBytes, waitMs }: ReadLimits,
    flags: number,
    isConfirmed: boolean,
  ): Promise<ReadResult> {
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
    const { payload, data } = await this.#send(Op.FETCH_STREAM, messages.fetchRequest, request);
    // The policy may have changed during the wait.
    if (!this.#service.parts.policy.allows(this.identity, 'consume', log)) {
      const message = `"${this.identity.name}" has lost the right to consume ${log}`;
      throw new ProtocolError(ErrorCode.FORBIDDEN, { message });
    }
    const { startOffset, logStart, committedEnd, closed } = stream.fetchStreamResponse.read(payload);
    return { startOffset, logStart, committedEnd, closed: closed !== 0, batches: data, isConfirmed };
  }

  async positions(ref: LogRef): Promise<PositionInfo[]> {
    const { payload, earlier } = await this.#send(Op.LIST_POSITIONS, messages.listPositionsRequest, ref);
    return [...earlier, payload].flatMap((page) => messages.listPositionsResponse.read(page).positions);
  }

  async position({ log, logUid }: LogRef, name: string): Promise<number> {
    const { payload } = await this.#send(Op.GET_POSITION, messages.getPositionRequest, { log, logUid, name });
    return messages.getPositionResponse.read(payload).offset;
  }

  async putPosition({ log, logUid }: LogRef, name: string, offset: number, expected: number): Promise<void> {
    await this.#send(Op.PUT_POSITION, messages.putPositionRequest, { log, logUid, name, offset, expected });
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

  /** The replica, if it takes writes now and there is nothing to refuse, count or wait for. */
  #leaderHere({ log, logUid }: LogRef, action: Action): LogReplica | null {
    const { directory, policy, quotas } = this.#service.parts;
    // A node of a cluster may be out of service, which the handlers know.
    if (directory.cluster !== null) return null;
    const replica = directory.find(log)?.here?.replica;
    if (replica == null || replica.condition.writes !== 0 || quotas !== null || this.dead) return null;
    if (logUid !== undefined && logUid !== replica.uid && !logUid.equals(replica.uid)) return null;
    return policy.allows(this.identity, action, log) ? replica : null;
  }
}

function stateOf(log: string, replica: LogReplica): LogState {
  const { contentType, ttlSeconds, expiresAtMs } = propertiesOf(replica) ?? NO_PROPERTIES;
  const { rules, closed } = replica.state.stream;
  const { uid: logUid, logStart, committedEnd: nextOffset } = replica;
  const bytes = replica.log.sizeBytes;
  return { log, logUid, logStart, nextOffset, bytes, rules, closed, contentType, ttlSeconds, expiresAtMs };
}

/** The offset that follows the batches of a read. */
function endOf({ startOffset, batches }: ReadResult): number {
  let end = startOffset;
  for (const run of batches) {
    for (let at = 0; at < run.length; at += batchSize(run, at))
      end = baseOffset(run, at) + batchCount(run, at);
  }
  return end;
}

function hasCode(error: unknown, code: ErrorCode): boolean {
  return error instanceof ProtocolError && error.status === code;
}

/** TIMEOUT says that a request may have had its effect, and a confirmation has none. */
function withoutEffect(error: unknown): unknown {
  if (!hasCode(error, ErrorCode.TIMEOUT)) return error;
  const message = "this node has not caught up with the log's leader: try again, or ask another node";
  return new ProtocolError(ErrorCode.BEHIND, { message });
}
