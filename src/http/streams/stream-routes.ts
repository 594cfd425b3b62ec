// Serves logs as streams at /v1/stream/NAME. This implements the published Durable Streams protocol, and is
// also the simple interface for curl.
import type { IncomingMessage } from 'node:http';
import { isTls } from '../../tls/node-tls.ts';
import type { LogRef } from '../../wire/session/logs.ts';
import { hasDueHeader, refuseDueTime } from '../schedules/add.ts';
import { answer, answerJson } from '../answer.ts';
import type { Call, Methods } from '../call.ts';
import { checkConditions, isConditional, isUnchanged } from '../conditions.ts';
import { HttpError } from '../http-error.ts';
import type { Headers } from '../http-error.ts';
import { bufferChangeOf, describeBuffer } from './stream-buffer.ts';
import { bodyEncoder } from './stream-encoders.ts';
import { sendEvents } from './stream-events.ts';
import { formatOf } from './stream-format.ts';
import { propertyHeaders } from './stream-headers.ts';
import { formatOffset, formatTag, nextCursor, type StreamInfo, tagsOf } from './stream-offset.ts';
import { logOpener, offsetAsked, type StreamOpener } from './stream-read.ts';
import { appendTo, makeStream } from './stream-write.ts';

/** How long a long-poll waits for a record. */
const LONG_POLL_MS = 15_000;

export const STREAM: Methods = {
  GET: (call) => (call.query.has('buffer') ? buffer(call) : getStream(call, logOpener(call))),
  HEAD: async (call) => answerHead(call, await call.logs.confirmedState({ log: call.log })),
  async PUT(call) {
    const { status, headers } = await makeStream(call, await call.body(), urlOf(call.request));
    answer(call.response, status, headers);
  },
  async POST(call) {
    if (!call.logs.mayAppend(call.log)) await call.logs.refuseAppend(call.log);
    refuseForeignConditions(call);
    refuseDueTime(call.query.has('after') || call.query.has('at') || hasDueHeader(call.request.headers));
    const { status, headers } = await appendTo(call, await call.body());
    answer(call.response, status, headers);
  },
  async PATCH(call) {
    const change = bufferChangeOf(call.query);
    await call.logs.alter(await targetOf(call), change);
    await buffer(call);
  },
  async DELETE(call) {
    if (call.query.has('buffer') || call.query.has('offset')) {
      throw new HttpError(
        400,
        'DELETE deletes the entire log; to delete a part, see sidelog log trim and log buffer',
      );
    }
    await call.logs.delete(await targetOf(call));
    answer(call.response, 204);
  },
};

export async function getStream(call: Call, open: StreamOpener): Promise<void> {
  const { request, response, query, ports } = call;
  const live = query.get('live');
  if (live === 'sse') return sendEvents(call, open);
  if (live !== null && live !== 'long-poll')
    throw new HttpError(400, 'live is not accepted; expected long-poll or sse');
  const wanted = offsetAsked(query, live !== null);
  if (live !== null) call.willWait(LONG_POLL_MS);
  const stream = await open(wanted);
  const { state, start } = stream;
  const waitMs = live === null ? 0 : LONG_POLL_MS;
  const { chunk, bytes } = await call.encode(stream.read.bind(stream), { start, waitMs }, bodyEncoder(state));
  const headers: Headers = {
    'Stream-Next-Offset': formatOffset(state.logUid, chunk.nextOffset, chunk.lastTerm),
  };
  if (chunk.upToDate) headers['Stream-Up-To-Date'] = 'true';
  if (chunk.closed) headers['Stream-Closed'] = 'true';
  if (live !== null)
    headers['Stream-Cursor'] = nextCursor(query.get('cursor'), ports.nowMs(), ports.random());
  if (live !== null && chunk.nextOffset === chunk.startOffset) return answer(response, 204, headers);
  // "now" refers to a different offset each time, so its response gets no ETag.
  if (wanted !== 'now') {
    const tag = formatTag(state.logUid, chunk.startOffset, chunk.nextOffset, chunk.closed, chunk.lastTerm);
    headers.ETag = `"${tag}"`;
    // A 304 tells the client that its copy is current, so a node that may lack records must not send it.
    const isCertain = chunk.upToDate || chunk.nextOffset < chunk.committedEnd;
    if (isCertain && isUnchanged(request.headers, (sent) => sent === tag))
      return answer(response, 304, headers);
  }
  headers['Content-Type'] = formatOf(state.contentType).type;
  call.answerEncoded(headers, [bytes]);
}

export function answerHead({ request, response }: Call, state: StreamInfo): void {
  const { logUid, logStart, nextOffset, lastTerm, closed } = state;
  answer(response, isUnchanged(request.headers, tagsOf(state)) ? 304 : 200, {
    'Content-Type': formatOf(state.contentType).type,
    'Stream-Next-Offset': formatOffset(logUid, nextOffset, lastTerm),
    ETag: `"${formatTag(logUid, logStart, nextOffset, closed, lastTerm)}"`,
    ...(closed ? { 'Stream-Closed': 'true' } : {}),
    ...propertyHeaders(state),
  });
}

async function buffer({ response, logs, log }: Call): Promise<void> {
  answerJson(response, 200, describeBuffer(await logs.state({ log })));
}

/** Checks the request's preconditions, and returns the log to change. */
async function targetOf(call: Call): Promise<LogRef> {
  const { request, logs, log } = call;
  refuseForeignConditions(call);
  if (!isConditional(request.headers)) return { log };
  const state = await logs.confirmedState({ log });
  checkConditions(request.headers, tagsOf(state));
  return state;
}

/**
 * Rejects the conditions of /v1/logs/. Other unknown parameters are ignored here, but a condition must not
 * be.
 */
export function refuseForeignConditions({ query }: Call): void {
  if (query.has('unchangedSince'))
    throw new HttpError(400, 'a stream has no conditions on keys: use /v1/logs/NAME/records');
  if (!query.has('logUid') && !query.has('expectedOffset')) return;
  throw new HttpError(
    400,
    'logUid and expectedOffset are for /v1/logs/: here it is If-Match, or Stream-Expected-Offset',
  );
}

export function urlOf({ socket, headers, url }: IncomingMessage): string {
  return `${isTls(socket) ? 'https' : 'http'}://${headers.host}${url!.split('?', 1)[0]}`;
}
