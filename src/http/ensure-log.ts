// The first step of a PUT: finds the log, or creates it. Many clients may do so at once, on any nodes.
import { ErrorCode, hasCode, ProtocolError } from '../wire/errors.ts';
import { CREATE_TOPIC } from '../wire/operations/topics.ts';
import type { Logs, LogState, NewSettings } from '../wire/session/logs.ts';
import { notNow } from './http-error.ts';
import type { HttpError } from './http-error.ts';

/** The maximum number of attempts by a PUT when the log is created or deleted concurrently. */
export const TRIES_MAX = 4;

interface Ensured {
  readonly logUid: Buffer;
  /** The state of the existing log, or null if this call created it. */
  readonly found: LogState | null;
}

/**
 * `check` receives the log's state, or null if the log does not exist, and may throw to abort the call. With several
 * `partitions`, this creates only the head of a topic, and an unfinished topic counts as missing. `settings`
 * may instead be a function that creates the log, and resolves with its log_uid.
 */
export async function ensureLog(
  logs: Logs,
  log: string,
  settings: NewSettings | (() => Promise<Buffer>),
  check: (state: LogState | null) => void,
  partitions = 1,
): Promise<Ensured> {
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    let found = await logs.confirmedState({ log }).catch(keepIfMissing);
    if (partitions > 1 && isUnfinishedTopic(logs, log)) found = new ProtocolError(ErrorCode.LOG_NOT_FOUND);
    if (!(found instanceof ProtocolError)) {
      check(found);
      return { logUid: found.logUid, found };
    }
    try {
      check(null);
      if (typeof settings === 'function') return { logUid: await settings(), found: null };
      if (partitions === 1) return { logUid: await logs.create(log, settings), found: null };
      const { logUid } = await logs.invoke(CREATE_TOPIC, { ...settings, log, partitions, declared: null });
      return { logUid, found: null };
    } catch (error) {
      if (hasCode(error, ErrorCode.LOG_EXISTS)) continue;
      // A failed precondition or a denied create applies only if the log is missing. If the lookup could not
      // establish that, report the lookup's error instead.
      const isCertain = found.status === ErrorCode.LOG_NOT_FOUND;
      const supposesMissing = !(error instanceof ProtocolError) || error.status === ErrorCode.FORBIDDEN;
      throw isCertain || !supposesMissing ? error : found;
    }
  }
  throw keepsChanging();
}

function isUnfinishedTopic(logs: Logs, log: string): boolean {
  const role = logs.topicRoleOf(log);
  return role !== null && 'partitions' in role && role.partitions === 0;
}

/**
 * Returns errors that may mean a missing log, and rethrows others. NO_LEADER also occurs while another client
 * is creating the log; a CREATE waits for that to finish.
 */
function keepIfMissing(error: unknown): ProtocolError {
  if (hasCode(error, ErrorCode.LOG_NOT_FOUND) || hasCode(error, ErrorCode.NO_LEADER)) return error;
  throw error;
}

/** Whether nothing has been written to the log yet, so that it can still become a stream. */
export function isBlank({ contentType, nextOffset, closed }: LogState): boolean {
  return contentType === '' && nextOffset === 0 && !closed;
}

export function keepsChanging(): HttpError {
  return notNow('this log has no leader, or others create and delete it: try again', ErrorCode.NO_LEADER);
}
