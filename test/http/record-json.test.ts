// The names of a record's fields are compared as bytes, and decoded only when that finds none.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { recordOf } from '../../src/http/record-json.ts';
import { readJson } from '../../src/text/json.ts';
import type { RecordBytes } from '../../src/wire/record.ts';

const test = suite('http/record-json');

function read(text: string): RecordBytes {
  return recordOf(readJson(Buffer.from(text)), '--lines');
}

test('each field reaches its place, in any order, with or without escapes in its name', () => {
  const expected = {
    value: Buffer.from('v'),
    key: Buffer.from('k'),
    headers: [['a', Buffer.from('b')]],
    clientTime: 7,
  };
  const plain = '{"appendTime":1,"offset":2,"clientTime":7,"headers":{"a":"b"},"key":"k","value":"v"}';
  assert.equal(read(plain), expected);
  assert.equal(read(plain.replaceAll('e', '\\u0065')), expected);
});

test('a name that comes twice is refused, however it is written', () => {
  assert.throws(() => read('{"value":1,"\\u0076alue":2}'), /"value" appears twice/);
});

test('a name that is nearly that of a field is refused', () => {
  for (const name of ['valu', 'values', 'Value', 'valuE', '']) {
    assert.throws(() => read(`{"${name}":1}`), new RegExp(`unknown field "${name}"`));
  }
});

test.run();
