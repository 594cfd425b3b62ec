// The shortest way from ready-made batches to acks: no promise, no object and no retry per batch. It is for
// programs that build batches themselves and count acks; all others should use Producer.
import { Reader, readU16, readU64, Writer, unpooled } from '../../wire/bytes.ts';
import { readErrorBody } from '../../wire/error-body.ts';
import type { ProtocolError } from '../../wire/errors.ts';
import type { FrameReader } from '../../wire/frame.ts';
import { NONE } from '../../wire/limits.ts';
import { produceRequest, produceResponse } from '../../wire/messages.ts';
import { Op } from '../../wire/ops.ts';
import { refused } from '../../wire/record.ts';
import { aboutLog, callBack, LocalCode, LocalError, tooLarge, uncaught } from '../errors.ts';
import type { Link } from '../connection/link.ts';
import { checkBatch } from '../options.ts';
import type { AnswerSink } from '../connection/pending.ts';

export interface RawProducerOptions {
  /** Uid (hex) of the log that is meant. Default: the one this client has seen under the name. */
  logUid?: string | undefined;
  /** How long the server waits for the commit. Default 30,000. */
  timeoutMs?: number | undefined;
  /** The log's fence token. */
  fence?: number | undefined;
  /** A batch is stored: its tag and its offsets (NONE for a duplicate whose place the server forgot). */
  onAck(tag: number, baseOffset: number, nextOffset: number): void;
  /** A batch was refused, or its connection ended. */
  onError(tag: number, error: ProtocolError): void;
}

/** Bytes of an OK answer without log_uid. */
const ANSWER_SIZE = 38;

export class RawProducer implements AnswerSink {
  readonly #link: Link;
  readonly #options: RawProducerOptions;
  readonly #log: string;
  readonly #head: Buffer;

  constructor(link: Link, log: string, logUid: Buffer | undefined, options: RawProducerOptions) {
    this.#link = link;
    this.#log = log;
    this.#options = options;
    const { timeoutMs = 0, fence = 0 } = options;
    const w = new Writer();
    produceRequest.write(w, { log, flags: 0, timeoutMs, expectedOffset: NONE, fence, logUid, batch: Buffer.alloc(0) });
    this.#head = unpooled(w.view());
  }

  /** Sends a whole batch, which must not change until its ack. `tag` is a number that onAck and onError get. @throws TypeError */
  produce(batch: Uint8Array, tag: number): void {
    const bytes = checkBatch(batch);
    if (typeof tag !== 'number') throw refused('tag', tag, 'a number');
    const machine = this.#link.machine;
    if (machine === null) return this.#refused(tag, new LocalError(LocalCode.CONNECTION_LOST, 'there is no connection', 'none'));
    const { maxBatch } = machine.server!;
    if (bytes.length > maxBatch) return this.#refused(tag, tooLarge(bytes.length, maxBatch));
    const at = machine.begin(Op.PRODUCE, this, tag);
    machine.output.writer.raw(this.#head);
    machine.finish(at, bytes);
  }

  answer(tag: number, frame: FrameReader): void {
    const { buffer, start, end, status } = frame;
    if (status !== 0) return this.#refused(tag, readErrorBody(new Reader(buffer, start, end), status));
    // The common layout is read in place; any other goes through the codec, which checks it.
    const isPlain = end - start === ANSWER_SIZE && readU16(buffer, start + 36) === 0;
    if (!isPlain) produceResponse.read(new Reader(buffer, start, end));
    try {
      this.#options.onAck(tag, readU64(buffer, start), readU64(buffer, start + 8));
    } catch (error) {
      uncaught(error);
    }
  }

  lost(tag: number, error: ProtocolError): void {
    this.#refused(tag, error);
  }

  #refused(tag: number, error: ProtocolError): void {
    callBack(() => this.#options.onError(tag, aboutLog(error, this.#log)));
  }
}
