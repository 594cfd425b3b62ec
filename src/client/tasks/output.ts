// Follows the output of a job until the job has ended.
//
// The end comes from the job's outcome and not from a record, because no worker could write that record for a
// job that is canceled, or whose last attempt crashes.
import { ErrorCode, nullIf, ProtocolError } from '../../wire/errors.ts';
import { headerText, journalLogOf, outputKeyOf, outputTypeOf } from '../../wire/groups/task-format.ts';
import { whenAborted } from '../groups/shared-signal.ts';
import { sleep } from '../groups/timeout.ts';
import type { StoredRecord } from './history.ts';
import { locate, statusOf } from './jobs.ts';
import { guardFields, parseLosses } from './lost-fields.ts';
import type { Session } from './session.ts';
import { isError } from './setup.ts';
import type { OutputEvent, TaskStatus } from './types.ts';
import { fromJson } from './values.ts';

const RETRY_MS = 500;

/** Turns the records of an output key into events. */
export class OutputDecoder {
  #hasReset = false;
  #hasValues = false;
  #hasSkipped = false;

  *decode({ headers, value }: StoredRecord): Generator<OutputEvent> {
    const type = outputTypeOf(headers);
    if (type === 'reset') {
      if (this.#hasValues) yield { type };
      this.#hasReset = true;
      this.#hasValues = false;
    } else if (type === 'value' && this.#hasReset) {
      this.#hasValues = true;
      yield { type, value: guarded(fromJson(value), headerText(headers, 'lost')) };
    } else if (type === 'value') {
      this.#hasSkipped = true;
    }
  }

  /** @throws OFFSET_OUT_OF_RANGE if only a part of the output remains. Complete output begins with a reset. */
  end(status: Pick<TaskStatus, 'state'> | null): OutputEvent {
    if (this.#hasReset || !this.#hasSkipped) return { type: 'end', state: status?.state ?? 'unknown' };
    const message = "the beginning of the job's output has expired or was trimmed";
    throw new ProtocolError(ErrorCode.OFFSET_OUT_OF_RANGE, { message });
  }
}

function guarded(value: unknown, lost: string | null): unknown {
  const refuse = (field: string): Error =>
    new TypeError(`JSON does not keep the field "${field}" of an emitted value; emit plain data instead`);
  if (lost !== null) guardFields(value, parseLosses(lost), refuse);
  return value;
}

/** The caller must abort `signal` when it stops iterating. */
export async function* followOutput(
  session: Session,
  id: string,
  signal: AbortSignal,
): AsyncGenerator<OutputEvent> {
  const decoder = new OutputDecoder();
  const offset = await persist(() => locate(session, id, Infinity, signal), signal);
  if (typeof offset !== 'number') return yield decoder.end(offset);
  const following = new AbortController();
  const stop = (): void => following.abort();
  whenAborted(signal, stop);
  const ended = persist(() => statusOf(session, id, { signal }), signal);
  ended.then(stop, stop);

  const { client, queue } = session;
  const log = journalLogOf(queue.name);
  const key = outputKeyOf(session.logUid!, offset);
  let position: { from: number | 'earliest'; logUid?: string } = { from: 'earliest' };
  // The journal log may have been recreated since this session last used it.
  client.forget(log);
  while (!following.signal.aborted) {
    const follower = client.followKey(log, key, { signal: following.signal, ...position });
    try {
      for await (const record of follower) yield* decoder.decode(record);
    } catch (error) {
      if (follower.nextOffset !== null || !isError(error, 'LOG_NOT_FOUND', 'NO_KEY_INDEX')) throw error;
      await sleep(RETRY_MS, following.signal);
    }
    if (follower.nextOffset !== null) position = { from: follower.nextOffset, logUid: follower.logUid! };
  }
  const status = await ended;
  // The follower may have read from a replica that is behind.
  const rest = await persist(
    () => client.fetchKey(log, key, { ...position, linearizable: true }),
    signal,
  ).catch(position.from === 'earliest' ? nullIf('LOG_NOT_FOUND', 'NO_KEY_INDEX') : undefined);
  for (const record of rest?.records ?? []) yield* decoder.decode(record);
  yield decoder.end(status);
}

/** Repeats a read during an outage of any length. */
async function persist<T>(read: () => Promise<T>, signal: AbortSignal): Promise<T> {
  for (;;) {
    try {
      return await read();
    } catch (error) {
      if (signal.aborted || !(error instanceof ProtocolError && error.retriable)) throw error;
      await sleep(RETRY_MS, signal);
    }
  }
}
