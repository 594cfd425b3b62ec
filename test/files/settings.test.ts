// The file of settings as editors and YAML libraries write it, and plain numbers as sizes and durations.
import { mkdirSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { loadSettings } from '../../src/start/config.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, temporaryFolder, until } from '../support/sidecar.ts';
import { fileWith, refusalOf, savedForms, wideForms } from './support.ts';

const test = suite('settings files');
test.after(endAll);

function load(content, warnings = []) {
  return loadSettings({ config: fileWith(content) }, {}, (warning) => warnings.push(warning));
}

test('every line end gives the same settings, and a comment is never part of a value', () => {
  const yaml = '# my sidecar\ndataDir: störe # the big disk\n\nidle: 45s\n';
  const json = '{\n  "dataDir": "störe",\n  "idle": "45s"\n}\n';
  for (const [form, bytes] of [...savedForms(yaml), ...savedForms(json)]) {
    const { dataDir, idle } = load(bytes);
    assert.equal([dataDir, idle], ['störe', 45_000], form);
  }
});

test('a file in another encoding is refused, with its name', () => {
  const latin1 = ['Latin-1', Buffer.from('# Größe\nidle: 45s\n', 'latin1')];
  for (const [form, bytes] of [...wideForms('idle: 45s\n'), latin1]) {
    const message = refusalOf(() => load(bytes)) ?? '';
    assert.match(message, /^--config \S+file-\d+: line 1: the file is not in UTF-8; save it as UTF-8$/, form);
  }
});

test('each style of YAML gives the value that it means', () => {
  const hosts = ['a.example', 'b.example'];
  const styles = [
    ['%YAML 1.2\n--- # sidelog\nidle: 45s\n...\n', 'idle', 45_000],
    ['---\n{}\n', 'idle', 30_000],
    ['    maxLogs: 5\n    idle: 45s\n', 'idle', 45_000],
    ['"idle" :\t\'45s\'  # why\n', 'idle', 45_000],
    ['idle:\n  45s\n', 'idle', 45_000],
    ['httpHost: [a.example, b.example]', 'httpHost', hosts],
    ['httpHost: ["a.example",\'b.example\',] # both', 'httpHost', hosts],
    ['httpHost: [\n  a.example, # first\n  b.example\n]\n', 'httpHost', hosts],
    ['httpHost:\n- a.example\n- "b.example" # second\n', 'httpHost', hosts],
    ['httpHost: # names\n  - a.example\n  # - c.example\n  - b.example\nidle: 45s', 'httpHost', hosts],
    ['httpHost: []', 'httpHost', []],
    ['httpHost: [::1]', 'httpHost', ['[::1]']],
    ['httpOrigin: *', 'httpOrigin', ['*']],
    ['join: [[::1]:1, "[::2]:2", b:3]', 'join', ['[::1]:1', '[::2]:2', 'b:3']],
    ['join: [::1]:1, [::2]:2', 'join', ['[::1]:1', '[::2]:2']],
    ['httpOpen: TRUE', 'httpOpen', true],
    ['httpOpen: Off', 'httpOpen', false],
    ['logLevel: DEBUG', 'logLevel', 'debug'],
    ['writeBuffer: 128Mi', 'writeBuffer', 128 * 1024 ** 2],
    ['policy: ~', 'policy', null],
    ['idle: null', 'idle', 30_000],
    ['{"policy": null}', 'policy', null],
    ['zone: "null"', 'zone', 'null'],
    ['{"zone": 1}', 'zone', '1'],
    ['data-dir: store', 'dataDir', 'store'],
    ['data_dir: store', 'dataDir', 'store'],
    ['{"SIDELOG_DATA_DIR": "store"}', 'dataDir', 'store'],
    ['dataDir: ~/store', 'dataDir', join(homedir(), 'store')],
    ['dataDir: "st\\xF6re \\u20AC \\"a\\""', 'dataDir', 'störe € "a"'],
    ['dataDir: "C:\\temp\\data"', 'dataDir', 'C:\\temp\\data'],
    ["dataDir: 'it''s # here'", 'dataDir', "it's # here"],
    ['dataDir: /a long\n  name', 'dataDir', '/a long name'],
    ['dataDir: >-\n  /a long\n  name\n', 'dataDir', '/a long name'],
  ];
  for (const [text, key, value] of styles) assert.equal(load(text)[key], value, text);
});

test('what cannot be read is refused with its line and its cause', () => {
  const wrong = [
    ['idle: 45s\n---\nmaxLogs: 5', /line 3: a second YAML document/],
    ['sidelog:\n  idle: 45s', /line 2: .*settings do not nest/],
    ['dataDir: store\n  idle: 45s', /line 2: it is indented more/],
    ['dataDir: store\n  idle:45s', /line 1: the value continues on an indented line/],
    ['dataDir: store\ndata-dir: other', /line 2: data-dir is there twice/],
    ['dataDir: [a, b]', /line 1: dataDir: \["a","b"\] is not accepted/],
    ['\ndataDir: "store', /line 2: a quote is not closed/],
    ['dataDir: “store”', /line 1: it has typographic quotes/],
    ['dataDir: sto\u200Bre', /line 1: it has the invisible character U\+200B/],
    ['dataDir: &disk store', /line 1: YAML tags, anchors and aliases/],
    ['dataDir: {{ .Values.dir }}', /line 1: a value begins with \{/],
    ['httpHost: [a, b', /line 1: a list in brackets must end with \]/],
    ['httpHost: a\n- b', /line 2: a list item follows/],
    ['httpHost:\n- name: a', /line 2: an item of a list must be one plain value/],
    [Buffer.from('\ndataDir: störe', 'latin1'), /line 2: the file is not in UTF-8/],
    ['{\n"idle": "45s",\n}', /line 2: not valid JSON: JSON allows no comma after the last item/],
    ['{\n// why\n"idle": "45s"}', /line 2: not valid JSON: JSON allows no comments/],
    ['{\n\n"idle": "soon"}', /line 3: idle: "soon" is not accepted/],
  ];
  for (const [content, message] of wrong) assert.match(refusalOf(() => load(content)) ?? '', message);
});

test('a data directory whose name an earlier release misread is not left behind', () => {
  const store = join(temporaryFolder(), 'store');
  const misread = `${store} # the big disk`;
  const text = `dataDir: ${misread}\r\n`;
  const putNodeInto = (folder) => {
    mkdirSync(folder);
    writeFileSync(join(folder, 'node.json'), '{}');
  };
  assert.is(load(text).dataDir, store);
  putNodeInto(misread);
  const warnings = [];
  assert.is(load(text, warnings).dataDir, misread);
  assert.match(warnings.join(), 'stays in use until you stop the server and rename it');
  putNodeInto(store);
  assert.match(refusalOf(() => load(text)) ?? '', 'both have data, so choose one with --data-dir');
  assert.is(loadSettings({ config: fileWith(text), 'data-dir': store }, {}).dataDir, store);
});

test('a plain number is bytes or milliseconds, with a warning, unless data is deleted by it', () => {
  const warnings = [];
  const settings = load(
    '{"maxBatch": 2097152, "idle": "45000", "shutdownGrace": "3S", "reserve": 0}',
    warnings,
  );
  assert.equal([settings.maxBatch, settings.idle, settings.shutdownGrace], [2_097_152, 45_000, 3000]);
  assert.equal(
    warnings.map((warning) => warning.replace(/.*line 1: /, '')),
    [
      'maxBatch: 2097152 has no unit and is taken as bytes; write 2MiB',
      'idle: 45000 has no unit and is taken as milliseconds; write 45s',
      'shutdownGrace: 3S is taken as 3s; write it so',
    ],
  );
  for (const text of ['trashAfter: 24', '{"trashAfter": 24}', 'trashAfter: 1M', 'deadServerAfter: 3600']) {
    assert.match(refusalOf(() => load(text)) ?? '', 'expected a duration with its unit', text);
  }
});

test('the server and the commands take plain numbers and warn; retention does not', async () => {
  const server = await serve({ args: ['--segment-bytes', '2097152'] });
  await until(() => server.output.stderr.includes('--segment-bytes: 2097152 has no unit'));
  const sidelog = (...args) => run([...args, '--to', server.address], { input: 'a\n' });
  const made = await sidelog(
    'log',
    'create',
    'a',
    '--segment-bytes',
    '1048576',
    '--durability',
    'interval:50',
  );
  assert.match(
    made.stderr,
    /warning: --segment-bytes: .*write 1MiB\n.*warning: --durability: .*write 50ms\n/,
  );
  const { segmentBytes, intervalMs } = JSON.parse((await sidelog('log', 'describe', 'a')).stdout);
  assert.equal([segmentBytes, intervalMs], [1_048_576, 50]);
  assert.is((await sidelog('produce', 'a', '--timeout', '20000')).code, 0);
  for (const flag of ['--retain-time', '--retain-bytes']) {
    assert.is((await sidelog('log', 'alter', 'a', flag, '30', '--yes')).code, 2, flag);
  }
  await server.end();
});

test.run();
