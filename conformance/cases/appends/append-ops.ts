// The three ops that append a batch at most once, described so that one case can test each of them.
import type { Context } from '../../engine/context.ts';
import type { Client } from '../../net/client.ts';
import { type Feature, type InputOf, NONE } from '../../wire/layouts.ts';
import { RECEIPT_FLAGS } from '../../wire/names.ts';
import { appendIf, enableIndex, keyedBatch, UNCOMPRESSED_ONLY } from '../keys/indexed-log.ts';

export type AppendRequest = InputOf<'APPEND_ORIGIN'> & InputOf<'APPEND_ONCE'> & InputOf<'APPEND_IF'>;

export interface AppendOp {
  readonly op: 'APPEND_ORIGIN' | 'APPEND_ONCE' | 'APPEND_IF';
  readonly profile: Feature;
  /** The ids of the op's rules about storing a batch, the order of checks, and waiting for a commit. */
  readonly rules: { readonly store: string; readonly order: string; readonly commit: string };
  /** Builds the first append of `key`, which is both the record's key and the origin or idempotency key. */
  request(log: string, key: string): AppendRequest;
}

export const APPEND_OPS: readonly AppendOp[] = [
  {
    op: 'APPEND_ORIGIN',
    profile: 'origin',
    rules: { store: 'ORIG-1 ORIG-8', order: 'ORIG-9', commit: 'ORIG-1 ORIG-18' },
    request: (log, key) => ({ log, origin: key, expected: NONE, next: 1n, batch: keyedBatch(key) }),
  },
  {
    op: 'APPEND_ONCE',
    profile: 'idempotency',
    rules: { store: 'KEY-1', order: 'KEY-8', commit: 'KEY-1 KEY-4' },
    request: (log, key) => ({ log, idempotency_key: Buffer.from(key), batch: keyedBatch(key) }),
  },
  {
    op: 'APPEND_IF',
    profile: 'keys',
    rules: { store: 'INDEX-28', order: 'INDEX-31', commit: 'INDEX-4 INDEX-28 INDEX-30' },
    request: (log, key) => appendIf(log, { [key]: 0 }, 7),
  },
];

/** Creates a log that accepts the op, and only uncompressed batches. */
export async function logFor(
  t: Context,
  client: Client,
  op: AppendOp['op'],
  log = t.name(),
): Promise<string> {
  await t.log(client, { log, compressions: UNCOMPRESSED_ONLY });
  if (op !== 'APPEND_IF') return log;
  t.equal((await client.ok('DESCRIBE_KEY_INDEX', { log })).enabled, 0, 'enabled, for a new log');
  await enableIndex(t, client, log);
  return log;
}

/** Repeats a request that was stored, and expects the server to recognize it. */
export async function expectRecognized(
  t: Context,
  client: Client,
  op: AppendOp['op'],
  request: AppendRequest,
): Promise<void> {
  if (op === 'APPEND_ORIGIN')
    await client.refused(op, request, 'CURSOR_MISMATCH', { next_offset: request.next! });
  else
    t.equalFlags(
      RECEIPT_FLAGS,
      (await client.ok(op, request)).flags,
      RECEIPT_FLAGS.duplicate,
      `the flags of a repeated ${op}`,
    );
}
