// A renamed setting or command works under both names, and only the new name is listed.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { loadSettings, SettingError, settingsOf, unknownVariables } from '../../src/start/config.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, temporaryFolder } from '../support/sidecar.ts';

const MIB = 1024 * 1024;
const NAMES = [
  { flag: 'write-buffer', variable: 'SIDELOG_WRITE_BUFFER', key: 'writeBuffer' },
  { flag: 'memory-limit', variable: 'SIDELOG_MEMORY_LIMIT', key: 'memoryLimit' },
];

const test = suite('start/former-names');
test.after.each(endAll);

function fromFile(text: string, environment: NodeJS.ProcessEnv = {}): number {
  const config = join(temporaryFolder(), 'settings');
  writeFileSync(config, text);
  return loadSettings({ config }, environment).writeBuffer;
}

test('both names of the write buffer work as a flag, a variable, a key and an option of serve()', () => {
  for (const { flag, variable, key } of NAMES) {
    assert.is(loadSettings({ [flag]: '9MiB' }, {}).writeBuffer, 9 * MIB, flag);
    assert.is(loadSettings({}, { [variable]: '9MiB' }).writeBuffer, 9 * MIB, variable);
    assert.equal(unknownVariables({ [variable]: '9MiB' }), []);
    for (const name of [flag, variable, key]) assert.is(fromFile(`${name}: 9MiB`), 9 * MIB, name);
    assert.is(fromFile(JSON.stringify({ [key]: '9MiB' })), 9 * MIB, key);
    assert.is(settingsOf({ [key]: '9MiB' }).writeBuffer, 9 * MIB, key);
    assert.throws(
      () => loadSettings({ [flag]: '1MiB' }, {}),
      new RegExp(`--${flag}: "1MiB" is not accepted`),
    );
  }
});

test('one source may give both names only with equal values', () => {
  const sources: ((value: string) => number)[] = [
    (value) => loadSettings({ 'write-buffer': '9MiB', 'memory-limit': value }, {}).writeBuffer,
    (value) => loadSettings({}, { SIDELOG_WRITE_BUFFER: '9MiB', SIDELOG_MEMORY_LIMIT: value }).writeBuffer,
    (value) => fromFile(`writeBuffer: 9MiB\nmemoryLimit: ${value}`),
    (value) => fromFile(JSON.stringify({ writeBuffer: '9MiB', memoryLimit: value })),
    (value) => settingsOf({ writeBuffer: '9MiB', memoryLimit: value }).writeBuffer,
  ];
  const conflict = /write.?buffer and .*memory.?limit are the same setting, .*; remove one of them$/i;
  for (const load of sources) {
    assert.is(load('9216KiB'), 9 * MIB);
    assert.throws(
      () => load('10MiB'),
      (error: Error) => error instanceof SettingError && conflict.test(error.message),
    );
  }
});

test('the precedence of sources does not depend on the name', () => {
  assert.is(loadSettings({ 'memory-limit': '9MiB' }, { SIDELOG_WRITE_BUFFER: '10MiB' }).writeBuffer, 9 * MIB);
  assert.is(loadSettings({ 'write-buffer': '9MiB' }, { SIDELOG_MEMORY_LIMIT: '10MiB' }).writeBuffer, 9 * MIB);
  assert.is(fromFile('writeBuffer: 10MiB', { SIDELOG_MEMORY_LIMIT: '9MiB' }), 9 * MIB);
});

test('a server applies the write buffer under both flags', async () => {
  for (const { flag } of NAMES) {
    const { address } = await serve({ args: [`--${flag}`, '9MiB'] });
    const { memory } = await (await fetch(`http://${address}/status`)).json();
    assert.is(memory.unwrittenLimitBytes, 9 * MIB, flag);
  }
});

test('the renamed commands work under both names', async () => {
  const { address } = await serve();
  const outputOf = async (line: string): Promise<Record<string, unknown>> => {
    const { code, stdout, stderr } = await run([...line.split(' '), '--to', address]);
    assert.equal([code, stderr], [0, ''], line);
    return JSON.parse(stdout);
  };
  await outputOf('logs level warn');
  assert.equal(await outputOf('log-level'), { level: 'warn' });
  await outputOf('log-level error');
  assert.equal(await outputOf('logs level'), { level: 'error' });
  const result = await outputOf('upgrade finalize --yes');
  assert.is(result.upgraded, false);
  assert.equal(await outputOf('cluster upgrade --yes'), result);
});

test('the help lists only the new names, and an old name shows the new one', async () => {
  const helpOf = async (line: string): Promise<string> => (await run(line.split(' '))).stdout;
  const overview = await helpOf('help --all');
  assert.match(overview, /^ {2}log-level .*\n {2}upgrade finalize /m);
  assert.not.match(overview, /logs level|cluster upgrade/);
  assert.match(await helpOf('cluster --help'), 'cluster status');
  assert.not.match(await helpOf('cluster --help'), 'upgrade');
  assert.match(await helpOf('serve --help'), '--write-buffer');
  assert.not.match(await helpOf('serve --help'), '--memory-limit');
  assert.match(await helpOf('cluster upgrade --help'), /^usage: sidelog upgrade finalize /);
  assert.match(await helpOf('logs level --help'), /^usage: sidelog log-level /);
});

test.run();
