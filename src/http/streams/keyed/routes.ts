// Serves Durable Streams under a key, at /v1/stream/LOG/KEY. This file is loaded at the first such request.
import { answer } from '../../answer.ts';
import type { Call, Methods } from '../../call.ts';
import { HttpError } from '../../http-error.ts';
import { hasDueHeader, refuseDueTime } from '../../schedules/add.ts';
import { refuseForeignConditions, urlOf } from '../stream-routes.ts';
import { readKeyStream } from './read.ts';
import { keyOf, refuseBuffer } from './request.ts';
import { appendToKeyStream, createKeyStream, deleteKeyStream } from './write.ts';

export const KEY_STREAM: Methods = {
  GET: (call) => readKeyStream(call, keyOf(call), { renews: true }),
  HEAD: (call) => readKeyStream(call, keyOf(call), { renews: false }),
  async PUT(call) {
    const key = checkWrite(call);
    if (!call.logs.mayAppend(call.log)) await call.logs.refuseAppend(call.log);
    const { status, headers } = await createKeyStream(call, key, await call.body(), urlOf(call.request));
    answer(call.response, status, headers);
  },
  async POST(call) {
    const key = checkWrite(call);
    if (!call.logs.mayAppend(call.log)) await call.logs.refuseAppend(call.log);
    const { status, headers } = await appendToKeyStream(call, key, await call.body());
    answer(call.response, status, headers);
  },
  async DELETE(call) {
    const key = checkWrite(call);
    if (call.query.has('offset'))
      throw new HttpError(400, 'DELETE deletes the whole stream, so it must have no offset');
    await deleteKeyStream(call, key);
    answer(call.response, 204);
  },
};

/** Refuses the options that a write must not ignore, and returns the stream's key. */
function checkWrite(call: Call): Buffer {
  const { query, request } = call;
  refuseBuffer(call);
  refuseForeignConditions(call);
  refuseDueTime(query.has('after') || query.has('at') || hasDueHeader(request.headers));
  if (request.headers['idempotency-key'] !== undefined) {
    const advice = 'use Producer-Id, Producer-Epoch and Producer-Seq';
    throw new HttpError(400, `a stream under a key does not support Idempotency-Key: ${advice}`);
  }
  return keyOf(call);
}
