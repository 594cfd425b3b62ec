// Turns the return value of a handler into the result that its settlement carries.
import { types } from 'node:util';
import {
  EMPTY_RESULT,
  type JobResult,
  limitedResult,
  missingResult,
  ResultKind,
} from '../../wire/groups/job-outcomes.ts';
import { stringifyExactly } from '../json.ts';
import { findLoss } from '../json-loss.ts';
import { warn } from '../warnings.ts';

const JSON_TYPE = /^[^;]*[/+]json\s*(;|$)/i;
const EXACT = Symbol.for('sidelog.exactJson');

/** A result that is already encoded. */
class EncodedResult {
  readonly encoded: JobResult;

  constructor(encoded: JobResult) {
    this.encoded = encoded;
  }
}

/** Returns the value with which a handler stores an HTTP response body: as JSON, as a string or as bytes. */
export function resultOfBody(contentType: string | undefined, body: Buffer): unknown {
  if (body.length === 0) return undefined;
  if (JSON_TYPE.test(contentType ?? ''))
    return new EncodedResult({ resultKind: ResultKind.JSON, result: body });
  const text = /^text\//i.test(contentType ?? '') ? body.toString() : null;
  return new EncodedResult(encodeValue(text !== null && body.equals(Buffer.from(text)) ? text : body));
}

/**
 * Wraps a job's result so that each BigInt in it is stored as a JSON integer.
 * @deprecated A result needs no wrapper for that.
 */
export function exactJson(value: unknown): unknown {
  return { [EXACT]: value, toJSON: () => value };
}

/**
 * Never throws. A value that cannot be stored, or whose content JSON would lose, becomes a missing result, and causes
 * a warning that names the job.
 */
export function encodeResult(value: unknown, jobName: () => string): JobResult {
  if (value === undefined) return EMPTY_RESULT;
  if (value instanceof EncodedResult) return limitedResult(value.encoded);
  const encoded = encodeValue(value);
  if (encoded.resultKind === ResultKind.MISSING)
    warn(`the result of ${jobName()} was dropped: ${encoded.result}`);
  return encoded;
}

function encodeValue(value: unknown): JobResult {
  // In Jest, a Buffer can come from another realm, where `instanceof` does not recognize it.
  if (types.isUint8Array(value))
    return limitedResult({ resultKind: ResultKind.BYTES, result: Buffer.from(value) });
  try {
    const isExact = typeof value === 'object' && value !== null && EXACT in value;
    const json = isExact ? stringifyExactly(value[EXACT]) : stringify(value);
    if (json === undefined) return missingResult(`the result is not JSON: it is a ${typeof value}`);
    const loss = findLoss(isExact ? value[EXACT] : value, json);
    if (loss !== null) throw new TypeError(loss);
    return limitedResult({ resultKind: ResultKind.JSON, result: Buffer.from(json) });
  } catch (error) {
    const reason = error instanceof Error ? error.message : 'it cannot be serialized';
    return limitedResult(missingResult(`the result is not JSON: ${reason}`));
  }
}

/** Few results contain a BigInt, and the others are encoded much faster without a replacer. */
function stringify(value: unknown): string | undefined {
  try {
    return JSON.stringify(value);
  } catch {
    return stringifyExactly(value);
  }
}
