// What HTTP adds to a log (docs/guides/http.md): how it was made, who has appended what, and whether it is closed. A `StreamNote`
// is one change of that. It lies in the log in one entry with the records that it is about, so both are there or neither:
// as the header `stream` of the first record in a batch whose producer_id is NOTED_PRODUCER, or, without records, as a
// control entry. Clients cannot write such a batch, because no producer has this id.
//
//   u8 flags (1 made, 2 producer, 4 closes)  str stream_seq ('' = none)
//   made      str content_type  u64 ttl_seconds | NONE  u64 expires_at_ms | NONE
//   producer  str id  u64 epoch  u64 seq
//
// The ops below are private (docs/protocol.md §15): only this node's own HTTP side asks them.
import { batchEnd, producerId } from '../batch.ts';
import { Reader } from '../bytes.ts';
import type { Codec } from '../bytes.ts';
import { FieldError } from '../errors.ts';
import { answer, answerWithTail, bool, id16, layout, layoutWithTail, marker, name, str, struct, tlv, u64, u64OrNone, u8 } from '../layout.ts';
import type { Values } from '../layout.ts';
import { BATCH_HEADER_SIZE, U64_MAX } from '../limits.ts';
import { logUidAnswerTlv, logUidTlv, prevTermTlv } from '../messages.ts';
import { RecordReader } from '../record.ts';

export const NOTED_PRODUCER = U64_MAX;
export const NOTE_HEADER = 'stream';

/** Bytes of a content type, a producer's id or a Stream-Seq. */
export const STREAM_TEXT_SIZE_MAX = 256;

/** How a log was made over HTTP; it never changes. */
export const streamProperties = struct({
  contentType: str,
  /** Seconds without a read or an append after which it is deleted; NONE = never. */
  ttlSeconds: u64OrNone,
  /** Unix ms; NONE = never. */
  expiresAtMs: u64OrNone,
});
export type StreamProperties = Readonly<Values<typeof streamProperties>>;

/** `text/plain` of `Text/Plain; charset=utf-8`: what two content types are compared by. */
export function mediaTypeOf(contentType: string): string {
  const end = contentType.indexOf(';');
  return (end < 0 ? contentType : contentType.slice(0, end)).trim().toLowerCase();
}

/** One request of a producer that names itself, and counts its own restarts. */
export const streamProducer = struct({ id: str, epoch: u64, seq: u64 });
export type StreamProducer = Readonly<Values<typeof streamProducer>>;

export interface StreamNote {
  readonly made: StreamProperties | null;
  readonly producer: StreamProducer | null;
  /** '' = none. */
  readonly streamSeq: string;
  readonly closes: boolean;
}

const FLAG_MADE = 1;
const FLAG_PRODUCER = 2;
const FLAG_CLOSES = 4;

export const streamNote: Codec<StreamNote> = {
  write(w, { made, producer, streamSeq, closes }) {
    w.u8((made === null ? 0 : FLAG_MADE) | (producer === null ? 0 : FLAG_PRODUCER) | (closes ? FLAG_CLOSES : 0));
    w.str(streamSeq);
    if (made !== null) streamProperties.write(w, made);
    if (producer !== null) streamProducer.write(w, producer);
  },
  read(r) {
    const flags = r.u8('flags');
    if ((flags & ~(FLAG_MADE | FLAG_PRODUCER | FLAG_CLOSES)) !== 0) throw new FieldError('flags');
    const streamSeq = r.str('stream_seq');
    const made = (flags & FLAG_MADE) === 0 ? null : streamProperties.read(r);
    const producer = (flags & FLAG_PRODUCER) === 0 ? null : streamProducer.read(r);
    return { made, producer, streamSeq, closes: (flags & FLAG_CLOSES) !== 0 };
  },
};

/** Whether the data batch at `at` carries a note. */
export function isNoted(buffer: Buffer, at: number): boolean {
  return producerId(buffer, at) === NOTED_PRODUCER;
}

export const NO_NOTE: StreamNote = { made: null, producer: null, streamSeq: '', closes: false };

/** The note of a whole batch. @throws FieldError when a batch that is noted has none */
export function noteOf(buffer: Buffer, at: number): StreamNote {
  if (!isNoted(buffer, at)) return NO_NOTE;
  const end = batchEnd(buffer, at, buffer.length);
  const reader = new RecordReader().reset(buffer, at + BATCH_HEADER_SIZE, end);
  const header = end >= 0 && reader.next() ? reader.headers()[0] : undefined;
  if (header?.[0] !== NOTE_HEADER) throw new FieldError('note');
  const r = new Reader(header[1]);
  const note = streamNote.read(r);
  r.expectEnd();
  return note;
}

/** What became of an append; all but the first two changed nothing. */
export const Outcome = {
  APPENDED: 0,
  /** This producer's request is in the log already. */
  DUPLICATE: 1,
  CLOSED: 2,
  /** The producer has begun a later epoch. */
  STALE_EPOCH: 3,
  /** A new epoch begins with seq 0. */
  EPOCH_START: 4,
  SEQ_GAP: 5,
  /** Stream-Seq is not above the last one. */
  STREAM_SEQ: 6,
  OFFSET_MISMATCH: 7,
  /** A log cannot be made a stream once it has records, or twice. */
  EXISTS: 8,
  /** Only who shows the log's fence may write, and HTTP has no way to show it. */
  FENCED: 9,
  MIRROR: 10,
} as const;
export type Outcome = (typeof Outcome)[keyof typeof Outcome];

/** The term of the record before `expectedOffset`, as a response has reported it. */
export const expectedTermTlv = tlv(11, false, u64);

/** `batch` empty: only the note counts; else the batch carries it. */
export const appendStreamRequest = layoutWithTail({ log: name, expectedOffset: u64OrNone, note: streamNote }, { logUid: logUidTlv, expectedTerm: expectedTermTlv }, 'batch');
export type AppendStreamRequest = Values<typeof appendStreamRequest>;

/** The term of the record before the end that a response reports. 0 = unknown. 0.10 omits it for a log with fsync. */
export const lastTermTlv = tlv(10, false, u64);

/** `epoch` and `seq`: the last accepted ones of this producer; NONE without one. */
export const appendStreamResponse = answer(
  { outcome: u8, closed: u8, nextOffset: u64, epoch: u64OrNone, seq: u64OrNone, logUid: id16 },
  { lastTerm: lastTermTlv },
);
export type AppendStreamResponse = Values<typeof appendStreamResponse>;

/** What makes a log a buffer (docs/guides/logs.md). As bytes: u64 budget_bytes, u8 drop_read. */
export interface BufferRules {
  /** Records are refused while the log's segments take this much; 0 = no limit. */
  readonly budgetBytes: number;
  /** Records go once all named positions have passed them. */
  readonly dropRead: boolean;
}

export const NO_RULES: BufferRules = { budgetBytes: 0, dropRead: false };
export const BUDGET_BYTES_MIN = 1024 * 1024;

export const bufferRules: Codec<BufferRules> = struct({ budgetBytes: u64, dropRead: bool });

/** NONE = it stays as it is. The answer is empty. */
export const alterBufferRequest = layout({ log: name, budgetBytes: u64OrNone, dropRead: u64OrNone }, { logUid: tlv(2, false, id16) });
export type AlterBufferRequest = Values<typeof alterBufferRequest>;

/** In an answer, with the value 1: the node is not in touch with the leader, so the log may be longer. */
const unconfirmedTlv = tlv(4, false, u8);

/** A DESCRIBE_LOG request. With `confirm` 1 the answer holds all that was acked before the request came. */
export const describeStreamRequest = layout({ log: name }, { logUid: logUidTlv, confirm: tlv(4, false, u8) });

const kafkaRange = struct({ logStart: u64, nextOffset: u64 });
/** The start and end that Kafka's clients see. Only a log that has had an ordered pass of compaction has them. */
export type KafkaRange = Values<typeof kafkaRange>;
const kafkaRangeTlv = tlv(9, false, kafkaRange);

/** `contentType` is empty for a log that was not made over HTTP. */
export const describeStreamResponse = answer({
  logUid: id16, logStart: u64, committedEnd: u64, closed: u8, contentType: str, ttlSeconds: u64OrNone, expiresAtMs: u64OrNone,
  bytes: u64, rules: bufferRules,
}, {
  unconfirmed: unconfirmedTlv, idempotencyWindowMs: tlv(6, false, u64), keyIndex: tlv(7, false, u8),
  compact: marker(8, false), kafkaRange: kafkaRangeTlv, lastTerm: lastTermTlv, mirrorLoading: tlv(13, false, bool),
});

/** Asked with a FETCH request. `closed`: nothing comes after `committedEnd`. */
export const fetchStreamResponse = answerWithTail(
  { startOffset: u64, logStart: u64, committedEnd: u64, closed: u8 },
  { logUid: logUidAnswerTlv, prevTerm: prevTermTlv, unconfirmed: unconfirmedTlv, kafkaRange: kafkaRangeTlv },
  'batches',
);
