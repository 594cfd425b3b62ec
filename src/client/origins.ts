// `client.origins`: appends that move the cursor of their origin, so that a sender which retries, or which
// was replaced, neither doubles nor skips a record.
import { BatchBuilder } from '../wire/batch.ts';
import type { Reader } from '../wire/bytes.ts';
import { BATCH_RECORDS_MAX, NONE } from '../wire/limits.ts';
import { Op } from '../wire/ops.ts';
import { appendOriginRequest, appendOriginResponse, CHECK_SIZE_MAX } from '../wire/origin.ts';
import { isClientOrigin, ORIGIN_SIZE_MAX } from '../wire/origin.ts';
import type { AppendOriginRequest, AppendOriginResponse } from '../wire/origin.ts';
import { bytesOf, checkNumber, refused } from '../wire/record.ts';
import { call, uidFor } from './call.ts';
import type { CallSpec, ClientContext } from './call.ts';
import { checkBatch, checkName, checkOptions, LOG_UID, viewOf, whole, yesOrNo } from './options.ts';
import type { Checks } from './options.ts';
import type { RecordInput } from './types.ts';

export interface OriginMove {
  /** Names the sender: 1 to 256 visible ASCII characters, and no `$` in front. */
  origin: string;
  /** Where the cursor must be; null = the log has none of this origin. Else CURSOR_MISMATCH. */
  expected: number | null;
  /** Where it is afterwards, in the sender's own numbering. */
  next: number;
  /** Up to 64 bytes that are stored with the cursor, by which a sender can recognize what it sent last. */
  check?: Uint8Array | string | undefined;
  /** The log's fence token; else FENCED. */
  fence?: number | undefined;
  /** Uid (hex) of the log that is meant. Default: the one this client has seen under the name. */
  logUid?: string | undefined;
  /** False: fail at the first refusal, and at once without a connection. For senders that retry themselves. */
  retry?: boolean | undefined;
}

export interface OriginCursor {
  readonly next: number;
  readonly check: Buffer;
}

export interface OriginReceipt {
  /** Of the first record, and after the last. Equal if there were none. */
  readonly baseOffset: number;
  readonly nextOffset: number;
  /** Hex. */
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
      throw new RangeError(`${field} has ${length} bytes; at most ${CHECK_SIZE_MAX}`);
  },
  fence: whole(),
  retry: yesOrNo,
  ...LOG_UID,
};

/** How far a log has the records of each origin. */
export class Origins {
  readonly #context: ClientContext;

  constructor(context: ClientContext) {
    this.#context = context;
  }

  /** Null if the log has no cursor of this origin. */
  async get(log: string, origin: string, options?: Pick<OriginMove, 'logUid'>): Promise<OriginCursor | null> {
    const { logUid } = checkOptions('options', options, LOG_UID);
    const question = { origin: checkOrigin(origin), expected: NONE, next: NONE, check: EMPTY };
    const { cursor, check } = await this.#send(log, logUid, question, undefined, 'always');
    return cursor === NONE ? null : { next: cursor, check };
  }

  /**
   * Appends records and moves the cursor, both or neither. Without records it moves the cursor alone.
   * Rejects with CURSOR_MISMATCH, whose `detail.nextOffset` and `detail.check` tell the cursor, if there is one.
   * After an error with `outcomeUnknown` call it again: a mismatch then tells that the first call succeeded.
   */
  async append(log: string, records: readonly RecordInput[], move: OriginMove): Promise<OriginReceipt> {
    if (!Array.isArray(records)) throw refused('records', records, 'a list');
    if (records.length > BATCH_RECORDS_MAX) {
      throw new RangeError(
        `${records.length} records are not accepted; expected at most ${BATCH_RECORDS_MAX}`,
      );
    }
    const builder = new BatchBuilder(1024);
    for (const record of records) builder.add(record);
    return this.appendBatch(log, records.length === 0 ? null : builder.finish(), move);
  }

  /** The same with a ready-made batch (see BatchBuilder), which must not change until the promise settles. */
  async appendBatch(log: string, batch: Uint8Array | null, move: OriginMove): Promise<OriginReceipt> {
    const { origin, expected, next, check = EMPTY, fence, logUid, retry } = checkOptions('move', move, MOVE);
    const fields = {
      origin: checkOrigin(origin),
      expected: expected === null ? NONE : checkNumber('expected', expected),
      next: checkNumber('next', next),
      check: viewOf(bytesOf('check', check)),
      fence,
    };
    const tail = batch === null ? undefined : checkBatch(batch);
    // Sent again after an unknown outcome, a move could meet its own success and report a mismatch.
    const answer = await this.#send(log, logUid, fields, tail, retry === false ? 'never' : 'certain');
    const { baseOffset, nextOffset } = answer;
    // Only logs that sync before each ack have cursors.
    this.#context.pins.acked(log, answer.logUid, { nextOffset, durability: 'fsync' });
    return { baseOffset, nextOffset, logUid: answer.logUid.toString('hex') };
  }

  #send(
    log: string,
    logUid: string | undefined,
    fields: Omit<AppendOriginRequest, 'log' | 'logUid' | 'batch'>,
    batch: Buffer | undefined,
    retry: CallSpec<unknown>['retry'],
  ): Promise<AppendOriginResponse> {
    const { link, pins, requestTimeoutMs } = this.#context;
    link.demandOpen();
    const names = { log: checkName('log', log), logUid: uidFor(this.#context, log, logUid) };
    const request = { ...fields, ...names, batch: EMPTY };
    return call(link, {
      op: Op.APPEND_ORIGIN,
      log,
      feature: 'originCursor',
      write: (w, grease) => appendOriginRequest.write(w, request, grease),
      tail: batch,
      read(r: Reader) {
        const answer = appendOriginResponse.read(r);
        pins.learn(log, answer.logUid);
        return { ...answer, check: Buffer.from(answer.check), logUid: Buffer.from(answer.logUid) };
      },
      retry,
      timeoutMs: requestTimeoutMs,
    });
  }
}

/** @throws TypeError */
export function checkOrigin(origin: unknown): string {
  if (typeof origin === 'string' && isClientOrigin(origin)) return origin;
  throw refused('origin', origin, `1 to ${ORIGIN_SIZE_MAX} visible ASCII characters with no $ in front`);
}
