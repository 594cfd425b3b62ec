// Building blocks for the paths of the OpenAPI document.
import { JSON_TYPE } from '../answer.ts';
import type { Fields, Schema } from '../fields.ts';
import { NAME, ref } from './schemas.ts';

export const ERRORS: Readonly<Record<number, string>> = {
  400: 'The request is wrong.',
  401: 'The token or certificate is missing, or not trusted.',
  403: 'Not permitted to this client, origin or transport; or the producer has begun a later epoch.',
  404: 'There is no such log, position, group or cron.',
  408: 'The body came too slowly.',
  409: 'The log, position, group or claim is not as the request expects it.',
  410: 'These records were deleted, or the log has another logUid.',
  412: 'If-Match or If-None-Match does not hold.',
  413: 'The body is too large, or has too many records.',
  415: 'Content-Type or Content-Encoding is not accepted.',
  421: 'The server does not know this Host name.',
  422: 'The Idempotency-Key or appendId was already used for a different request.',
  500: 'Records are damaged, or the disk has failed.',
  503: 'The server is temporarily unavailable, and nothing has changed. Try again after Retry-After seconds.',
  504: 'The request may have had its effect.',
  507: 'The disk is full, or the log has used up its budget.',
};

const ALWAYS = [400, 401, 403, 421, 503];
export const OF_READS = [404, 410, 500];
export const OF_CHANGES = [...OF_READS, 409, 412, 504, 507];
export const OF_BODIES = [...OF_CHANGES, 408, 413, 415];

export const json = (schema: Schema): object => ({ [JSON_TYPE]: { schema } });
export const ok = (description: string, name: string): object => ({ description, content: json(ref(name)) });
export const bodyOf = (name: string, required: boolean): object => ({ required, content: json(ref(name)) });
export const inPath = (name: string, schema: Schema, example: string): object => ({
  name,
  in: 'path',
  required: true,
  schema,
  example,
});

export function inQuery(fields: Fields): object[] {
  return Object.entries(fields).map(([name, { schema }]) => {
    const { description, ...rest } = schema;
    return { name, in: 'query', description, schema: rest };
  });
}

export function responses(successes: Record<number, object>, errors: readonly number[]): object {
  const refusals = [...ALWAYS, ...errors].map((status) => [
    status,
    { $ref: `#/components/responses/${status}` },
  ]);
  return { ...successes, ...Object.fromEntries(refusals) };
}

export const LOG_NAME = inPath('log', NAME, 'default');
