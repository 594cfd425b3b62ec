// The cost of `sidelog verify` in a data directory with many damaged logs.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { withClient } from '../support/clients.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, temporaryFolder } from '../support/sidecar.ts';

const test = suite('cli/verify-many-logs');
test.after(endAll);

async function withDamagedLogs(count: number): Promise<string> {
  const server = await serve();
  await withClient(server.address, async (client) => {
    for (let i = 0; i < count; i++) {
      await client.logs.create(`q${i}`);
      await client.produce(`q${i}`, { value: 'DAMAGE-HERE' });
    }
  });
  await server.end();
  const names = readdirSync(server.dataDir, { recursive: true, encoding: 'utf8' });
  for (const path of names
    .filter((name) => name.endsWith('.seg'))
    .map((name) => join(server.dataDir, name))) {
    const bytes = readFileSync(path);
    if (bytes.includes('DAMAGE-HERE')) bytes[bytes.indexOf('DAMAGE-HERE')]! ^= 1;
    writeFileSync(path, bytes);
  }
  return server.dataDir;
}

/** A script for the program's process. It prints a line whenever a log.json is opened. */
const SPY = `
const fs = require('node:fs');
const { open } = fs;
fs.open = (path, ...rest) => {
  if (String(path).endsWith('log.json')) fs.writeSync(2, 'opened\\n');
  return open(path, ...rest);
};`;

test('verify reads each log.json a fixed number of times, with and without --accept-loss', async () => {
  const count = 20;
  const dataDir = await withDamagedLogs(count);
  const spy = join(temporaryFolder(), 'spy.cjs');
  writeFileSync(spy, SPY);
  for (const flags of [[], ['--accept-loss']]) {
    const env = { NODE_OPTIONS: `--require ${spy}` };
    const { stdout, stderr } = await run(['verify', '--data-dir', dataDir, ...flags], { env });
    assert.is(stdout.match(/ (EFFECT|ACCEPTED) records/g)?.length, count, stdout);
    const opens = stderr.match(/^opened$/gm)?.length ?? 0;
    assert.ok(opens >= count && opens < 10 * count, `${opens} reads with "${flags}"`);
  }
});

test.run();
