// `client.produce` with an idempotency key. The request is safe to repeat, so it is retried after any
// transient failure, even if its outcome is unknown.
import type { Writer } from '../wire/bytes.ts';
import { digestOf, IDEMPOTENCY_KEY_SIZE_MAX } from '../wire/idempotency.ts';
import { evaluate } from '../wire/operation.ts';
import { APPEND_ONCE, SET_KEY_WINDOW } from '../wire/operations/idempotency.ts';
import { ArgumentSizeError, bytesOf } from '../wire/record.ts';
import { untracedRecords } from '../wire/trace-headers.ts';
import type { CallSpec, ClientContext } from './call.ts';
import { TIMEOUT_MS_DEFAULT } from '../wire/limits.ts';
import { invoke } from './invoke.ts';

export interface Append {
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
  throw new ArgumentSizeError(`${field} has ${key.length} bytes; expected 1 to ${IDEMPOTENCY_KEY_SIZE_MAX}`);
}

/** Returns the parts of the call that differ from a PRODUCE. Both ops have the same response. */
export function withKey(
  append: Append,
  batch: Buffer,
  key: unknown,
  timeoutMs: number,
): Omit<CallSpec<unknown>, 'read'> {
  const idempotencyKey = checkIdempotencyKey('idempotencyKey', key);
  const untraced = untracedRecords(batch);
  const fingerprint = untraced === null ? undefined : digestOf(untraced);
  return {
    op: APPEND_ONCE.op,
    write: (w: Writer, grease: number) =>
      APPEND_ONCE.request.write(w, { idempotencyKey, fingerprint, ...append }, grease),
    retry: evaluate(APPEND_ONCE.retry, { idempotencyKey, ...append }),
    feature: 'idempotencyKeys',
    timeoutMs: timeoutMs || TIMEOUT_MS_DEFAULT,
  };
}

export async function setKeyWindow(context: ClientContext, log: string, windowMs: number): Promise<void> {
  await invoke(context, SET_KEY_WINDOW, { log, windowMs });
}
