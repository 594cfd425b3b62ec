// POST or PUT /v1/spool/LOG/PATH: stores a request as one record, for a forward to deliver. An application
// only changes one URL, and needs to know nothing about sidelog.
//
// Invariant: success is returned only after the sync, and a failure that may be temporary is a 503 with
// Retry-After. Exporters drop their data after most other statuses, including 500 and 507.
import { ErrorCode, hasCode, ProtocolError } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import { Durability } from '../../wire/ops.ts';
import {
  DEFAULT_SPOOL,
  isKept,
  isKeptIfSpooled,
  METHOD_HEADER,
  PATH_HEADER,
  pathFault,
  QUERY_HEADER,
  SPOOLED_HEADER,
  type SpoolSettings,
} from '../../wire/forwards/spooled.ts';
import { NO_NOTE, Outcome } from '../../wire/streams/stream.ts';
import { answer, JSON_TYPE } from '../answer.ts';
import type { Call, Methods } from '../call.ts';
import { HttpError, httpErrorOf } from '../http-error.ts';
import { batchOf } from '../new-batch.ts';
import { dueInHeaders, schedule } from '../schedules/add.ts';
import { mediaTypeOf } from '../streams/stream-format.ts';
import { refusalOf } from '../streams/stream-write.ts';
import { digestOf } from '../../wire/idempotency.ts';
import type { Headers } from '../http-error.ts';
import type { Idempotency } from '../logs/idempotency.ts';
import { appendOnce, idempotencyOf, keyHeaders } from '../logs/idempotency.ts';
import { readSpooledBody, recordOf } from './large-body.ts';

const PROTOBUF_TYPE = 'application/x-protobuf';

export const SPOOL: Methods = { POST: spool, PUT: spool };

async function spool(call: Call): Promise<void> {
  const { request, ports, log, rest } = call;
  if (!call.logs.mayAppend(log)) await call.logs.refuseAppend(log);
  const fault = rest === '' ? null : pathFault(rest);
  if (fault !== null) throw new HttpError(400, `the path after the log's name is not accepted: ${fault}`);
  const forwarded = call.spool.settingsOf(log);
  const settings = forwarded ?? DEFAULT_SPOOL;
  if (request.method === 'PUT' && !settings.allowsPut) {
    throw new HttpError(409, `log ${log} does not accept PUT: send a POST, or set its forward's allowPut`);
  }
  const due = dueInHeaders(request.headers);
  const value = await readSpooledBody(call);
  const record = await recordOf(call, value, storedHeaders(call, settings));
  const batch = call.keep(batchOf((add) => add(record), NO_NOTE, undefined, ports.maxBatch));
  const isForwarded = forwarded !== undefined;
  try {
    await (isForwarded ? ports.forwards!.ensurePositions(log) : refuseUnsynced(call));
    if (due !== null) {
      const scheduled = await schedule(call, { log }, batch, due, idempotencyOfRequest(call, value));
      return answerStored(call, settings.status ?? 200, scheduled.headers);
    }
    const append = { batch, note: NO_NOTE, expectedOffset: NONE };
    const acked = await appendOnce(call.logs, { log }, append, idempotencyOfRequest(call, value));
    if (acked.outcome > Outcome.DUPLICATE) throw refusalOf(acked, NO_NOTE);
    answerStored(call, settings.status ?? 200, keyHeaders(acked));
  } catch (error) {
    throw error instanceof ProtocolError ? spoolErrorOf(error, log, isForwarded) : error;
  }
}

/**
 * Scopes the key by method and path, because applications may use one key for several paths. The fingerprint
 * excludes headers, because a retry has its own signature and trace.
 */
function idempotencyOfRequest({ request, rest }: Call, body: Buffer): Idempotency | null {
  const fingerprint = (): Buffer => digestOf(`${request.url}\n`, body);
  return idempotencyOf(request.headers, fingerprint, `${request.method} ${rest} `);
}

function answerStored({ request, response }: Call, status: number, headers: Headers): void {
  // OTLP expects an empty message in the same encoding as the request.
  const isProtobuf = mediaTypeOf(request.headers['content-type'] ?? '').endsWith('protobuf');
  if (status === 204) answer(response, status, headers);
  else if (isProtobuf) answer(response, status, { ...headers, 'Content-Type': PROTOBUF_TYPE }, '');
  else answer(response, status, { ...headers, 'Content-Type': JSON_TYPE }, '{}');
}

/** Returns the request's method, path, query and end-to-end headers, without credentials. */
function storedHeaders({ request, rest: path }: Call, settings: SpoolSettings): [string, Buffer][] {
  const { url = '', method, headers } = request;
  const queryAt = url.indexOf('?');
  const texts: [string, string][] = [];
  if (method === 'PUT') texts.push([METHOD_HEADER, method]);
  if (path !== '') texts.push([PATH_HEADER, path]);
  if (queryAt >= 0 && queryAt < url.length - 1) texts.push([QUERY_HEADER, url.slice(queryAt + 1)]);
  const ofConnection = headers.connection?.toLowerCase().split(/\s*,\s*/) ?? [];
  let needsMark = false;
  for (const name in headers) {
    const text = String(headers[name]);
    const isByDefault =
      !isKept(name, DEFAULT_SPOOL) && isKeptIfSpooled(name, text) && !ofConnection.includes(name);
    needsMark ||= isByDefault;
    if (isByDefault || isKept(name, settings)) texts.push([name, text]);
  }
  if (needsMark) texts.push([SPOOLED_HEADER, 'http']);
  return texts.map(([name, text]) => [name, Buffer.from(text, 'latin1')]);
}

/**
 * Requires fsync durability of a log without a forward, which may be an inbox for workers. A forward checks
 * its own log.
 */
async function refuseUnsynced({ logs, log }: Call): Promise<void> {
  if ((await logs.describe({ log })).durability === Durability.FSYNC) return;
  throw new HttpError(409, `log ${log} does not sync before each ack: spool to a log with durability fsync`);
}

function spoolErrorOf(error: ProtocolError, log: string, isForwarded: boolean): HttpError {
  const usual = httpErrorOf(error);
  if (hasCode(error, ErrorCode.LOG_NOT_FOUND) && !isForwarded) {
    const message = `there is no log ${log}: start the server with --forward ${log}=URL`;
    return new HttpError(404, message, {}, usual.facts);
  }
  const lasts = [401, 403, 413, 422].includes(usual.status) || (usual.status < 500 && !isForwarded);
  if (lasts || error.detail.field === 'time') return usual;
  const isUnknown = usual.facts.outcomeUnknown === true;
  const message = isUnknown ? 'the request may or may not have been stored: send it again' : usual.message;
  return new HttpError(503, message, { 'Retry-After': '1', ...usual.headers }, usual.facts);
}
