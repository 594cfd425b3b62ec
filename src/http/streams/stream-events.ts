// Serves a stream as server-sent events (Durable Streams §5.7, and the HTML standard's EventSource).
//
// Invariants: the response headers are written after the first read, so an error gets its proper status. The
// id of every event is the offset that follows it, so a browser that reconnects sees no gaps or duplicates.
import { setTimeout as sleep } from 'node:timers/promises';
import { ProtocolError } from '../../wire/errors.ts';
import { From } from '../../wire/ops.ts';
import type { ReadStart } from '../../wire/session/logs.ts';
import { answer, beginAnswer } from '../answer.ts';
import type { Call } from '../call.ts';
import type { Chunk } from '../chunk.ts';
import { WORK_MS_MAX } from '../deadlines.ts';
import { errorEvent } from '../event-source.ts';
import { HttpError, httpErrorOf } from '../http-error.ts';
import type { Headers } from '../http-error.ts';
import { eventEncoder } from './stream-encoders.ts';
import { formatOf } from './stream-format.ts';
import { formatOffset, nextCursor } from './stream-offset.ts';
import { offsetAsked, type OpenStream, type StreamOpener } from './stream-read.ts';

/** The response ends after this time, and the client reconnects. */
const EVENTS_MS = 60_000;
/** A quiet stream sends a comment this often, because proxies close connections that are silent. */
const HEARTBEAT_MS = 10_000;
const HEARTBEAT = Buffer.from(':\n\n');
/** How long a reader pauses when the outgoing budget is exhausted. */
const PAUSE_MS = 250;
/** The suffix of the id of the event that reports that the stream is closed. */
const CLOSED_SUFFIX = ':closed';

export async function sendEvents(call: Call, open: StreamOpener): Promise<void> {
  const { request, response, query } = call;
  const asked = offsetAsked(query, true);
  const lastId = String(request.headers['last-event-id'] ?? '');
  const hasSeenEnd = lastId.endsWith(CLOSED_SUFFIX);
  try {
    call.willWait(HEARTBEAT_MS);
    const wanted = hasSeenEnd ? lastId.slice(0, -CLOSED_SUFFIX.length) : lastId || asked;
    const stream = await open(wanted);
    // 204 is the only response that stops an EventSource from reconnecting without being an error.
    if (hasSeenEnd && stream.state.closed) return answer(response, 204, { 'Stream-Closed': 'true' });
    await follow(call, stream);
  } catch (error) {
    const refusal = error instanceof ProtocolError ? httpErrorOf(error, true) : error;
    if (!(refusal instanceof HttpError)) throw error;
    // An EventSource stops permanently on any status other than 200, even on a temporary 503.
    if (!response.headersSent && lastId !== '' && refusal.status === 503) beginEvents(call, false);
    if (!response.headersSent) throw refusal;
    response.write(errorEvent(call.ports.redact?.(refusal) ?? refusal));
  }
  response.end();
}

/**
 * Sends records, each chunk followed by the client's offset, until the stream is closed, EVENTS_MS has
 * passed, the client disconnects or the server shuts down.
 */
async function follow(call: Call, stream: OpenStream): Promise<void> {
  const { response, ports, logs } = call;
  const untilMs = ports.nowMs() + EVENTS_MS;
  let { start } = stream;
  // The first read does not wait, so the client learns its offset immediately. It is also told when it has
  // caught up.
  let isAtEnd = false;
  let isUpToDate = false;
  do {
    const waitMs = isAtEnd ? Math.max(0, Math.min(HEARTBEAT_MS, untilMs - ports.nowMs())) : 0;
    // After its wait, a read may be queued behind those of the stream's other readers.
    call.willWait(HEARTBEAT_MS + WORK_MS_MAX);
    const chunk: Chunk | null = await sendNext(call, stream, start, waitMs, isUpToDate);
    if (chunk === null) {
      await sleep(PAUSE_MS * (1 + ports.random()));
      continue;
    }
    if (chunk.closed) return;
    isAtEnd = chunk.nextOffset >= chunk.committedEnd;
    isUpToDate = chunk.upToDate;
    start = { from: From.OFFSET, value: chunk.nextOffset };
  } while (ports.nowMs() < untilMs && !logs.draining && !response.destroyed);
  if (!response.headersSent) beginEvents(call, false);
}

/**
 * Performs one read and sends its events. Returns null if the outgoing budget has no room. This is a separate
 * function so that a waiting reader holds no references to its previous records.
 */
async function sendNext(
  call: Call,
  stream: OpenStream,
  start: ReadStart,
  waitMs: number,
  wasUpToDate: boolean,
): Promise<Chunk | null> {
  const { state } = stream;
  const encoded = await stream.read(start, waitMs).then((read) => {
    call.identifyAgain();
    return call.encodeIfRoom(read, eventEncoder(state));
  });
  if (encoded === null) return null;
  try {
    const { chunk, bytes } = encoded;
    if (!call.response.headersSent) beginEvents(call, formatOf(state.contentType).base64);
    const control = Buffer.from(controlEvent(call, formatOffset(state.logUid, chunk.nextOffset), chunk));
    const hasNews = waitMs === 0 || chunk.closed || chunk.upToDate !== wasUpToDate;
    await call.write(
      chunk.nextOffset > chunk.startOffset ? [bytes, control] : [hasNews ? control : HEARTBEAT],
    );
    return chunk;
  } finally {
    encoded.release();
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
