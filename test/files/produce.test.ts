// The input of `produce`: text as editors save it, and JSON lines.
import { Readable } from 'node:stream';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { textLines } from '../../src/cli/produce/input-lines.ts';
import { parseJsonRecord } from '../../src/cli/record-json.ts';
import { compactText, readJson, stringBytes } from '../../src/text/json.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll } from '../support/sidecar.ts';
import { refusalOf, savedForms, wideForms } from './support.ts';

const test = suite('input of produce');
test.after(endAll);

const parse = (text) => parseJsonRecord(Buffer.from(text), 7);

async function linesIn(chunks) {
  const found = [];
  for await (const lines of textLines(Readable.from(chunks))) found.push(...lines.map(String));
  return found;
}

test('text gives the same lines however it was saved, and however it arrives', async () => {
  const expected = ['one', '', 'zwölf 🙂', 'last'];
  for (const [form, bytes] of savedForms(`${expected.join('\n')}\n`)) {
    assert.equal(await linesIn([Buffer.from(bytes)]), expected, form);
    // Lines that end with CR alone are recognized by the first chunk.
    if (form !== 'CR') assert.equal(await linesIn([...bytes].map((byte) => Buffer.of(byte))), expected, form);
  }
  assert.equal(await linesIn([Buffer.from('a')]), ['a']);
});

test('objects, arrays, numbers and booleans are stored as their JSON text, with every digit', () => {
  const { value, key, headers } = parse(
    '{"key": 12345678901234567890, "value": {"a b": [1.10, true]}, "headers": {"2": 1, "1": "x", "1": false}}',
  );
  assert.equal([String(key), String(value)], ['12345678901234567890', '{"a b":[1.10,true]}']);
  assert.equal(headers.map(String), ['2,1', '1,x', '1,false']);
  assert.is(String(parse('{"value":{"base64":"aGk="}}').value), 'hi');
  assert.is(String(parse('{"value":{"base64":"aGk=","type":"x"}}').value), '{"base64":"aGk=","type":"x"}');
  assert.is(parse('{"value":null}').value, null);
});

test('what a record cannot hold is refused with its line', () => {
  const wrong = [
    ['{"value":"a","headers":[["b",null]]}', /^line 7: header "b" must not be null/],
    ['{"value":"a","headers":{"b":null}}', /^line 7: header "b" must not be null/],
    ['{"value":"a","headers":{"\\ud800":"b"}}', /^line 7: a name contains half of a surrogate pair/],
    ['{"value":"a","value":"b"}', /^line 7: "value" appears twice/],
    ['{', /^line 7: not JSON: .*each line must be one whole object/],
    [`{"value":${'['.repeat(1000)}${']'.repeat(1000)}}`, /^line 7: .*nested more than 1000 levels deep/],
    [
      `{"value":1,"headers":[${'["a",1],'.repeat(65_535)}["a",1]]}`,
      /^line 7: a record must have at most 65535/,
    ],
  ];
  for (const [text, message] of wrong) assert.match(refusalOf(() => parse(text)) ?? '', message);
});

test('the JSON reader agrees with JSON.parse on every change of one character', () => {
  const sample = '{"a": [-1.5e+3, true, null, {}], "\\u00e4\\n": "\\ud83d\\ude42\\\\ é"}';
  for (let at = 0; at < sample.length; at++) {
    for (const put of ['', ...'"\\,:[]{}0-.eu \t\n']) {
      const text = sample.slice(0, at) + put + sample.slice(at + 1);
      const isValid = refusalOf(() => JSON.parse(text)) === null;
      assert.is(refusalOf(() => readJson(Buffer.from(text))) === null, isValid, text);
      if (isValid) assert.equal(JSON.parse(compactText(readJson(Buffer.from(text)))), JSON.parse(text), text);
    }
  }
  const escapes = '"\\"\\\\\\/\\b\\f\\n\\r\\t\\u0000\\u00e4\\ud83d\\ude42é"';
  assert.is(String(stringBytes(readJson(Buffer.from(escapes)))), JSON.parse(escapes));
});

test('lines stay byte for byte, with one warning; text and JSON lose what the editor added', async () => {
  const server = await serve();
  const sidelog = (args, input) => run([...args, '--to', server.address], { input });
  const plain = await sidelog(['produce', 'default'], 'a\nb\r\nc\r\n');
  assert.match(plain.stderr, /^sidelog: warning: line 2 ends with a carriage return .*--input text.*\n$/);
  assert.is((await sidelog(['produce', 'default', '--input', 'lines'], 'd\r\n')).stderr, '');
  await sidelog(['produce', 'default', '--input', 'text'], '\uFEFFe\r\n');
  await sidelog(['produce', 'default', '--input', 'json'], '\uFEFF{"value":"f"}\r\n');
  assert.is((await sidelog(['consume', 'default'])).stdout, 'a\nb\r\nc\r\nd\r\ne\nf\n');
  await server.end();
});

test('text in Latin-1 is stored unchanged, with one warning', async () => {
  const server = await serve();
  const sidelog = (args: string[], input?: Buffer) => run([...args, '--to', server.address], { input });
  const latin1 = Buffer.from('a\r\nJosé\r\nné\r\n', 'latin1');
  const { stderr } = await sidelog(['produce', 'default', '--input', 'text'], latin1);
  assert.is(stderr, 'sidelog: warning: line 2 is not in UTF-8, and is stored unchanged\n');
  assert.match((await sidelog(['consume', 'default', '--json'])).stdout, '{"base64":"Sm9z6Q=="}');
  await server.end();
});

test('text in UTF-16 or UTF-32 is refused before anything is stored', async () => {
  const server = await serve();
  const sidelog = (args: string[], input?: Buffer) => run([...args, '--to', server.address], { input });
  // The first line of the second text has no zero byte in UTF-16.
  for (const [form, bytes] of ['one\r\ntwo\r\n', 'Привет\n'].flatMap(wideForms)) {
    const { code, stderr } = await sidelog(['produce', 'default', '--input', 'text'], bytes);
    assert.is(code, 1, form);
    assert.match(stderr, /^sidelog: line 1: the input is not text in UTF-8; save it as UTF-8/, form);
  }
  assert.is((await sidelog(['consume', 'default'])).stdout, '');

  const late = await sidelog(['produce', 'default', '--input', 'text'], Buffer.from('a\nb\0\nc\n'));
  assert.match(late.stderr, /^sidelog: line 2: the input is not text/);
  assert.is((await sidelog(['consume', 'default'])).stdout, 'a\n');
  const asBytes = await sidelog(['produce', 'default'], Buffer.from('\uFEFFa', 'utf16le'));
  assert.match(asBytes.stderr, /^sidelog: warning: line 1 is not in UTF-8, .*convert text to UTF-8 first/);
  await server.end();
});

test.run();
