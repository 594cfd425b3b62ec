// `client.produce` with an idempotency key. Such a request is safe to repeat, so it is sent again after any
// failure that can pass, also when its outcome is unknown.
import type { Writer } from '../wire/bytes.ts';
import { appendOnceRequest, IDEMPOTENCY_KEY_SIZE_MAX, setKeyWindowRequest } from '../wire/idempotency.ts';
import { emptyResponse } from '../wire/messages.ts';
import { Op } from '../wire/ops.ts';
import { bytesOf } from '../wire/record.ts';
import type { CallSpec, ClientContext } from './call.ts';
import { exchange } from './call.ts';
import { TIMEOUT_MS_DEFAULT } from '../wire/limits.ts';

interface Append {
  readonly log: string;
  readonly logUid: Buffer | undefined;
  readonly expectedOffset: number;
  readonly fence: number;
  readonly batch: Buffer;
}

/** @throws TypeError, RangeError */
export function checkIdempotencyKey(field: string, value: unknown): Buffer {
  const key = Buffer.from(bytesOf(field, value));
  if (key.length > 0 && key.length <= IDEMPOTENCY_KEY_SIZE_MAX) return key;
  throw new RangeError(`${field} has ${key.length} bytes; expected 1 to ${IDEMPOTENCY_KEY_SIZE_MAX}`);
}

/** In what the call differs from that of a PRODUCE, whose answer it shares. */
export function withKey(append: Append, key: unknown, timeoutMs: number): Omit<CallSpec<unknown>, 'read'> {
  const request = { ...append, idempotencyKey: checkIdempotencyKey('idempotencyKey', key) };
  return {
    op: Op.APPEND_ONCE,
    write: (w: Writer, grease: number) => appendOnceRequest.write(w, request, grease),
    retry: 'always',
    feature: 'idempotencyKeys',
    timeoutMs: timeoutMs || TIMEOUT_MS_DEFAULT,
  };
}

export async function setKeyWindow(context: ClientContext, log: string, windowMs: number): Promise<void> {
  const how = { op: Op.SET_KEY_WINDOW, request: setKeyWindowRequest, answer: emptyResponse };
  await exchange(context, { ...how, retry: 'always', feature: 'idempotencyKeys' }, { log, windowMs });
}
