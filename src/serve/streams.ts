// The private requests of this node's HTTP side (wire/streams/stream.ts): append records and what HTTP sets, describe a log as a
// stream, and read one that may be closed. Unlike a connection, the HTTP side leaves the payload as it is, so batches
// are not copied while a log is being opened.
import { partitionOfLog } from '../node/topics.ts';
import { keyWindowOf } from '../replica/idempotency.ts';
import { COMPACTION, isCompacted, notWhileCompacted } from '../replica/modules/compaction/compaction.ts';
import { refusalByGrowth } from '../replica/modules/kafka/growth.ts';
import { isMirrorLoading } from '../replica/modules/mirror.ts';
import { kafkaRangeOf } from '../replica/modules/kafka/record-order.ts';
import { hasKeyIndex } from '../replica/modules/key-index.ts';
import { termBefore } from '../replica/read.ts';
import type { LogReplica } from '../replica/replica.ts';
import { propertiesOf } from '../replica/streams.ts';
import type { Reader, Writer } from '../wire/bytes.ts';
import { NONE } from '../wire/limits.ts';
import { fetchRequest } from '../wire/messages.ts';
import { Op } from '../wire/ops.ts';
import {
  alterBufferRequest, appendStreamRequest, describeStreamRequest, describeStreamResponse, fetchStreamResponse,
} from '../wire/streams/stream.ts';
import type { Client } from './client.ts';
import { CONFIRM_MS, Fetch } from './reads/fetch.ts';
import { LinearizableRead } from './reads/reads.ts';
import type { Handlers, NodeService } from './service.ts';
import { invalidTopic } from './topics/refusals.ts';

export const STREAMS: Handlers = { [Op.APPEND_STREAM]: append, [Op.DESCRIBE_STREAM]: describe, [Op.FETCH_STREAM]: fetch, [Op.ALTER_BUFFER]: alterBuffer };

const NO_BATCHES = Buffer.alloc(0);

function append(service: NodeService, client: Client, id: number, payload: Reader): void {
  const request = appendStreamRequest.read(payload);
  const action = request.note.made === null ? 'produce' : 'manage';
  service.withLog(client, Op.APPEND_STREAM, id, request.log, request.logUid, action, (log, { deadlineMs }) => {
    const changesKind = request.note.made !== null || request.note.closes;
    if (changesKind && isCompacted(log)) {
      return client.refuse(id, Op.APPEND_STREAM, notWhileCompacted(log.name, 'be a stream or be closed'));
    }
    if (changesKind && (log.descriptor.settings.isGrown || partitionOfLog(log.descriptor) !== null)) {
      const message = `${log.name} is a partition of a topic, so it cannot be a stream or be closed`;
      return client.refuse(id, Op.APPEND_STREAM, invalidTopic(message));
    }
    const refusal = changesKind && log.condition.writes === 0 ? refusalByGrowth(log) : null;
    if (refusal !== null) return client.refuse(id, Op.APPEND_STREAM, refusal);
    if (request.note.closes && !log.state.stream.closed) {
      service.parts.judged(client.session.identity, Op.APPEND_STREAM, request.log, true, 'close');
    }
    log.writes.appendStream(client.session, id, request, deadlineMs);
  });
}

function alterBuffer(service: NodeService, client: Client, id: number, payload: Reader): void {
  const request = alterBufferRequest.read(payload);
  service.withLog(client, Op.ALTER_BUFFER, id, request.log, request.logUid, 'manage', (log, { deadlineMs }) => {
    if (request.dropRead !== NONE && request.dropRead !== 0 && isCompacted(log)) {
      return client.refuse(id, Op.ALTER_BUFFER, notWhileCompacted(log.name, 'delete the records that were read', 'drop_read'));
    }
    log.writes.alterBuffer(client.session, id, request, deadlineMs);
  });
}

function describe(service: NodeService, client: Client, id: number, payload: Reader): void {
  const request = describeStreamRequest.read(payload);
  const { log: name, logUid, confirm } = request;
  service.withLog(client, Op.DESCRIBE_STREAM, id, name, logUid, 'describe', (log) => {
    const { condition, group } = log;
    const mayBeReplaced = service.parts.directory.cluster !== null || log.context.offsite?.holdsAcks === true;
    const isAsked = confirm === 1 && mayBeReplaced;
    const mustAsk = isAsked || (log.mayLackAcked && !group.isCutOff);
    // A log whose state is damaged confirms nothing, and its records can still be read.
    if (!mustAsk || condition.stateReads !== 0) return answerDescribe(client, id, log);
    const answer = (): void => {
      if (log.seal !== 'committed') return answerDescribe(client, id, log);
      // The confirmation has brought the entry that ends the log. Another log may have its name by now.
      client.askAgain(id, Op.DESCRIBE_STREAM, (w) => describeStreamRequest.write(w, request));
    };
    new LinearizableRead(client, log, Op.DESCRIBE_STREAM, id, service.clockMs + CONFIRM_MS, answer).advance();
  });
}

function answerDescribe(client: Client, id: number, log: LogReplica): void {
  const { condition, uid, logStart, committedEnd, state: { stream } } = log;
  const op = Op.DESCRIBE_STREAM;
  if (condition.reads !== 0) return client.fail(id, op, condition.reads, { message: condition.message });
  const answer = {
    logUid: uid, logStart, committedEnd, closed: stream.closed ? 1 : 0,
    ...(propertiesOf(log) ?? { contentType: '', ttlSeconds: NONE, expiresAtMs: NONE }),
    bytes: log.figures.bytes, rules: stream.rules, unconfirmed: log.isUnconfirmed ? 1 : undefined,
    idempotencyWindowMs: keyWindowOf(log), keyIndex: hasKeyIndex(log.state.modules) ? 1 : undefined,
    compact: log.state.modules.has(COMPACTION) || undefined, kafkaRange: kafkaRangeOf(log.state),
    mirrorLoading: isMirrorLoading(log),
    lastTerm: termBefore(log, committedEnd),
  };
  client.session.reply(id, op, (w) => describeStreamResponse.write(w, answer));
}

function fetch(service: NodeService, client: Client, id: number, payload: Reader): void {
  const request = fetchRequest.read(payload);
  const nowMs = service.clockMs;
  service.withLog(client, Op.FETCH_STREAM, id, request.log, request.logUid, 'read', (log) => {
    const read = new StreamFetch(client, log, id, request, nowMs);
    client.fetches.set(id, read);
    read.advance();
  });
}

/** At the end of a closed log it does not wait, and it says that the log is closed. */
class StreamFetch extends Fetch {
  protected override readonly op = Op.FETCH_STREAM;

  protected override get isOver(): boolean {
    return this.replica.state.stream.closed;
  }

  protected override writeHead(w: Writer, startOffset: number): void {
    const { logStart, committedEnd, isUnconfirmed, group } = this.replica;
    const unconfirmed = (this.ticket === 0 ? isUnconfirmed : !group.isInTouch) ? 1 : undefined;
    const closed = this.isOver ? 1 : 0;
    const prevTerm = termBefore(this.replica, startOffset);
    const head = { startOffset, logStart, committedEnd, closed, unconfirmed, prevTerm };
    fetchStreamResponse.write(w, { ...head, kafkaRange: kafkaRangeOf(this.replica.state), batches: NO_BATCHES });
  }
}
