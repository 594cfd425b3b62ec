// Runs the examples that move records, as the help and the manual print them, on records that do not fit on a line.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { allCommands } from '../../src/cli/commands.ts';
import { type Client, connect, type RecordInput } from '../../src/client/client.ts';
import { run, serve } from '../support/in-process.ts';
import { blocksOf, readersFolder, runScript } from '../support/manual.ts';
import { endAll, type Server, until } from '../support/sidecar.ts';

const test = suite('cli/help-examples');
const EVERY_BYTE = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));
const RECORDS: RecordInput[] = [
  { key: 'sensor-1', value: '21.5', clientTime: 1_700_000_000_000 },
  { value: '{\n  "celsius": 19\n}\n' },
  { key: EVERY_BYTE, value: EVERY_BYTE, headers: [['raw', EVERY_BYTE]] },
  { key: 'sensor-1', value: null },
  { key: '', value: '' },
  { value: '\ufeffmarked\r\n\u2028' },
  { value: '{"base64":"AAEC"}', headers: ['a', 'b\nc'].map((value) => ['tag', value]) },
  { key: 'large', value: Buffer.alloc(400_000, EVERY_BYTE) },
];

let source: Server;
let central: Server;
let client: Client;
let folder: string;
/** The examples of all commands' help that read or append records, and have not been run yet. */
const pending = new Set<string>();

/** Returns the pending example that matches. */
function takeExample(pattern: RegExp): string {
  const example = [...pending].find((one) => pattern.test(one));
  assert.ok(example, `the help has no example like ${pattern}`);
  pending.delete(example);
  return example;
}

async function shell(script: string): Promise<{ stdout: string; stderr: string }> {
  const addressed = script.replaceAll('central:8400', central.address);
  const result = await runScript(addressed, folder, { SIDELOG_TO: source.address });
  assert.is(result.code, 0, `${script}\n${result.stderr}`);
  return result;
}

/** Returns everything that a producer sets in the records of a log. */
async function contentOf(log: string, server = source): Promise<object[]> {
  const reader = await connect(server.address);
  const { records, nextOffset, committedEnd } = await reader.fetch(log, { from: 'earliest' });
  await reader.close();
  assert.is(nextOffset, committedEnd);
  return records.map(({ key, value, headers, clientTime }) => ({
    key: key?.toString('hex'),
    value: value?.toString('hex'),
    headers: headers.map(([name, bytes]) => [name, bytes.toString('hex')]),
    clientTime,
  }));
}

test.before(async () => {
  [source, central] = await Promise.all([serve(), serve()]);
  client = await connect(source.address);
  folder = readersFolder();
  for (const log of ['readings', 'orders', 'jobs']) {
    await client.logs.create(log);
    await client.produce(log, RECORDS);
  }
  for (const { name } of await allCommands()) {
    const { stdout } = await run([...name.split(' '), '--help']);
    const lines = stdout.replaceAll('\\\n', '').split('\n');
    for (const line of lines.filter((one) => /^ +(.*\| *)?sidelog (consume|produce|work) /.test(one))) {
      pending.add(line.trim());
    }
  }
});
test.after(async () => {
  await client.close();
  await endAll();
});

test('the shipping example copies every record unchanged, and only once', async () => {
  await run(['log', 'create', 'readings', '--to', central.address]);
  const example = takeExample(/--exec/);
  assert.is((await shell(`${example}\n${example}`)).stderr, '');
  assert.equal(await contentOf('readings', central), await contentOf('readings'));
});

test('the export and import examples copy every record unchanged', async () => {
  await client.logs.create('restored');
  await shell(`${takeExample(/ > readings/)}\n${takeExample(/ < readings/)}`);
  assert.equal(await contentOf('restored'), await contentOf('readings'));
});

test('the template example prints keys and values byte for byte', async () => {
  await shell(`${takeExample(/--template/)} > printed`);
  const printed = readFileSync(join(folder, 'printed'));
  const [tab, newline] = [Buffer.from('\t'), Buffer.from('\n')];
  for (const { key, value } of RECORDS) {
    assert.ok(
      printed.includes(Buffer.concat([tab, Buffer.from(key ?? ''), tab, Buffer.from(value ?? ''), newline])),
    );
  }
});

test("the worker's example gives its program each value byte for byte", async () => {
  writeFileSync(join(folder, 'send.sh'), '#!/bin/sh\ncat > "job-$SIDELOG_JOB_OFFSET"\n', { mode: 0o755 });
  await client.groups.create('jobs', 'mail');
  await shell(takeExample(/^sidelog work/).replace(' -- ', ' --until-empty -- '));
  for (const [offset, { value }] of RECORDS.entries()) {
    assert.ok(readFileSync(join(folder, `job-${offset}`)).equals(Buffer.from(value ?? '')), `job ${offset}`);
  }
});

test('the example of a delay appends a value with newlines as one record', async () => {
  await shell(
    takeExample(/--after 10m/)
      .replace('10m', '1ms')
      .replace(':42', ':\n42'),
  );
  const { records } = await until(async () => {
    const page = await client.fetch('jobs', { from: { offset: RECORDS.length } });
    return page.records.length > 0 && page;
  });
  assert.equal(
    records.map(({ value }) => String(value)),
    ['{"remind":\n42}'],
  );
});

test('the tests above have run every example of consume, produce and work', () => {
  assert.equal([...pending], []);
});

test("the guide's archive and export hold every record unchanged", async () => {
  const blocks: string[] = blocksOf('docs/guides/logs.md', 'sh').filter((block: string) =>
    /--exec| > /.test(block),
  );
  await shell(`${blocks.join('')}sidelog produce default --input json < archive.ndjson`);
  assert.equal(await contentOf('orders-copy'), await contentOf('orders'));
  assert.equal(await contentOf('default'), await contentOf('orders'));
});

test('every command of the manual that saves or passes on records uses JSON', () => {
  const pages = [
    'docs/guides/logs.md',
    'docs/operating/second-site.md',
    'docs/emergencies/rolled-back-node.md',
  ];
  const lines: string[] = pages.flatMap((page) => blocksOf(page, 'sh')).flatMap((block) => block.split('\n'));
  const saving = lines.filter((line) => /sidelog consume .*( > \w|--exec|\| sidelog)/.test(line));
  assert.ok(saving.length >= pages.length);
  for (const line of saving) assert.match(line, '--json');
});

test('--exec stops before a record that the default format would split or hide', async () => {
  const consume = (options: string) =>
    shell(`sidelog consume readings ${options} --exec 'wc -l' && echo "exit 0" || echo "exit $?"`);
  const split = await consume('--position a');
  assert.match(split.stderr, /^sidelog: record 1 of log "readings" contains a newline.*--json.*\n$/);
  assert.equal([split.stdout.trim(), await client.positions.get('readings', 'a')], ['1\nexit 1', 1]);
  await client.positions.put('readings', 'b', 3);
  assert.match((await consume('--position b')).stderr, /^sidelog: record 3 .* is a tombstone.*\n$/);
  assert.is(await client.positions.get('readings', 'b'), 3);
  assert.match((await consume('--position c --format value')).stdout, 'exit 0');
});

test.run();
