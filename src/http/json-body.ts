// JSON in the body of a request. It is read in place, since JSON.parse takes twenty times a text's size in
// heap.
import { isUtf8 } from 'node:buffer';
import { JsonError, kindOf, partsOf, readJson } from '../text/json.ts';
import type { JsonValue } from '../text/json.ts';
import { BATCH_RECORDS_MAX } from '../wire/limits.ts';
import { HttpError } from './http-error.ts';
import { tooManyRecords } from './new-batch.ts';

/** `what` names the bytes in the error. Throws HttpError 400. */
export function jsonOf(bytes: Buffer, what: string): JsonValue {
  if (!isUtf8(bytes)) throw new HttpError(400, `${what} is not JSON: it is not UTF-8`);
  try {
    return readJson(bytes);
  } catch (error) {
    if (!(error instanceof JsonError)) throw error;
    throw new HttpError(400, `${what} is not JSON: ${error.message} (byte ${error.at + 1})`);
  }
}

/** The elements of an array, or the one value. Throws HttpError 413 for more than a batch can hold. */
export function itemsOf(value: JsonValue): JsonValue[] {
  if (kindOf(value) !== 'array') return [value];
  const items = partsOf(value, BATCH_RECORDS_MAX);
  if (items.length > BATCH_RECORDS_MAX) throw tooManyRecords();
  return items;
}
