// The client's codec for PRODUCE must agree with the layouts, also on malformed responses.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Reader, Writer } from '../../src/wire/bytes.ts';
import { FieldError } from '../../src/wire/errors.ts';
import { greaseType } from '../../src/wire/layout.ts';
import { NONE, U64_MAX } from '../../src/wire/limits.ts';
import { produceRequest, produceResponse } from '../../src/wire/messages.ts';
import { readProduceResponse, writeProduceHead } from '../../src/wire/produce-codec.ts';

const test = suite('wire/produce-codec');

const UID = Buffer.from('00112233445566778899aabbccddeeff', 'hex');
const RESPONSE = {
  baseOffset: 7,
  nextOffset: 2 ** 40,
  appendTime: 1_790_000_000_000,
  term: 3,
  durability: 1,
  copies: 2,
  flags: 0,
} as const;

function encoded(write: (w: Writer) => void): Buffer {
  const w = new Writer();
  write(w);
  return w.copy();
}

function outcomeOf(read: (r: Reader) => unknown, payload: Buffer): unknown {
  const r = new Reader(Buffer.concat([UID, payload, UID]), UID.length, UID.length + payload.length);
  try {
    return { value: read(r), remaining: r.remaining };
  } catch (error) {
    if (!(error instanceof FieldError)) throw error;
    return { field: error.detail.field, status: error.status };
  }
}

function assertSameOutcome(payload: Buffer): void {
  const expected = outcomeOf(produceResponse.read, payload);
  assert.equal(outcomeOf(readProduceResponse, payload), expected, payload.toString('hex'));
}

test('a request has the bytes that the layout writes', () => {
  const heads = [
    { log: 'a', flags: 0, timeoutMs: 0, expectedOffset: NONE, fence: 0 },
    { log: 'b'.repeat(200), flags: 1, timeoutMs: 600_000, expectedOffset: U64_MAX, fence: 2 ** 33 + 5 },
  ];
  for (const head of heads) {
    for (const logUid of [undefined, UID]) {
      for (const grease of [0, greaseType(3)]) {
        const request = { ...head, logUid, batch: Buffer.alloc(0) };
        assert.equal(
          encoded((w) => writeProduceHead(w, request, grease)),
          encoded((w) => produceRequest.write(w, request, grease)),
        );
      }
    }
  }
});

test('a response with any one byte changed has the values or the error that the layout reads', () => {
  for (const response of [RESPONSE, { ...RESPONSE, logUid: UID }]) {
    const valid = encoded((w) => produceResponse.write(w, response));
    for (let at = 0; at < valid.length; at++) {
      for (let byte = 0; byte < 256; byte++) assertSameOutcome(Buffer.from(valid).fill(byte, at, at + 1));
    }
  }
});

test('NONE is accepted in the same fields as by the layout', () => {
  for (const field of ['baseOffset', 'nextOffset', 'appendTime', 'term']) {
    assertSameOutcome(encoded((w) => produceResponse.write(w, { ...RESPONSE, [field]: NONE })));
  }
});

test('a response of another length has the error that the layout reports', () => {
  const padded = Buffer.concat([encoded((w) => produceResponse.write(w, RESPONSE)), Buffer.alloc(4)]);
  for (let size = 0; size <= padded.length; size++) assertSameOutcome(padded.subarray(0, size));
});

test.run();
