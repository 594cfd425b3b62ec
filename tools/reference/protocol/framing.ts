// The parts of protocol.json that surround the payloads: the preface, the frame, the batch and the record.
import { BATCH_HEADER_SIZE, BATCH_MAGIC } from '../../../conformance/wire/batch.ts';
import { buildPreface, FRAME_HEADER_SIZE } from '../../../conformance/wire/frame.ts';
import { BATCH_RECORDS_MAX, FRAME_LENGTH_MIN } from '../../../src/wire/limits.ts';
import type { JsonField } from './notation.ts';

const field = (name: string, type: string, more: Partial<JsonField> = {}): JsonField => ({
  name,
  type,
  ...more,
});

const PREFACE_START = [
  field('magic', 'magic', { constant: buildPreface().toString('hex', 0, 4) }),
  field('plane', 'char', { doc: 'A client sends "C", and the server repeats it.' }),
];

export const PREFACE = {
  doc:
    'The first 8 bytes in each direction. Frames follow, and the first request is HELLO. A client closes the ' +
    'connection if the magic or the plane differs, or the status is not 0. With TLS, the ALPN name is sidelog/1.',
  example_request: buildPreface().toString('hex'),
  request: [
    ...PREFACE_START,
    field('max_major', 'u8', { doc: '1' }),
    field('min_major', 'u8', { doc: '1' }),
    field('reserved', 'u8', { doc: '0' }),
  ],
  response: [
    ...PREFACE_START,
    field('major', 'u8', { doc: 'The chosen version, or 0 for a refusal.' }),
    field('status', 'u16', { doc: '0, or the code of an error.' }),
  ],
};

export const FRAME = {
  doc:
    'A header and a payload. Responses can arrive in any order. A frame with one of the bits of ' +
    'forbidden_flags ends the connection, and other unknown flags are ignored.',
  header_size: FRAME_HEADER_SIZE,
  forbidden_flags: 0x3c,
  header: [
    field('length', 'u32', { min: FRAME_LENGTH_MIN, doc: 'The bytes after this field: 8 plus the payload.' }),
    field('op', 'u8', { doc: 'A response repeats the op of its request, except for DELIVER.' }),
    field('flags', 'u8', { flags: 'frame', doc: 'MORE says that further frames of this response follow.' }),
    field('status', 'u16', { doc: '0 in a request and for success, otherwise the code of an error.' }),
    field('id', 'u32', { doc: 'The requester chooses an id that is not open. Only GOAWAY has the id 0.' }),
  ],
};

export const CRC32 = {
  doc: 'The CRC-32 of zlib, gzip and PNG, not CRC-32C. "check" is the CRC of the ASCII text 123456789.',
  reflected_polynomial: 0xedb8_8320,
  initial: 0xffff_ffff,
  final_xor: 0xffff_ffff,
  check: 0xcbf4_3926,
};

const SET_BY_SERVER = 'A client sends 0.';

export const BATCH = {
  doc:
    'A header and a body of body_len bytes. Without compression the body is "count" records. With compression ' +
    'it is "compressed_body". A reader must verify both checksums.',
  header_size: BATCH_HEADER_SIZE,
  header: [
    field('magic', 'magic', { constant: BATCH_MAGIC.toString(16) }),
    field('header_crc', 'u32'),
    field('index', 'u64', { doc: SET_BY_SERVER }),
    field('term', 'u64', { doc: `${SET_BY_SERVER} A reader sends it back as the TLV prev_term.` }),
    field('base_offset', 'u64', { doc: `${SET_BY_SERVER} Record i of the batch has base_offset + i.` }),
    field('append_time', 'u64', { doc: SET_BY_SERVER }),
    field('body_crc', 'u32'),
    field('body_len', 'u32'),
    field('count', 'u32', { min: 1, max: BATCH_RECORDS_MAX }),
    field('attributes', 'u16', { doc: 'See "attributes". All other bits are 0.' }),
    field('producer_epoch', 'u16', { doc: 'From INIT_PRODUCER. Ignored if producer_id is 0.' }),
    field('producer_id', 'u64', { doc: 'From INIT_PRODUCER, or 0 for a batch without a producer.' }),
    field('seq', 'u64', { doc: 'Counts batches, from next_seq. Ignored if producer_id is 0.' }),
  ],
  checksums: [
    {
      field: 'body_crc',
      from: 44,
      to: null,
      doc: 'Compute this first. It covers byte 44 to the end of the batch.',
    },
    {
      field: 'header_crc',
      from: 8,
      to: BATCH_HEADER_SIZE,
      doc: 'It covers bytes 8 to 71, including body_crc.',
    },
  ],
  attributes: {
    compression: { mask: 0x0f, enum: 'compression' },
    control: {
      mask: 0x10,
      doc: 'A batch that is private to the server. A client never sends or receives one.',
    },
  },
  compressed_body: [
    field('raw_len', 'u32', { doc: 'The size of the records. A reader must not decompress more.' }),
    field('packed', 'rest_bytes', { doc: 'The records as a gzip stream or a zstd frame.' }),
  ],
};

const ifFlag = (flag: string, isSet = true): Partial<JsonField> => ({
  present_if: { field: 'flags', flag, is_set: isSet },
});

export const RECORD = {
  doc:
    'A length, which counts the bytes after it, and then the fields. A record with an unknown flag makes its ' +
    'batch corrupt. An absent key or value differs from an empty one.',
  length: 'u32',
  fields: [
    field('flags', 'u8', { flags: 'record' }),
    field('client_time', 'u64', { doc: '0 if it is not set.' }),
    field('key', 'short_bytes', ifFlag('KEY')),
    field('headers', 'list', { of: 'Header', ...ifFlag('HEADERS') }),
    field('value', 'rest_bytes', ifFlag('NULL_VALUE', false)),
  ],
};

export const HEADER_FIELDS = [field('name', 'str'), field('value', 'short_bytes')];
