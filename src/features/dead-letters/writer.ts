// Writes the dead letters of one forward or group to its dead-letter log, each exactly once. The source
// numbers a record when it marks the record as dying. Dead letters are written in that order, and an origin
// cursor counts them.
//
// Invariant: a dead letter counts as written only if the cursor's check identifies that exact dead letter. If
// in doubt, such as after a recovery that lost entries, the writer writes it again: a duplicate is better
// than a loss.
//
// Invariant: the dead letter of a readable record contains that record if the source may delete the original
// after the write. If the record does not fit, the write fails and the source keeps the record.
import { sha256 } from '@noble/hashes/sha2.js';
import { BatchBuilder } from '../../wire/batch.ts';
import { deadLetterRecord, letterSizeMax, SHARING_CHECK, sizeAlone } from '../../wire/dead-letter.ts';
import type { DeadLetter, DeadLetterSource } from '../../wire/dead-letter.ts';
import { ErrorCode, hasCode, nullIf, ProtocolError } from '../../wire/errors.ts';
import { BATCH_HEADER_SIZE, BATCH_SIZE_MAX, NONE } from '../../wire/limits.ts';
import { SERVER_ORIGIN_PREFIX } from '../../wire/forwards/origin.ts';
import { DEFAULT_SETTINGS, type Logs } from '../../wire/session/logs.ts';
import { shortened } from '../../wire/shortened.ts';

/** The records of a source that are waiting to be dead-lettered, according to its committed state. */
interface Dying {
  /**
   * Distinguishes this forward or group from an earlier one with the same name. It must change with a restore,
   * which reuses numbers and offsets. After a change, a write whose outcome was unknown is repeated.
   */
  readonly series: string;
  /** The number of the first dying record. Records are numbered from 0, without gaps. */
  readonly first: number;
  /** The offsets of the dying records, ordered by number: all of them, or at least LETTERS_AT_ONCE. */
  readonly offsets: readonly number[];
  /** False if a missing dead-letter log must fail the write. By default the writer creates the log. */
  readonly mayCreateLog?: boolean;
  /** Set if the source keeps the originals. A record that does not fit then gets a dead letter without it. */
  readonly mayOmitRecord?: boolean;
  /**
   * If the source is itself a dead-letter log, the logs that its records came from. Reading the new dead
   * letters requires permission on those logs too.
   */
  readonly inherited?: string[];
  /** Loads the dead letter for `offsets[at]`. */
  load(at: number): Promise<DeadLetter>;
  /** Receives the offset in the dead-letter log of the first dead letter of each write. */
  appended?(offset: number): void;
  /** Resolves if the caller still leads the source log. */
  confirm(): Promise<void>;
}

export interface Written {
  /** How many of the dying records, counted from the first, are now in the dead-letter log. At least 1. */
  readonly count: number;
  /** How many of the written dead letters are stubs, which lack the original record. */
  readonly lost: number;
}

/** The first dying record does not fit into a dead letter. The writer has written nothing. */
export class LetterTooLargeError extends ProtocolError {
  /** The offset of the record in the source log. */
  readonly offset: number;

  /** `size` is Infinity if no batch can hold the dead letter. */
  constructor(offset: number, size: number, sizeMax: number) {
    const problem =
      size > BATCH_SIZE_MAX
        ? 'has too many headers or bytes for a dead letter'
        : `needs a dead letter of ${size} bytes, but the limit is ${sizeMax}: raise --max-batch on every node`;
    super(ErrorCode.BATCH_TOO_LARGE, { message: `the record at offset ${offset} ${problem}` });
    this.offset = offset;
  }
}

export const LETTERS_AT_ONCE = 256;

const CHECK_SIZE = 16;
const NO_BYTES = Buffer.alloc(0);

export class DeadLetterWriter {
  readonly #logs: Logs;
  readonly #log: string;
  readonly #source: DeadLetterSource;
  readonly #ownBatchBytesMax: number;
  /** Lowered if the dead-letter log's leader has a smaller batch limit. */
  #letterSizeMax: number;

  /** `logs` must have been opened as SERVER_IDENTITY. */
  constructor(logs: Logs, log: string, source: DeadLetterSource, batchBytesMax: number) {
    this.#logs = logs;
    this.#log = log;
    this.#source = source;
    this.#ownBatchBytesMax = batchBytesMax;
    this.#letterSizeMax = letterSizeMax(batchBytesMax);
  }

  /**
   * Creates the dead-letter log if it is missing, and binds it to this source. Rejects with ProtocolError.
   * The code is INVALID_ARGUMENT if the log belongs to another source, is the source itself, or does not sync
   * before each ack.
   */
  async prepare(): Promise<void> {
    const log = this.#log;
    if (log === this.#source.log) {
      const message = `${log} cannot hold its own dead letters: name another log`;
      throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, { field: 'log', message });
    }
    const origin = SERVER_ORIGIN_PREFIX + this.#source.log;
    const check = this.#source.isShared === true ? SHARING_CHECK : NO_BYTES;
    const claim = { origin, expected: NONE, next: 0, check, batch: NO_BYTES };
    const bind = (): Promise<unknown> =>
      this.#logs.appendOrigin({ log }, claim).catch(nullIf(ErrorCode.CURSOR_MISMATCH));
    try {
      await bind();
    } catch (error) {
      if (!hasCode(error, ErrorCode.LOG_NOT_FOUND)) throw error;
      await this.#logs.create(log, DEFAULT_SETTINGS).catch(nullIf(ErrorCode.LOG_EXISTS));
      await bind();
    }
  }

  /**
   * Writes some of the dead letters, or finds that they are already written. The caller must commit their
   * removal before the next call. Rejects with ProtocolError, such as LetterTooLargeError, after which the call
   * is safe to retry.
   */
  async write(dying: Dying): Promise<Written> {
    try {
      const written = await this.#write(dying);
      this.#resetLimit();
      return written;
    } catch (error) {
      if (error instanceof LetterTooLargeError) this.#resetLimit();
      throw error;
    }
  }

  /** The dead-letter log's leader may accept more by the next write. */
  #resetLimit(): void {
    this.#letterSizeMax = letterSizeMax(this.#ownBatchBytesMax);
  }

  async #write(dying: Dying): Promise<Written> {
    try {
      return await this.#append(dying, dying.first === 0 ? NONE : dying.first);
    } catch (error) {
      if (hasCode(error, ErrorCode.CURSOR_MISMATCH)) return this.#reconcile(dying, error);
      if (this.#takeLimit(error)) return this.#write(dying);
      // Another source that shares the dead-letter log may have recreated it.
      const isUnbound = this.#source.isShared === true && hasCode(error, ErrorCode.INVALID_ARGUMENT);
      const isMissing = dying.mayCreateLog !== false && hasCode(error, ErrorCode.LOG_NOT_FOUND);
      if (!isUnbound && !isMissing) throw error;
      await this.prepare();
      return this.#append(dying, NONE);
    }
  }

  async #reconcile(dying: Dying, { detail }: ProtocolError): Promise<Written> {
    const { nextOffset: cursor = NONE, check = NO_BYTES } = detail;
    const count = cursor - dying.first;
    const lost = count > 0 && count <= dying.offsets.length ? await this.#stubsOf(dying, count, check) : null;
    if (lost !== null) return { count, lost };
    // A newer leader may have written these dead letters and more. If it writes after this confirmation, our
    // append fails with a cursor mismatch.
    await dying.confirm();
    try {
      return await this.#append(dying, cursor);
    } catch (error) {
      this.#takeLimit(error);
      throw error;
    }
  }

  /** Counts the stubs among the first `count` dead letters. Returns null if `check` does not identify those. */
  async #stubsOf(dying: Dying, count: number, check: Buffer): Promise<number | null> {
    for (let lost = 0; lost <= Math.min(count, LETTERS_AT_ONCE); lost++) {
      if (check.equals(checkOf(dying, count, lost))) return lost;
    }
    // A check that was stored below active version 9 does not cover the number of stubs.
    if (!check.equals(checkOf(dying, count, null))) return null;
    // This is an estimate, because a record may have been trimmed since its dead letter was written. The
    // releases that stored such a check also wrote a stub for a record that did not fit.
    let lost = 0;
    for (let at = 0; at < count; at++) {
      const { isStub, size } = await this.#load(dying, at);
      lost += Number(isStub || size > this.#letterSizeMax);
    }
    return lost;
  }

  async #append(dying: Dying, expected: number): Promise<Written> {
    const builder = new BatchBuilder();
    const batchSizeMax = Math.min(this.#ownBatchBytesMax, this.#letterSizeMax);
    let lost = 0;
    for (let at = 0; at < Math.min(dying.offsets.length, LETTERS_AT_ONCE); at++) {
      const { record, size, isStub } = await this.#load(dying, at);
      if (at > 0 && builder.size + size - BATCH_HEADER_SIZE > batchSizeMax) break;
      if (size > this.#letterSizeMax)
        throw new LetterTooLargeError(dying.offsets[at]!, size, this.#letterSizeMax);
      builder.add(record);
      lost += Number(isStub);
    }
    const { count } = builder;
    const { log, kind, name } = this.#source;
    const origin = `${SERVER_ORIGIN_PREFIX}${log}/${kind}/${name}`;
    const inherited = dying.inherited?.length ? dying.inherited : undefined;
    const check = checkOf(dying, count, lost);
    const move = { origin, expected, next: dying.first + count, check };
    const response = await this.#logs.appendOrigin(
      { log: this.#log },
      { ...move, inherited, batch: builder.finish() },
    );
    dying.appended?.(response.baseOffset);
    return { count, lost };
  }

  /** Shortens the error text if that makes the dead letter fit. Otherwise the result may exceed the limit. */
  async #load(dying: Dying, at: number): Promise<Loaded> {
    const letter = await dying.load(at);
    const whole = this.#loaded(letter);
    const excess = whole.size - this.#letterSizeMax;
    if (excess <= 0) return whole;
    const cut = this.#loaded(withShorterError(letter, excess));
    if (cut.size <= this.#letterSizeMax) return cut;
    if (!dying.mayOmitRecord) return whole;
    const details = { ...letter.details, lost: 'the record and these headers do not fit into one batch' };
    return this.#loaded({ offset: letter.offset, record: null, details });
  }

  #loaded(letter: DeadLetter): Loaded {
    const record = deadLetterRecord(this.#source, letter);
    return { record, size: sizeAlone(record), isStub: letter.record === null };
  }

  #takeLimit(error: unknown): boolean {
    const limit = hasCode(error, ErrorCode.BATCH_TOO_LARGE) ? error.detail.limit : undefined;
    if (limit === undefined || limit >= this.#letterSizeMax) return false;
    this.#letterSizeMax = limit;
    return true;
  }
}

interface Loaded {
  readonly record: ReturnType<typeof deadLetterRecord>;
  readonly size: number;
  readonly isStub: boolean;
}

/** Shortens the error text by `bytes`. The field is `error` for a group and `answer` for a forward. */
function withShorterError(letter: DeadLetter, bytes: number): DeadLetter {
  const key = 'error' in letter.details ? 'error' : 'answer';
  const text = letter.details[key];
  if (text === undefined) return letter;
  return {
    ...letter,
    details: { ...letter.details, [key]: shortened(text, Buffer.byteLength(text) - bytes) },
  };
}

/** Returns the cursor check that identifies the last of the first `count` dead letters, of which `lost` are stubs. */
function checkOf({ series, first, offsets }: Dying, count: number, lost: number | null): Buffer {
  const stubs = lost === null ? '' : ` ${lost}`;
  const digest = sha256(Buffer.from(`${series} ${first + count} ${offsets[count - 1]}${stubs}`));
  return Buffer.from(digest.subarray(0, CHECK_SIZE));
}
