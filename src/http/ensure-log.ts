// The first step of a PUT: finds the log, or creates it. Many clients may do so at once, on any nodes.
import { ErrorCode, hasCode, ProtocolError } from '../wire/errors.ts';
import type { Logs, LogState, NewSettings } from '../wire/session/logs.ts';
import { notNow } from './http-error.ts';
import type { HttpError } from './http-error.ts';

/** How often a PUT looks again because the log was made or deleted meanwhile. */
export const TRIES_MAX = 4;

export interface Ensured {
  readonly logUid: Buffer;
  /** Null = this call has created it. */
  readonly found: LogState | null;
}

/** `check` is shown the log, or null if there is none, and may throw to stop it. */
export async function ensureLog(
  logs: Logs,
  log: string,
  settings: NewSettings,
  check: (state: LogState | null) => void,
): Promise<Ensured> {
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    const found = await logs.confirmedState({ log }).catch(keepIfMissing);
    if (!(found instanceof ProtocolError)) {
      check(found);
      return { logUid: found.logUid, found };
    }
    try {
      check(null);
      return { logUid: await logs.create(log, settings), found: null };
    } catch (error) {
      if (hasCode(error, ErrorCode.LOG_EXISTS)) continue;
      // A refusal that supposes the log to be missing counts only if it certainly is.
      const isCertain = found.status === ErrorCode.LOG_NOT_FOUND;
      const supposesMissing = !(error instanceof ProtocolError) || error.status === ErrorCode.FORBIDDEN;
      throw isCertain || !supposesMissing ? error : found;
    }
  }
  throw keepsChanging();
}

/** NO_LEADER is also the answer while somebody else is creating the log. A CREATE waits for that. */
function keepIfMissing(error: unknown): ProtocolError {
  if (hasCode(error, ErrorCode.LOG_NOT_FOUND) || hasCode(error, ErrorCode.NO_LEADER)) return error;
  throw error;
}

/** Nothing was written to it yet, so it can still become a stream. */
export function isBlank({ contentType, nextOffset, closed }: LogState): boolean {
  return contentType === '' && nextOffset === 0 && !closed;
}

export function keepsChanging(): HttpError {
  return notNow('this log has no leader, or others create and delete it: try again', ErrorCode.NO_LEADER);
}
