// Helpers for callers inside the server that use a log with a key index through the typed service.
import { ErrorCode, hasCode, nullIf } from '../errors.ts';
import { FETCH_KEY_LAST, FETCH_KEY_LINEARIZABLE, type KeyedRecord, UNCOMPRESSED_ONLY } from '../keys.ts';
import { NONE } from '../limits.ts';
import { createLogRequest, createLogResponse } from '../messages.ts';
import type { Operation } from '../operation.ts';
import { DESCRIBE_KEY_INDEX, FETCH_KEY, SET_KEY_INDEX } from '../operations/keys.ts';
import { Op } from '../ops.ts';
import { DEFAULT_SETTINGS, type LogRef, type Logs, type NewSettings } from './logs.ts';

/** `Logs` and `Errand` both qualify. */
type Invoker = Pick<Logs, 'invoke'>;

export { UNCOMPRESSED_ONLY };

const CREATE_LOG: Operation<NewSettings & { log: string }, { logUid: Buffer }> = {
  op: Op.CREATE_LOG,
  request: createLogRequest,
  response: createLogResponse,
  retry: 'certain',
};

/** Rejects if the node has no key indexes, as in a pool. The log need not exist. */
export async function requireKeyIndexes(logs: Invoker, log: string): Promise<void> {
  await logs.invoke(DESCRIBE_KEY_INDEX, { log }).catch(nullIf(ErrorCode.LOG_NOT_FOUND));
}

/**
 * Creates the log if it is missing, and enables its key index. The two steps are not atomic, so call this again
 * after an error, and when a request fails with NO_KEY_INDEX. An existing log keeps its other settings.
 */
export async function ensureKeyedLog(
  logs: Invoker,
  log: string,
  settings: Partial<NewSettings> = {},
): Promise<void> {
  try {
    if ((await logs.invoke(DESCRIBE_KEY_INDEX, { log })).enabled === 1) return;
  } catch (error) {
    if (!hasCode(error, ErrorCode.LOG_NOT_FOUND)) throw error;
    const request = { ...DEFAULT_SETTINGS, compressions: UNCOMPRESSED_ONLY, ...settings, log };
    await logs.invoke(CREATE_LOG, request).catch(nullIf(ErrorCode.LOG_EXISTS));
  }
  await logs.invoke(SET_KEY_INDEX, { log, enabled: 1 });
}

/**
 * Returns the records of a key that the log still has, oldest first, including every record that was
 * acknowledged before the call. Trimmed records are omitted without an error.
 */
export async function readRetained(
  logs: Invoker,
  { log, logUid }: LogRef,
  key: Buffer,
  { last = false }: { readonly last?: boolean } = {},
): Promise<KeyedRecord[]> {
  const flags = FETCH_KEY_LINEARIZABLE | (last ? FETCH_KEY_LAST : 0);
  const records: KeyedRecord[] = [];
  // In a compacted log, only a read from the offset 0 or of the last record returns a copy.
  for (let from = last ? NONE : 0; ;) {
    try {
      const request = { log, logUid, key, flags, from, maxRecords: 0, maxBytes: 0 };
      const page = await logs.invoke(FETCH_KEY, request);
      records.push(...page.records);
      if (page.nextOffset >= page.committedEnd) return records;
      from = page.nextOffset;
      logUid ??= page.logUid;
    } catch (error) {
      const logStart = hasCode(error, ErrorCode.OFFSET_OUT_OF_RANGE)
        ? error.detail.range?.logStart
        : undefined;
      if (logStart === undefined || logStart <= from) throw error;
      from = logStart;
    }
  }
}
