// What people get at a terminal, and the forms in which they name a server and shape the output.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { serverAddress } from '../../src/client/connection/server-address.ts';
import { formatLines } from '../../src/cli/consume/lines.ts';
import { compileTemplate } from '../../src/cli/consume/template.ts';
import { type Client, connect } from '../../src/client/client.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, type Server, skipUnless } from '../support/sidecar.ts';
import { hasTerminal, onTerminal } from '../support/terminal.ts';

const test = suite('cli/terminal');
const atTerminal = skipUnless(hasTerminal, 'sentences at a terminal: there is no script') ? test : test.skip;
let server: Server;
let client: Client;

test.before(async () => {
  server = await serve();
  client = await connect(server.address);
});
test.after(async () => {
  await client.close();
  await endAll();
});

const piped = (...args) => run([...args, '--to', server.address]);

async function shown(line) {
  const { screen } = await onTerminal([...line.split(' '), '--to', server.address]);
  // Without the progress line, which is erased.
  return screen.split('\r\x1b[K').at(-1);
}

test('a server is named by a host, a port or a URL', () => {
  const forms = {
    hub: 'hub:8400',
    '10.0.0.7': '10.0.0.7:8400',
    '::1': '[::1]:8400',
    '[::1]': '[::1]:8400',
    9000: '127.0.0.1:9000',
    ':9000': '127.0.0.1:9000',
    'hub:9000': 'hub:9000',
    'sidelog://hub': 'hub:8400',
    'http://localhost:8400/#/orders': 'localhost:8400',
    'HTTP://hub/': 'hub:80',
    'https://[::1]': '[::1]:443',
    'unix:///run/s.sock': 'unix:/run/s.sock',
    '/run/s.sock': '/run/s.sock',
  };
  for (const [text, address] of Object.entries(forms)) {
    assert.equal(serverAddress(text), { address, isTls: text.startsWith('https') });
  }
  assert.throws(() => serverAddress('sidelog://hub/orders'), /has a path; give only the server/);
  assert.throws(() => serverAddress('nats://hub'), /expected sidelog:/);
  assert.throws(
    () => serverAddress('http://ann:secret@hub/a'),
    (error) => /--token/.test(error.message) && !error.message.includes('secret'),
  );
});

test('--to takes a URL, and https means TLS', async () => {
  const [plain, secure] = await Promise.all(
    ['http', 'https'].map((scheme) => run(['log', 'list', '--to', `${scheme}://${server.address}/`])),
  );
  assert.match(plain.stdout, '"log":"default"');
  assert.is(secure.code, 3);
  assert.match(secure.stderr, /speaks no TLS/);
});

test('a template has fields, encodings and escapes, and leaves other braces alone', () => {
  const headers = [
    ['a', Buffer.from('1')],
    ['b', Buffer.from('{key}')],
  ];
  const record = { offset: 7, appendTime: 0, clientTime: 0, key: null, headers, value: Buffer.from('é"') };
  const lines = {
    '{offset}\\t{key}|{value}\\n': '7\t|é"',
    '{time} {size} {value:hex} {value:base64}': '1970-01-01T00:00:00.000Z 3 c3a922 w6ki',
    '{"at":{offset},"v":{value:json}}': '{"at":7,"v":"é\\""}',
    '{headers} {header.b} [{header.none}] \\{key}': 'a=1,b={key} {key} [] {key}',
  };
  for (const [template, line] of Object.entries(lines))
    assert.is(`${formatLines([record], compileTemplate(template))}`, `${line}\n`);
  assert.throws(() => compileTemplate('{ofset}'), /did you mean offset/);
  assert.throws(() => compileTemplate('%k %v'), /no placeholder; there are {offset}/);
  assert.throws(() => compileTemplate('{value:rot13}'), /expected hex, base64 or json/);
});

atTerminal("the server's note is hidden in every format, so that a copy does not get it", async () => {
  const url = `http://${server.address}/v1/stream/noted`;
  await fetch(url, { method: 'PUT', body: 'one', headers: { 'Content-Type': 'text/plain' } });
  await client.produce('noted', { value: 'two', headers: [['stream', 'mine']] });
  const template = await piped('consume', 'noted', '--template', '{value} {headers}');
  assert.is(template.stdout, 'one \ntwo stream=mine\n');
  for (const options of [[], ['--position', 'p', '--exec', 'cat']]) {
    const { stdout } = await piped('consume', 'noted', '--json', ...options);
    assert.equal(stdout.match(/"stream",\W\w*/g), ['"stream","mine']);
  }
  assert.equal((await shown('consume noted --json')).match(/"stream","\w*/g), ['"stream","mine']);
});

atTerminal('a record cannot act on a terminal, and reaches a pipe byte for byte', async () => {
  await client.logs.create('escapes');
  await client.produce('escapes', { value: 'a\x1b[2J\tb' });
  assert.is(await shown('consume escapes'), 'a\\u001b[2J\tb\n');
  assert.is((await piped('consume', 'escapes')).stdout, 'a\x1b[2J\tb\n');
});

atTerminal('commands answer in sentences, and say where they did less than was asked', async () => {
  const dialogue = [
    ['log create talk --replication 3', /^Created log "talk"\.\n.*3 replicas when nodes join.* only 1 node/],
    ['consume talk', /no records: log "talk" is empty; --follow waits/],
    ['produce talk hello', /^Appended 1 record to log "talk", at offset 0\.\n$/],
    ['consume talk --count 5', /^hello\nsidelog: only 1 record: log "talk" ends at offset 0/],
    [
      'position put talk p end',
      /^Position "p" of log "talk" is now at offset 1\.\nsidelog: warning: "p" is a new position.*\n$/,
    ],
    ['position put talk q none', /does not exist, so nothing was deleted/],
    ['position get talk p --json', /^{"log":"talk","name":"p","offset":1}\n$/],
    ['log alter talk --retain-time 7d', /^Changed log "talk":\n {2}retention by age: 7d\n$/],
    ['log describe talk', /^FIELD +VALUE\n.*\nnext offset +1\n/s],
    ['log list zz', /^There are no logs whose names begin with "zz"\.\n$/],
    ['log delete talk', /^Deleted log "talk"\. To bring it back: sidelog log undelete \w{32}\n$/],
  ];
  for (const [line, expected] of dialogue) assert.match(await shown(line), expected);
});

test('an error is a code and a sentence', async () => {
  const exists = await piped('log', 'create', 'default');
  assert.match(exists.stderr, /^sidelog: LOG_EXISTS: .*exists/);
  const beyond = await piped('produce', 'default', 'x', '--expect', '9');
  assert.match(beyond.stderr, /^sidelog: OFFSET_MISMATCH: the log does not end .*; the next offset is 0\n$/);
});

test.run();
