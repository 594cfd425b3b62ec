// docs/reference/minimal-client.md: its bytes are those of the vectors, and its client in Python works as it stands there.
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, hasProgram, serve, skipUnless, temporaryFolder } from '../support/sidecar.ts';

const test = suite('cli/client-doc');
const text = readFileSync('docs/reference/minimal-client.md', 'utf8');
const { rows } = JSON.parse(readFileSync('conformance/vectors/frames.json', 'utf8')) as { rows: { id: string; hex: string }[] };
const golden = (id: string): string => rows.find((row) => row.id === id)!.hex;

test.after(endAll);

test('the first message is the one of the vectors', () => {
  const [picture] = /(?<=```\n)fa 53[\s\S]*?(?=```)/.exec(text)!;
  const bytes = picture.split('\n').map((line) => {
    const repeated = /^([0-9a-f]{2}) × (\d+)/.exec(line);
    return repeated !== null ? repeated[1]!.repeat(Number(repeated[2])) : /^(?:[0-9a-f]{2}(?: |$))*/.exec(line)![0].replaceAll(' ', '');
  });
  assert.is(bytes.join(''), golden('golden-preface-request') + golden('golden-hello-request'));
});

test('the client stores a record and reads it again, with the bytes of the vectors', async () => {
  if (!skipUnless(hasProgram('python3'), 'needs python3')) return;
  const folder = temporaryFolder();
  writeFileSync(join(folder, 'client.py'), /```python\n([\s\S]*?)```/.exec(text)![1]!);
  const python = (...args: string[]): string => {
    const { status, stdout, stderr } = spawnSync('python3', args, { cwd: folder, encoding: 'utf8', timeout: 30_000 });
    assert.is(status, 0, stderr);
    return stdout;
  };
  const server = await serve();
  assert.is(python('client.py', server.address), '0 hello\n');
  assert.is(python('client.py', server.address), '1 hello\n');
  await server.end();
  const hex = python('-c', `from client import *; T = 1790000000000
print(hello(1, "demo/1", 4 << 20, 30000).hex())
print(produce(2, "t", batch([record(b"hello", time=T), record(b"w", b"k", [("a", b"b")], T)])).hex())`);
  assert.equal(hex.trim().split('\n'), [golden('golden-hello-request'), golden('golden-produce-request')]);
});

test.run();
