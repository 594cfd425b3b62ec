// The two forms in which a stream's records are sent: as a response body, and as a server-sent event.
import type { Writer } from '../../wire/bytes.ts';
import { NO_BODY } from '../body.ts';
import type { Chunk, ScannedRecord } from '../chunk.ts';
import { notReadableAsStream } from '../compaction/streams.ts';
import type { Encoder } from '../encodings.ts';
import { dataEvent, type Format, formatOf } from './stream-format.ts';
import { formatOffset, formatUid, type StreamInfo } from './stream-offset.ts';
import { continueText, NO_TAIL, needsTail } from './text-boundary.ts';

export function bodyEncoder({ logUid, contentType }: StreamInfo): Encoder {
  const { add, finish } = formatOf(contentType);
  return {
    id: `stream ${formatUid(logUid)} ${contentType}`,
    countMax: Infinity,
    add: (body, record) => add(body, dataOf(record)),
    finish,
  };
}

function dataOf(record: ScannedRecord): Buffer {
  // The log may have become compacted after the read began.
  if (record.isCopy) throw notReadableAsStream();
  return record.value() ?? NO_BODY;
}

/** Encodes one `data` event. The bytes are empty if the records contain only a part of a character. */
export class EventEncoder implements Encoder {
  readonly id: string;
  readonly countMax = Infinity;
  /** The tail of the text (text-boundary.ts), or null if it is unknown. `finish` advances it past the records. */
  tail: Buffer | null;
  /** Set by `finish` if its result is unusable, because the records depend on the unknown tail. */
  lacksTail = false;
  readonly #logUid: Buffer;
  readonly #format: Format;

  constructor({ logUid, contentType }: StreamInfo, tail: Buffer | null) {
    this.#logUid = logUid;
    this.#format = formatOf(contentType);
    this.tail = this.#format.isText ? tail : NO_TAIL;
    const tailId = this.tail?.length === 0 ? '' : (this.tail?.toString('hex') ?? 'unknown');
    this.id = `event ${formatUid(logUid)} ${tailId} ${contentType}`;
  }

  add(body: Writer, record: ScannedRecord): void {
    this.#format.add(body, dataOf(record));
  }

  finish(values: Writer, { nextOffset, lastTerm }: Chunk): Buffer {
    const { base64, isText, finish } = this.#format;
    const body = finish(values);
    const id = formatOffset(this.#logUid, nextOffset, lastTerm);
    if (base64) return dataEvent(Buffer.from(body.toString('base64')), id);
    if (!isText || body.length === 0) return dataEvent(body, id);
    this.lacksTail = this.tail === null && needsTail(body);
    const { text, tail } = continueText(this.tail ?? NO_TAIL, body);
    this.tail = tail;
    return text.length === 0 || this.lacksTail ? NO_BODY : dataEvent(text, id);
  }
}
