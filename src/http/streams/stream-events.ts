// Serves a stream as server-sent events (Durable Streams §5.7, and the HTML standard's EventSource).
//
// Invariants: the response headers are written after the first read, so an error gets its proper status. The
// id of every event is the offset that follows it, so a browser that reconnects sees no gaps or duplicates.
import { ProtocolError } from '../../wire/errors.ts';
import { From } from '../../wire/ops.ts';
import type { ReadStart } from '../../wire/session/logs.ts';
import { answer, beginAnswer } from '../answer.ts';
import type { Call } from '../call.ts';
import { CHUNK_SIZE, type Chunk } from '../chunk.ts';
import { WORK_MS_MAX } from '../deadlines.ts';
import type { Encoded } from '../encodings.ts';
import { endUnfinished, errorEvent, RETRY_FIELD } from '../event-source.ts';
import { HttpError, httpErrorOf } from '../http-error.ts';
import type { Headers } from '../http-error.ts';
import { isOpen, waitAtGate } from '../readers/event-wait.ts';
import { SHORT_PAGE_SIZE } from '../../memory-gate/ticket.ts';
import { EventEncoder } from './stream-encoders.ts';
import { dataEvent, formatOf } from './stream-format.ts';
import { formatOffset, nextCursor } from './stream-offset.ts';
import { offsetAsked, type OpenStream, type StreamOpener } from './stream-read.ts';
import { findTail } from './stream-tail.ts';
import { NO_TAIL, unsentPart } from './text-boundary.ts';

/** The response ends after this time, and the client reconnects. */
const EVENTS_MS = 60_000;
/** The server is known to be available at that time, so a browser need not wait as long as after an error. */
const RETRY_SOON = 'retry: 250\n\n';
/** A quiet stream sends a comment this often, because proxies close connections that are silent. */
const HEARTBEAT_MS = 10_000;
const HEARTBEAT = Buffer.from(':\n\n');
/** The suffix of the id of the event that reports that the stream is closed. */
const CLOSED_SUFFIX = ':closed';

export async function sendEvents(call: Call, open: StreamOpener): Promise<void> {
  const { request, response, query } = call;
  const lastId = String(request.headers['last-event-id'] || query.get('lastEventId') || '');
  const asked = offsetAsked(query, lastId === '');
  const hasSeenEnd = lastId.endsWith(CLOSED_SUFFIX);
  try {
    call.willWait(HEARTBEAT_MS);
    const wanted = hasSeenEnd ? lastId.slice(0, -CLOSED_SUFFIX.length) : lastId || asked;
    const stream = await open(wanted);
    // 204 is the only response that stops an EventSource from reconnecting without being an error.
    if (hasSeenEnd && stream.state.closed) return answer(response, 204, { 'Stream-Closed': 'true' });
    await new StreamEvents(call, stream, wanted === '-1' ? NO_TAIL : null).send();
  } catch (error) {
    const refusal = error instanceof ProtocolError ? httpErrorOf(error, true) : error;
    if (!(refusal instanceof HttpError)) throw error;
    // An EventSource stops permanently on any status other than 200, even on a temporary 503.
    if (!response.headersSent && lastId !== '' && refusal.status === 503) beginEvents(call, false);
    if (!response.headersSent) throw refusal;
    endUnfinished(response, RETRY_FIELD + errorEvent(call.ports.redact?.(refusal) ?? refusal));
  }
}

class StreamEvents {
  readonly #call: Call;
  readonly #stream: OpenStream;
  #start: ReadStart;
  /** The tail of the text before `#start`, or null if it is unknown. */
  #tail: Buffer | null;
  /** The range of the latest events. */
  #sent: Chunk | null = null;

  constructor(call: Call, stream: OpenStream, tail: Buffer | null) {
    this.#call = call;
    this.#stream = stream;
    this.#start = stream.start;
    this.#tail = tail;
  }

  /**
   * Sends records, each chunk followed by the client's offset. Ends the response when the stream is closed,
   * EVENTS_MS has passed, the client disconnects or the server shuts down.
   */
  async send(): Promise<void> {
    const call = this.#call;
    const { response, ports, ticket } = call;
    const untilMs = ports.nowMs() + EVENTS_MS;
    do {
      if (ticket.isRefused) {
        if (!response.headersSent) {
          this.#begin();
          response.flushHeaders();
        }
        if (!(await waitAtGate(call))) break;
      }
      // The first read does not wait, so the client learns its offset immediately. It is also told when it has
      // caught up.
      const isAtEnd = this.#sent !== null && this.#sent.nextOffset >= this.#sent.committedEnd;
      const mayWait = isAtEnd && ticket.reservedBytes === 0;
      await this.#sendNext(
        mayWait ? Math.max(0, Math.min(HEARTBEAT_MS, untilMs - ports.nowMs())) : 0,
        isAtEnd,
      );
      if (this.#sent?.closed) return void response.end();
    } while (ports.nowMs() < untilMs && isOpen(call));
    this.#begin();
    if (isOpen(call)) response.end(RETRY_SOON);
    else endUnfinished(response, `${RETRY_FIELD}\n`);
  }

  /** This is a separate function, so that a waiting reader holds no references to its previous records. */
  async #sendNext(waitMs: number, isAtEnd: boolean): Promise<void> {
    const call = this.#call;
    const stream = this.#stream;
    const isShort = call.ticket.reservedBytes > 0 || (!isAtEnd && !call.ticket.hasRoom(CHUNK_SIZE));
    // After its wait, a read may be queued behind those of the stream's other readers.
    call.willWait(HEARTBEAT_MS + WORK_MS_MAX);
    const encoded = await stream
      .read(this.#start, waitMs, isShort ? SHORT_PAGE_SIZE : CHUNK_SIZE)
      .then((read) => {
        call.identifyAgain();
        return call.encodeIfRoom(read, new EventEncoder(stream.state, this.#tail));
      });
    if (encoded === null) return;
    try {
      if (encoded.encoder.lacksTail)
        this.#tail = await findTail(call.logs, stream, encoded.chunk.startOffset);
      else await call.write(this.#advance(encoded, waitMs));
    } finally {
      encoded.release();
    }
  }

  /** Moves the reader past a chunk, and returns the events for it. */
  #advance({ chunk, bytes, encoder }: Encoded<EventEncoder>, waitMs: number): Buffer[] {
    const previous = this.#sent;
    const hasRecords = chunk.nextOffset > chunk.startOffset;
    this.#begin();
    this.#sent = chunk;
    this.#start = { from: From.OFFSET, value: chunk.nextOffset, prevTerm: chunk.lastTerm };
    this.#tail = encoder.tail;
    if (!hasRecords && waitMs > 0 && !chunk.closed && chunk.upToDate === previous?.upToDate)
      return [HEARTBEAT];
    const offset = formatOffset(this.#stream.state.logUid, chunk.nextOffset, chunk.lastTerm);
    const parts = hasRecords ? [bytes] : [];
    // The rest of the last character will never arrive, so the client decodes what there is.
    const rest = chunk.closed ? unsentPart(this.#tail ?? NO_TAIL) : NO_TAIL;
    if (rest.length > 0) parts.push(dataEvent(rest, offset));
    const control = controlEvent(this.#call, offset, chunk);
    parts.push(Buffer.from(previous === null ? `${control}${RETRY_FIELD}\n` : control));
    return parts;
  }

  #begin(): void {
    if (!this.#call.response.headersSent)
      beginEvents(this.#call, formatOf(this.#stream.state.contentType).base64);
  }
}

function controlEvent({ query, ports }: Call, offset: string, { upToDate, closed }: Chunk): string {
  const cursor = nextCursor(query.get('cursor'), ports.nowMs(), ports.random());
  const control = {
    streamNextOffset: offset,
    ...(closed ? { streamClosed: true } : { streamCursor: cursor }),
    ...(upToDate ? { upToDate } : {}),
  };
  return `event: control\ndata:${JSON.stringify(control)}\nid: ${offset}${closed ? CLOSED_SUFFIX : ''}\n\n`;
}

function beginEvents({ response }: Call, isBase64: boolean): void {
  const headers: Headers = {
    'Content-Type': 'text/event-stream',
    'Cache-Control': 'no-cache',
    // Without this header, nginx holds events back until its buffer is full.
    'X-Accel-Buffering': 'no',
    Connection: 'close',
  };
  if (isBase64) headers['Stream-SSE-Data-Encoding'] = 'base64';
  beginAnswer(response, 200, headers);
}
