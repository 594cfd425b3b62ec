// `client.origins`: appends that also move an origin's cursor, so that a sender that retries or is replaced
// neither duplicates nor skips a record.
import { BatchBuilder } from '../../wire/batch.ts';
import { BATCH_RECORDS_MAX, NONE } from '../../wire/limits.ts';
import { APPEND_ORIGIN } from '../../wire/operations/origins.ts';
import { CHECK_SIZE_MAX } from '../../wire/forwards/origin.ts';
import { isClientOrigin, ORIGIN_SIZE_MAX } from '../../wire/forwards/origin.ts';
import type { AppendOriginRequest, AppendOriginResponse } from '../../wire/forwards/origin.ts';
import { ArgumentSizeError, bytesOf, checkNumber, refused } from '../../wire/record.ts';
import { uidFor } from '../call.ts';
import type { ClientContext } from '../call.ts';
import { invoke } from '../invoke.ts';
import { checkBatch, checkName, checkOptions, LOG_UID, whole, yesOrNo } from '../options.ts';
import type { Checks } from '../options.ts';
import type { RecordInput } from '../types.ts';

/** A conditional update of a sender's cursor. */
export interface OriginMove {
  /** Identifies the sender: 1 to 256 visible ASCII characters, not starting with `$`. */
  origin: string;
  /**
   * The expected cursor, or null if the log should have none for this origin. A mismatch rejects with
   * CURSOR_MISMATCH.
   */
  expected: number | null;
  /** The new cursor, in the sender's own numbering. */
  next: number;
  /** Up to 64 bytes that are stored with the cursor, by which a sender can recognize what it sent last. */
  check?: Uint8Array | string | undefined;
  /** The log's fence token. A different token rejects with FENCED. */
  fence?: number | undefined;
  /** The uid of the intended log, in hex. Default: the uid that this client has seen for the name. */
  logUid?: string | undefined;
  /**
   * If false, the call fails at the first error, and immediately if there is no connection. Use this in
   * senders that do their own retries.
   */
  retry?: boolean | undefined;
}

/** A sender's progress, as the log has stored it. */
export interface OriginCursor {
  /** The cursor, in the sender's own numbering. */
  readonly next: number;
  /** The bytes that the sender stored with the cursor. */
  readonly check: Buffer;
}

/** The result of an append that moves a cursor. */
export interface OriginReceipt {
  /** The offset of the first record. It equals `nextOffset` if there were no records. */
  readonly baseOffset: number;
  /** The offset that follows the last record. */
  readonly nextOffset: number;
  /** The log's uid in hex. */
  readonly logUid: string;
}

const EMPTY = Buffer.alloc(0);
const checkedBelow = (): void => undefined;

const MOVE: Checks<OriginMove> = {
  origin: checkedBelow,
  expected: checkedBelow,
  next: checkedBelow,
  check(field, value) {
    const { length } = bytesOf(field, value);
    if (length > CHECK_SIZE_MAX)
      throw new ArgumentSizeError(`${field} has ${length} bytes; at most ${CHECK_SIZE_MAX}`);
  },
  fence: whole(),
  retry: yesOrNo,
  ...LOG_UID,
};

/** Reads and moves origin cursors, which track how far a log has received each origin's records. */
export class Origins {
  readonly #context: ClientContext;

  constructor(context: ClientContext) {
    this.#context = context;
  }

  /** Returns the origin's cursor, or null if the log has none. */
  async get(log: string, origin: string, options?: Pick<OriginMove, 'logUid'>): Promise<OriginCursor | null> {
    const { logUid } = checkOptions('options', options, LOG_UID);
    const question = { origin: checkOrigin(origin), expected: NONE, next: NONE, check: EMPTY };
    const { cursor, check } = await this.#send(log, logUid, question, undefined, true);
    return cursor === NONE ? null : { next: cursor, check };
  }

  /**
   * Atomically appends records and moves the cursor. With no records it only moves the cursor.
   * On CURSOR_MISMATCH, `detail.nextOffset` and `detail.check` give the current cursor, if there is one.
   * After an error with `outcomeUnknown`, repeat the call. A mismatch then means that the first call
   * succeeded.
   */
  async append(log: string, records: readonly RecordInput[], move: OriginMove): Promise<OriginReceipt> {
    if (!Array.isArray(records)) throw refused('records', records, 'a list');
    if (records.length > BATCH_RECORDS_MAX) {
      throw new ArgumentSizeError(
        `${records.length} records are not accepted; expected at most ${BATCH_RECORDS_MAX}`,
      );
    }
    const builder = new BatchBuilder(1024);
    for (const record of records) builder.add(record);
    return this.appendBatch(log, records.length === 0 ? null : builder.finish(), move);
  }

  /**
   * Like `append`, but takes a prebuilt batch (see BatchBuilder), which must not change until the promise
   * settles.
   */
  async appendBatch(log: string, batch: Uint8Array | null, move: OriginMove): Promise<OriginReceipt> {
    const { origin, expected, next, check = EMPTY, fence, logUid, retry } = checkOptions('move', move, MOVE);
    const fields = {
      origin: checkOrigin(origin),
      expected: expected === null ? NONE : checkNumber('expected', expected),
      next: checkNumber('next', next),
      // The request may wait in the send queue while the caller reuses its buffer.
      check: Buffer.from(bytesOf('check', check)),
      fence,
    };
    const tail = batch === null ? undefined : checkBatch(batch);
    const answer = await this.#send(log, logUid, fields, tail, retry !== false);
    const { baseOffset, nextOffset } = answer;
    // The durability must be `fsync`, because the server allows origin cursors only in such logs.
    this.#context.pins.acked(log, answer.logUid, { nextOffset, durability: 'fsync' });
    return { baseOffset, nextOffset, logUid: answer.logUid.toString('hex') };
  }

  #send(
    log: string,
    logUid: string | undefined,
    fields: Omit<AppendOriginRequest, 'log' | 'logUid' | 'batch'>,
    batch: Buffer | undefined,
    mayRetry: boolean,
  ): Promise<AppendOriginResponse> {
    const { link, pins } = this.#context;
    link.demandOpen();
    const names = { log: checkName('log', log), logUid: uidFor(this.#context, log, logUid) };
    const request = { ...fields, ...names, batch: EMPTY };
    return invoke(this.#context, APPEND_ORIGIN, request, {
      tail: batch,
      mayRetry,
      map(response): AppendOriginResponse {
        pins.learn(log, response.logUid);
        return response;
      },
    });
  }
}

/** @throws TypeError */
export function checkOrigin(origin: unknown): string {
  if (typeof origin === 'string' && isClientOrigin(origin)) return origin;
  throw refused('origin', origin, `1 to ${ORIGIN_SIZE_MAX} visible ASCII characters, not beginning with $`);
}
