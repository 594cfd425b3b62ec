// The private requests of this node's HTTP side (wire/stream.ts): append records and what HTTP sets, describe a log as a
// stream, and read one that may be closed. Unlike a connection, the HTTP side leaves the payload as it is, so batches
// are not copied while a log is being opened.
import { propertiesOf } from '../replica/streams.ts';
import type { Reader, Writer } from '../wire/bytes.ts';
import { NONE } from '../wire/limits.ts';
import { describeLogRequest, fetchRequest } from '../wire/messages.ts';
import { Op } from '../wire/ops.ts';
import { alterBufferRequest, appendStreamRequest, describeStreamResponse, fetchStreamResponse } from '../wire/stream.ts';
import type { Client } from './client.ts';
import { Fetch } from './fetch.ts';
import type { Handlers, NodeService } from './service.ts';

export const STREAMS: Handlers = { [Op.APPEND_STREAM]: append, [Op.DESCRIBE_STREAM]: describe, [Op.FETCH_STREAM]: fetch, [Op.ALTER_BUFFER]: alterBuffer };

const NO_BATCHES = Buffer.alloc(0);

function append(service: NodeService, client: Client, id: number, payload: Reader): void {
  const request = appendStreamRequest.read(payload);
  const action = request.note.made === null ? 'produce' : 'manage';
  service.withLog(client, Op.APPEND_STREAM, id, request.log, request.logUid, action, (log, { deadlineMs }) => {
    log.writes.appendStream(client.session, id, request, deadlineMs);
  });
}

function alterBuffer(service: NodeService, client: Client, id: number, payload: Reader): void {
  const request = alterBufferRequest.read(payload);
  service.withLog(client, Op.ALTER_BUFFER, id, request.log, undefined, 'manage', (log, { deadlineMs }) => {
    log.writes.alterBuffer(client.session, id, request, deadlineMs);
  });
}

function describe(service: NodeService, client: Client, id: number, payload: Reader): void {
  const { log: name, logUid } = describeLogRequest.read(payload);
  service.withLog(client, Op.DESCRIBE_STREAM, id, name, logUid, 'describe', (log) => {
    const { condition, uid, logStart, committedEnd, state } = log;
    if (condition.reads !== 0) return client.fail(id, Op.DESCRIBE_STREAM, condition.reads, { message: condition.message });
    const properties = propertiesOf(log) ?? { contentType: '', ttlSeconds: NONE, expiresAtMs: NONE };
    const answer = { logUid: uid, logStart, committedEnd, closed: state.stream.closed ? 1 : 0, ...properties, bytes: log.figures.bytes, rules: state.stream.rules };
    client.session.reply(id, Op.DESCRIBE_STREAM, (w) => describeStreamResponse.write(w, answer));
  });
}

function fetch(service: NodeService, client: Client, id: number, payload: Reader): void {
  const request = fetchRequest.read(payload);
  const nowMs = service.clockMs;
  service.withLog(client, Op.FETCH_STREAM, id, request.log, request.logUid, 'consume', (log) => {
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
    const { logStart, committedEnd } = this.replica;
    fetchStreamResponse.write(w, { startOffset, logStart, committedEnd, closed: this.isOver ? 1 : 0, batches: NO_BATCHES });
  }
}
