// The notation of protocol.json: its types in TypeScript, and the explanation that the file itself carries.
import { TOKEN_SIZE, U64_MAX } from '../../../conformance/wire/layouts.ts';

export interface Condition {
  readonly field: string;
  readonly in: readonly number[];
}

/** What a layout does not say about a field. NOTATION explains each key. */
export interface Annotation {
  readonly enum?: string;
  readonly flags?: string;
  readonly values?: readonly number[];
  readonly min?: number;
  readonly max?: number;
  readonly or_zero?: true;
  readonly pattern?: string;
  readonly unique?: string;
  readonly used_if?: Condition;
  readonly empty_if?: Condition;
  readonly doc?: string;
}

export interface JsonField extends Annotation {
  readonly name: string;
  readonly type: string;
  readonly of?: string;
  readonly optional?: true;
  readonly constant?: string;
  readonly present_if?: { readonly field: string; readonly flag: string; readonly is_set: boolean };
  readonly tlvs?: readonly JsonTlv[] | 'error_details';
}

export interface JsonTlv extends JsonField {
  readonly tlv: number;
  readonly critical?: boolean;
  readonly feature?: string;
}

export const NOTATION = {
  layout: 'A layout is an array of fields. They follow each other without padding. Integers are big-endian.',
  numbers: 'Numbers in this file are decimal. A string under "constant" or "none" is bytes in hexadecimal.',
  times: 'A time is in milliseconds since 1970-01-01 UTC. A name that ends in _ms is a duration.',
  field: {
    name: 'The name in the specification, in the test vectors and in the error detail "field".',
    type: 'A key of "types" or of "structs". A struct is its fields, without a length before them.',
    of: 'The type of the elements of a list.',
    optional: 'The field is a u8 that is 0 (absent) or 1, followed by the value if it is 1.',
    present_if: 'The field occupies no bytes unless this flag of an earlier field is set, or clear.',
    constant: 'The field always has these bytes.',
    enum: 'A key of "enums", which maps names to values. A response can have a value that is not listed.',
    flags:
      'A key of "flags", which maps names to bit masks. A request must not set other bits. ' +
      'A client must ignore other bits in a response.',
    values: 'The only values that a request may have.',
    min: 'The lowest value in a request. For a str or bytes it counts bytes, and for a list elements.',
    max: 'The highest value in a request, counted like "min". NONE is exempt.',
    or_zero: '0 or an empty string is allowed too, and usually selects the default.',
    pattern: 'A key of "patterns". The whole string must match that regular expression.',
    unique: 'The elements of the list must differ in this field.',
    used_if: 'The server ignores the content unless an earlier field has one of these values. Send 0 or "".',
    empty_if: 'The list must be empty if an earlier field has one of these values.',
    tlvs: 'The TLVs that this ext can hold. The string "error_details" refers to that top-level key.',
    doc: 'An explanation for the reader.',
  },
  tlv: {
    tlv: 'The type number. The other keys describe the value as they describe a field. Every TLV may be absent.',
    critical: 'Whether a client sets the critical bit. A server never sets it.',
    feature: 'The TLV may be used only while this feature is active.',
  },
  op: {
    op: 'The value of the field "op" in the frame header.',
    profile: 'The part of the protocol that has the op. A server without it responds with UNKNOWN_OP.',
    feature: 'The op may be used only while this feature is active.',
    request: 'The payload of a frame without RESPONSE, or null if there is no such frame.',
    response: 'The payload of a frame with RESPONSE and the status 0, or null if there is no such frame.',
  },
  error: {
    code: 'The status in the frame header or the preface. The payload is "error_body".',
    class: 'The usual class bits. Decide by the class in the error body, which also covers unknown codes.',
    class_names: 'The same bits by name.',
    details: 'The TLVs of "error_details" that the error always has.',
    optional_details: 'The TLVs that it can have in addition. Any error can have "reason".',
  },
  features:
    'The values are bit numbers in the field "features" of HELLO. A client offers minor 1 and the bits that it ' +
    'wants, and a feature is active if the response has its bit too.',
};

const SAFE_MAX = Number(U64_MAX);

export const TYPES = {
  u8: { kind: 'integer', size: 1 },
  u16: { kind: 'integer', size: 2 },
  u32: { kind: 'integer', size: 4 },
  u64: { kind: 'integer', size: 8, max: SAFE_MAX, doc: 'Unsigned, like all integers. At most 2^53 - 1.' },
  u64_or_none: { kind: 'integer', size: 8, max: SAFE_MAX, none: 'ff'.repeat(8), doc: 'NONE means no value.' },
  reserved: { kind: 'zero', size: 1, doc: 'One zero byte.' },
  empty: { kind: 'zero', size: 0, doc: 'No bytes. The presence of the TLV is its meaning.' },
  magic: { kind: 'fixed', size: 4, text: false },
  char: { kind: 'fixed', size: 1, text: true, doc: 'One ASCII character.' },
  id16: { kind: 'fixed', size: 16, text: false, doc: 'Opaque bytes.' },
  token: {
    kind: 'fixed',
    size: TOKEN_SIZE,
    text: false,
    doc: 'Opaque bytes that identify a claim of a job.',
  },
  str: { kind: 'prefixed', length: 'u16', text: true, doc: 'A length in bytes, then UTF-8.' },
  bytes: { kind: 'prefixed', length: 'u32', text: false, doc: 'A length, then the bytes.' },
  short_bytes: { kind: 'prefixed', length: 'u16', text: false, doc: 'A length, then the bytes.' },
  rest_str: { kind: 'rest', text: true, doc: 'UTF-8 without a length, to the end of the TLV.' },
  rest_bytes: { kind: 'rest', text: false, doc: 'Bytes without a length, to the end of the TLV or record.' },
  list: { kind: 'list', length: 'u16', doc: 'The number of elements, then the elements.' },
  ext: {
    kind: 'ext',
    length: 'u16',
    max: 4096,
    tlv_type: 'u16',
    tlv_value: 'short_bytes',
    critical_mask: 0x8000,
    doc:
      'A length in bytes (0 if empty), then TLVs in any order, each type at most once. A TLV is its type ' +
      'number, plus critical_mask if it is critical, then a u16 length and the value. The value has the ' +
      'encoding of its type, so a str or bytes has its own length too. A server refuses an unknown critical ' +
      'TLV with UNSUPPORTED_FEATURE. A client must ignore unknown TLVs.',
  },
  batch: { kind: 'batches', min: 1, max: 1, doc: 'One batch (see "batch"), to the end of the frame.' },
  batch_or_nothing: { kind: 'batches', min: 0, max: 1, doc: 'One batch, or no bytes.' },
  batches: { kind: 'batches', min: 0, doc: 'Whole batches without a count, to the end of the frame.' },
};
