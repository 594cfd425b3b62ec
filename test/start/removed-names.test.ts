// A removed name stops the program with a message that names its replacement.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { loadSettings, settingsOf } from '../../src/start/config.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, temporaryFolder } from '../support/sidecar.ts';

const test = suite('start/removed-names');
test.after(endAll);

/** No server listens here, so a command that is wrongly accepted reaches nothing. */
const NO_SERVER = `unix:${join(temporaryFolder(), 'missing.sock')}`;

async function refusalOf(line: string, env: Record<string, string> = {}): Promise<string> {
  const { code, stderr } = await run(line.split(' '), { env: { SIDELOG_TO: NO_SERVER, ...env } });
  assert.is(code, 2, `${line}: ${stderr}`);
  return stderr;
}

test('the memory limit is refused as a variable, as a key and as an option of serve()', () => {
  for (const flags of [{}, { 'write-buffer': '9MiB' }]) {
    assert.throws(
      () => loadSettings(flags, { SIDELOG_MEMORY_LIMIT: '9MiB' }),
      /^SIDELOG_MEMORY_LIMIT is no longer supported; rename it to SIDELOG_WRITE_BUFFER$/,
    );
  }
  const config = join(temporaryFolder(), 'settings');
  for (const text of ['memoryLimit: 9MiB', 'memory-limit: 9MiB', '{"SIDELOG_MEMORY_LIMIT": "9MiB"}']) {
    writeFileSync(config, text);
    assert.throws(() => loadSettings({ config }, {}), /line 1: .*rename it to writeBuffer$/, text);
  }
  assert.throws(() => settingsOf({ memoryLimit: '9MiB' }), /^serve: memoryLimit .*rename it to writeBuffer$/);
});

test('a removed option or command names its replacement', async () => {
  const replacements = {
    'serve --check --memory-limit 9MiB': '--write-buffer',
    'consume default --offset 0': '--from',
    [`log list --from ${NO_SERVER}`]: '--to',
    'logs level': 'sidelog log-level',
    'cluster upgrade --yes': 'sidelog upgrade finalize',
  };
  for (const [line, replacement] of Object.entries(replacements)) {
    assert.match(await refusalOf(line), `; did you mean ${replacement}?\n`);
  }
});

test('consume does not accept an address as its start', async () => {
  assert.match(
    await refusalOf(`consume default --from ${NO_SERVER}`),
    /^sidelog: --from: .* is not accepted/,
  );
});

test('SIDELOG_FROM stops a command, also beside SIDELOG_TO', async () => {
  const message = await refusalOf('log list', { SIDELOG_FROM: NO_SERVER });
  assert.is(message, 'sidelog: SIDELOG_FROM is no longer supported; rename it to SIDELOG_TO\n');
});

test('the index backend is reported as heap, and mirror is still accepted for it', async () => {
  const { address, ready } = await serve({ args: ['--index-backend', 'mirror'] });
  const page = async (path: string): Promise<string> => (await fetch(`http://${address}${path}`)).text();
  assert.equal([ready.indexBackend, JSON.parse(await page('/status')).indexBackend], ['heap', 'heap']);
  assert.match(await page('/metrics'), 'index_backend="heap"');
});

test.run();
