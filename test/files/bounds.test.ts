// Inputs that are far too large are refused in a line, and those at their limits are read, on a small heap.
import { execFileSync } from 'node:child_process';
import { appendFileSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { TOKENS_MAX } from '../../src/access/tokens.ts';
import { connect } from '../../src/client/client.ts';
import { formatLines } from '../../src/cli/consume/lines.ts';
import { writeJsonRecord } from '../../src/http/logs/record-writer.ts';
import { formatJsonRecord } from '../../src/cli/record-json.ts';
import { FilePolicy } from '../../src/serve/permissions/policy.ts';
import { POLICY_LINES_MAX, parseRules } from '../../src/serve/permissions/rules.ts';
import { readInputFile, readInputFileSync } from '../../src/files/input-file.ts';
import { endAll, run, serve, temporaryFolder, until } from '../support/sidecar.ts';
import { fileWith, refusalOf, repeated, SMALL_HEAP } from './support.ts';

const test = suite('bounded inputs');
test.after(endAll);

const MIB = 1024 * 1024;
const tokenLines = (count) =>
  repeated(count, (i) => `${i.toString(16).padStart(12, '0')}, client-${i}, ${'ab'.repeat(32)}, never\n`);

test('a file is read up to its limit, and a device or an idle pipe does not hold the reader', async () => {
  const pipe = join(temporaryFolder(), 'pipe');
  execFileSync('mkfifo', [pipe]);
  for (const read of [readInputFile, async (...args) => readInputFileSync(...args)]) {
    const outcome = (path) => read(path, 4, 50).then(String, ({ message }) => message);
    assert.is(await outcome(fileWith('1234')), '1234');
    assert.match(await outcome(fileWith('12345')), 'larger than the limit of 4B');
    assert.match(await outcome('/dev/zero'), 'larger than the limit of 4B');
    assert.match(await outcome(pipe), 'delivered no file in 50ms');
  }
});

test('a wrong file ends the start with one short line', async () => {
  const huge = fileWith('');
  truncateSync(huge, 300 * MIB);
  const wrong = [
    [['--config', huge], 'limit of 1MiB'],
    [['--config', fileWith(`{"idle":${'['.repeat(200_000)}`)], 'nested more than'],
    [['--config', fileWith(`idle: ${'a'.repeat(500_000)}`)], 'is not accepted'],
    [['--policy', huge], 'limit of 8MiB'],
    [['--policy', fileWith(','.repeat(8 * MIB))], 'line 1: it is longer than'],
    [['--tokens', fileWith(tokenLines(TOKENS_MAX + 1))], `at most ${TOKENS_MAX} tokens`],
    [['--cluster-secret-file', '/dev/zero'], 'limit of 1MiB'],
    [['--tls-cert', huge, '--tls-key', huge], 'limit of 4MiB'],
  ];
  for (const [flags, cause] of wrong) {
    const args = ['serve', '--data-dir', join(temporaryFolder(), 'data'), '--listen', '127.0.0.1:0'];
    const { code, stderr } = await run([...args, ...flags], { env: SMALL_HEAP });
    assert.is(code, 2, stderr.slice(0, 500));
    assert.match(stderr, /^sidelog: .{1,600}\n$/);
    assert.match(stderr, cause);
  }
});

test('one user in 50,000 groups is served, also after the policy has changed', async () => {
  const text = repeated(50_000, (i) => `g, local, group-${i}\np, group-${i}, log-${i}, admin\n`);
  const policy = fileWith(text);
  const server = await serve({ args: ['--policy', policy], env: SMALL_HEAP });
  const client = await connect({ address: server.address });
  await client.logs.create('log-49999');
  writeFileSync(policy, `${text}p, local, more, admin\n`);
  await until(() => server.output.stderr.includes('"lines":50001'), 60_000);
  await client.logs.create('more');
  await client.close();
  assert.is(await server.end(), 0);
});

test('the largest policy and the most tokens are replaced within a small heap', async () => {
  const files = [
    ['--policy', repeated(POLICY_LINES_MAX, (i) => `p, client-${i}, log-${i}, consume\n`)],
    ['--tokens', tokenLines(TOKENS_MAX)],
  ];
  for (const [flag, text] of files) {
    // One character beyond Latin-1 doubles the size of the text in the heap.
    const file = fileWith(`# €\n${text}`);
    const server = await serve({ args: [flag, file], env: SMALL_HEAP });
    appendFileSync(file, '# more\n');
    await until(() => server.output.stderr.includes('renewed') || server.child.signalCode !== null, 60_000);
    assert.is(await server.end(), 0, flag);
  }
});

test('the largest policy is read and compared with its successor; one line more is refused', () => {
  const text = repeated(POLICY_LINES_MAX, (i) => `p,a,l${i},admin\n`);
  assert.not.ok(new FilePolicy(parseRules(text)).replace(parseRules(text))('a'));
  assert.match(refusalOf(() => parseRules(`${text}g,a,b`)) ?? '', `at most ${POLICY_LINES_MAX} lines`);
});

test('ten times the largest default record goes in and out as JSON, with a small heap', async () => {
  const server = await serve({ args: ['--max-batch', '16MiB', '--max-frame', '32MiB'] });
  const sidelog = (args, input) => run([...args, '--to', server.address], { input, env: SMALL_HEAP });
  const value = `[${'{},'.repeat(Math.floor((10 * MIB) / 3))}0]`;
  assert.is((await sidelog(['produce', 'default', '--input', 'json'], `{"value":${value}}`)).code, 0);
  assert.ok((await sidelog(['consume', 'default'])).stdout === `${value}\n`);

  const client = await connect({ address: server.address });
  await client.produce('default', { value: Buffer.alloc(10 * MIB, 1) });
  const { code, bytes } = await sidelog(['consume', 'default', '--from', '1', '--format', 'json']);
  assert.equal([code, bytes.length > 60 * MIB], [0, true]);

  const headers = Array.from({ length: 50_000 }, () => ['h', '']);
  const records = Array.from({ length: 20 }, (_, i) => ({
    value: `${i}`,
    headers: [...headers, ['i', `${i}`]],
  }));
  await client.produce('default', records);
  const printed = await sidelog(['consume', 'default', '--from', '2', '--format', 'json']);
  assert.is(printed.code, 0, printed.stderr.slice(0, 300));
  assert.ok(printed.stdout.endsWith('["h",""],["i","19"]],"value":"19"}\n'));
  await client.close();
  await server.end();
});

test('a large record has the same JSON as a small one', () => {
  const record = { offset: 1, appendTime: 2, clientTime: 3, term: 1, key: Buffer.from('k') };
  const headers = Array.from({ length: 4 }, (_, i) => [`"${i}`, Buffer.alloc(60_000, 126 + i)]);
  for (const value of [null, Buffer.from(`a${'€\n'.repeat(200_000)}`), Buffer.alloc(500_000, 0xff)]) {
    for (const large of [record, { ...record, headers }].map((one) => ({ headers: [], ...one, value }))) {
      assert.ok(String(formatLines([large], writeJsonRecord)) === `${formatJsonRecord(large)}\n`);
    }
  }
});

test('one fetch decompresses a bounded amount, and the next goes on from there', async () => {
  const server = await serve();
  const client = await connect({ address: server.address });
  const producer = client.producer('default', { compression: 'gzip', batchRecords: 1 });
  for (let i = 0; i < 40; i++)
    if (!producer.append({ value: Buffer.alloc(1e6, i) })) await producer.drained();
  await producer.close();
  const counts = [];
  for (let offset = 0; offset < 40;) {
    const { records, nextOffset } = await client.fetch('default', { from: { offset } });
    assert.ok(records.every(({ value }, i) => value[0] === offset + i));
    counts.push(records.length);
    offset = nextOffset;
  }
  assert.equal(counts, [17, 17, 6]);
  await client.close();
  await server.end();
});

test.run();
