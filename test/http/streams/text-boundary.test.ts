import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { continueText, NO_TAIL, unsentPart } from '../../../src/http/streams/text-boundary.ts';

const test = suite('http/streams/text-boundary');
const decode = (bytes: Buffer): string => bytes.toString().replace(/\r\n?/g, '\n');

test('three appends decode like one, wherever valid or invalid text is split', () => {
  const invalid = Buffer.from([0xe6, 0x41, 0x80, 0x80, 0xff, 0xc3, 0xc3, 0xa4, 0x0d, 0xf0, 0x9f]);
  for (const bytes of [Buffer.from('aü東🌍\r\n\n\r\r🌍\r'), invalid]) {
    for (let first = 0; first <= bytes.length; first++) {
      for (let second = first; second <= bytes.length; second++) {
        let tail = NO_TAIL;
        let shown = '';
        for (const part of [
          bytes.subarray(0, first),
          bytes.subarray(first, second),
          bytes.subarray(second),
        ]) {
          const next = continueText(tail, part);
          shown += decode(next.text);
          tail = next.tail;
        }
        assert.is(shown + decode(unsentPart(tail)), decode(bytes), `split at ${first} and ${second}`);
      }
    }
  }
});

test.run();
