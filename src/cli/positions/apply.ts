// Stores one planned move of `sidelog position seek`.
import { ErrorCode, SidelogError } from '../../client/client.ts';
import { TIMEOUT_MS_DEFAULT } from '../../wire/limits.ts';
import { CliError } from '../command.ts';
import { connectOptions, explain } from '../connection.ts';
import { fetchPage, hasStatus } from '../page.ts';
import type { Move, Seek } from './plan.ts';

/** The server has not stored the position after a response with one of these statuses. */
const REFUSAL_STATUSES = [400, 401, 403, 404, 409, 410, 412, 429, 507];

export interface Failure {
  readonly error: CliError;
  /** Whether the position may have been stored nevertheless. */
  readonly isOutcomeUnknown: boolean;
}

/** Resolves with null once the position is stored. */
export async function applyMove(seek: Seek, move: Move): Promise<Failure | null> {
  try {
    await store(seek, move);
    return null;
  } catch (cause) {
    if (cause instanceof SidelogError && cause.code === ErrorCode.POSITION_MISMATCH) {
      const error = new CliError('a running consumer has changed the position, so stop it first');
      return { error, isOutcomeUnknown: false };
    }
    const error = explain(cause);
    if (!(error instanceof CliError)) throw error;
    const isRefused =
      cause instanceof SidelogError ? !cause.outcomeUnknown : hasStatus(cause, ...REFUSAL_STATUSES);
    return { error, isOutcomeUnknown: !isRefused };
  }
}

async function store(seek: Seek, { log, logUid, previous, offset }: Move): Promise<void> {
  const { client, name, isKafka } = seek;
  if (isKafka && offset !== null) return commit(seek, log, { offset, logUid });
  // The condition detects a consumer that is still storing its position. A Kafka group was checked for members instead.
  const options = { logUid, expected: isKafka ? undefined : (previous ?? 0) };
  if (offset === null) await client.positions.delete(log, name, options);
  else await client.positions.put(log, name, offset, options);
}

async function commit({ values, name }: Seek, log: string, body: object): Promise<void> {
  const options = { ...connectOptions(values), timeoutMs: TIMEOUT_MS_DEFAULT + 5_000 };
  const path = `/v1/logs/${log}/kafka-offsets/${name}`;
  await fetchPage<{ offset: number }>(options, path, (page) => 'offset' in page, 'PUT', JSON.stringify(body));
}
