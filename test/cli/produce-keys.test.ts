// `produce --key-field`, and what `produce` does with records that lack a key.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { keyFieldOption } from '../../src/cli/produce/key-field/keyed-input.ts';
import { type Client, connect } from '../../src/client/client.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, type RunResult, type Server } from '../support/sidecar.ts';

const test = suite('cli/produce-keys');
let server: Server;
let client: Client;

test.before(async () => {
  server = await serve();
  client = await connect(server.address);
  for (const log of ['table', 'strict'])
    await client.logs.create(log, { compact: true, retainMs: 3_600_000 });
});
test.after(async () => {
  await client?.close();
  await endAll();
});

function sidelog(command: string, input?: string): Promise<RunResult> {
  return run(command.split(' '), { input, env: { SIDELOG_TO: server.address } });
}

async function stored(log: string): Promise<unknown[]> {
  const { records } = await client.fetch(log, { from: 'earliest' });
  return records.map(({ key, value }) => [key?.toString(), value?.toString()]);
}

/** Parses `input` in chunks of five bytes, and returns the key and value of each record. */
async function parse(name: string, input: string | Buffer): Promise<string[][]> {
  const bytes = Buffer.from(input);
  async function* chunks(): AsyncGenerator<Buffer> {
    for (let at = 0; at < bytes.length; at += 5) yield bytes.subarray(at, at + 5);
  }
  const keyed = keyFieldOption({ 'key-field': name }, undefined)!;
  const records: string[][] = [];
  let number = 0;
  for await (const lines of keyed.split(chunks())) {
    for (const line of lines) {
      const record = keyed.parse(line, ++number);
      if (record !== null) records.push([String(record.key), String(record.value)]);
    }
  }
  return records;
}

async function keysOf(name: string, input: string | Buffer): Promise<string[]> {
  return (await parse(name, input)).map(([key]) => key!);
}

function errorOf(input: string | Buffer): Promise<string> {
  return parse('id', input).then(
    () => 'no error',
    (error: Error) => error.message,
  );
}

test('a JSON key is a decoded string or a number with all its digits', async () => {
  const input =
    '\uFEFF{"id":"caf\\u00e9"}\r\n\r\n {"a":{"id":1}, "id": 12345678901234567890}\n{"\\u0069d":-1.50}';
  assert.equal(await parse('id', input), [
    ['café', '{"id":"caf\\u00e9"}'],
    ['12345678901234567890', ' {"a":{"id":1}, "id": 12345678901234567890}'],
    ['-1.50', '{"\\u0069d":-1.50}'],
  ]);
  assert.equal(await keysOf('a.id', '{"a":{"id":1}}\n{"a":{"id":2},"a.id":3}\n'), ['1', '3']);
});

test('a CSV row is stored as written, and its key is unquoted', async () => {
  const rows = ['"Lisbon, PT","a ""b"""', '"two\n\nlines", 007 ', '5" disk,#c,,'];
  const input = `\uFEFFcity,"id"\r\n${rows.join('\r\n,\r\n')}\r\n\uFEFFcity,id\r\n\r\n`;
  assert.equal(await parse('id', input), [
    ['a "b"', rows[0]],
    ['007', rows[1]],
    ['#c', rows[2]],
  ]);
});

test('the header decides the separator and the column', async () => {
  assert.equal(await keysOf('id', 'sep=;\nprice;id\n1,5;a,b\n'), ['a,b']);
  assert.equal(await keysOf('id', 'last, first, middle|id\nx, y|a\n'), ['a']);
  assert.equal(await keysOf('id', '"two\nlines"\tid\n\ta\n'), ['a']);
  assert.equal(await keysOf('nº', '\uFEFFnº\tcity\r\nà\tOslo\r\n'), ['à']);
  assert.equal(await keysOf('id', 'City,ID\nOslo,a\n'), ['a']);
  assert.equal(await keysOf('[id]', '[id]\n[id]\n'), ['[id]']);
});

test('input without a usable key is refused with its line', async () => {
  const refusals: [string | Buffer, RegExp][] = [
    ['{"id":1}\n\n{"ID":2}', /^line 3: the field "id" is missing/],
    ['{"id":null}', /^line 1: the field "id" is null/],
    ['{"id":true}', /is true/],
    ['{"id":""}', /is empty/],
    ['{"id":[1]}', /is an array/],
    ['{"id":"\\ud800"}', /unpaired surrogate/],
    ['{"id":1,"id":2}', /more than once/],
    ['{"id":1}\n7', /^line 2: not an object/],
    ['{\n"id":1\n}', /^line 1: not JSON.*jq -c \./],
    ['[{"id":1}]', /jq -c '\.\[\]'/],
    ['ids,city\n1,Oslo', /^line 1: the CSV header has no column "id", only: ids, city; did you mean ids\?/],
    ['c1,Oslo\n', /the first line must name the columns/],
    ['id,city\n1,Oslo\ncity,id\nRome,2\n', /^line 3: the header is repeated .* in another order/],
    ['id,id\n', /several columns/],
    ['city,id\n"a\nb",\n', /^line 2: the column "id" is empty/],
    ['city,id\nOslo\n', /^line 2: the column "id" is empty/],
    ['city,id\nLisbon, PT,1\n', /^line 2: the row has 3 fields, but the header has 2/],
    ['id,city\n1,"Oslo\n2,Rome\n', /^line 2: a quoted field is not closed/],
    ['id,city\n1,"Oslo\n2,"Rome"\n', /^line 2: text follows a closing quote/],
    [Buffer.from('id\nJosé\n', 'latin1'), /^line 2: the column "id" is not UTF-8/],
  ];
  for (const [input, expected] of refusals) assert.match(await errorOf(input), expected);
});

test('--key-field refuses options that contradict it', () => {
  for (const other of [{ key: 'a' }, { tombstone: true }, { input: 'json' }, { input: 'lines' }]) {
    const expected = new RegExp(`cannot be combined with --${Object.keys(other)[0]}`);
    assert.throws(() => keyFieldOption({ 'key-field': 'id', ...other }, undefined), expected);
  }
});

test('an import stops at a bad row, and --resume then stores each row once', async () => {
  await client.logs.create('notes');
  const command = 'produce notes --key-field id --resume file';
  const failed = await sidelog(command, 'id,note\n1,"a\nb"\n,c\n3,d\n');
  assert.is(failed.code, 1);
  assert.match(failed.stderr, /line 4: the column "id" is empty/);
  assert.is((await sidelog(command, 'id,note\n1,"a\nb"\n2,c\n3,d\n')).code, 0);
  assert.equal(await stored('notes'), [
    ['1', '1,"a\nb"'],
    ['2', '2,c'],
    ['3', '3,d'],
  ]);
});

test('--key-field applies to an operand and to input that is one batch', async () => {
  await client.logs.create('batch');
  assert.is((await sidelog('produce batch id --key-field id')).code, 1);
  assert.is((await sidelog('produce batch --key-field id --idempotency-key a', 'id\n1\n"2\n')).code, 1);
  await sidelog('produce batch {"id":3} --key-field id');
  await sidelog('produce batch --key-field id --idempotency-key a', 'id\n4\n');
  assert.equal(await stored('batch'), [
    ['3', '{"id":3}'],
    ['4', '4'],
  ]);
});

test('each way to send records without a key to a compacted log fails, and says how to add keys', async () => {
  const modes = ['a', '-', '--input json', '--resume r', '--idempotency-key k', '--after 1h'];
  for (const mode of modes) {
    const { code, stderr } = await sidelog(`produce table ${mode}`, '{"value":"a"}\n{"value":null}\n');
    assert.is(code, 1, mode);
    assert.match(stderr, /must have a key.*--key KEY, or --key-field NAME/, `${mode}: ${stderr}`);
  }
  assert.equal(await stored('table'), []);
});

test('keys, and plain logs, cause no warning', async () => {
  for (const command of [
    'table --key k',
    'table --key-field key',
    'table --input json',
    'default --input json',
  ]) {
    const input = command.startsWith('table') ? '{"key":"a","value":null}\n' : '{"value":null}\n';
    const { code, stderr } = await sidelog(`produce ${command}`, input);
    assert.equal([code, stderr], [0, ''], command);
  }
});

test('a tombstone with an empty --key is refused', async () => {
  const { code, stderr } = await sidelog('produce strict --tombstone --key=');
  assert.is(code, 2);
  assert.match(stderr, /needs a --key that is not empty/);
});

test.run();
