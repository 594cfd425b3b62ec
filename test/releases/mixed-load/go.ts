// The load of the Go library: go/main.go, built once with the library of each release. See logs.ts for the form.
import { execFile } from 'node:child_process';
import { copyFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { createInterface } from 'node:readline';
import * as assert from 'uvu/assert';
import { readValues } from '../../support/clients.ts';
import { launch } from '../../support/launcher.mjs';
import { hasProgram, skipUnless, temporaryFolder, until } from '../../support/sidecar.ts';
import { numbers, WAIT_MS } from './loops.ts';
import { TABLE } from './table.ts';

/** Must not block, because the clients in this process would be closed as idle on a busy machine. */
async function compile({ file }) {
  const folder = temporaryFolder();
  const library = resolve(file, '../../examples/clients/go');
  copyFileSync('test/releases/mixed-load/go/main.go', join(folder, 'main.go'));
  writeFileSync(
    join(folder, 'go.mod'),
    `module app\ngo 1.27\nrequire sidelog v0.0.0\nreplace sidelog => ${JSON.stringify(library)}\n`,
  );
  await promisify(execFile)('go', ['build', '-buildvcs=false', '-o', 'app'], { cwd: folder });
  return join(folder, 'app');
}

/** Each application appends to a log of its own, follows the other one's log, and reads the table. */
export async function goApps(scenario, table) {
  if (!skipUnless(hasProgram('go'), 'Go is not installed')) return () => {};
  const names = Object.keys(scenario.builds);
  for (const name of names) await scenario.clients.old.logs.create(`go-${name}`);
  const apps = await Promise.all(names.map((name, at) => startApp(scenario, name, names[1 - at], table)));
  return async (client) => {
    for (const [at, { log, sent }] of apps.entries()) {
      const { received } = apps[1 - at];
      await until(() => received.length >= sent.count, WAIT_MS);
      assert.equal(received, numbers(sent.count));
      assert.equal(await readValues(client, log), numbers(sent.count));
    }
  };
}

async function startApp({ loops, builds, addresses, onClose }, name, other, table) {
  const log = `go-${name}`;
  const env = { ...process.env, SIDELOG_TO: addresses.join(',') };
  const child = launch(await compile(builds[name]), [log, `go-${other}`, TABLE], { env, stdio: 'pipe' });
  const state = table.addReader(`the ${name} Go table reader`);
  const received = [];
  let storedCount = 0;
  let stderr = '';
  const handlers = {
    stored: () => storedCount++,
    read: (value) => received.push(value),
    reset: () => state.clear(),
    set: (key, value) => state.set(key, value),
    delete: (key) => state.delete(key),
  };
  createInterface({ input: child.stdout }).on('line', (line) => {
    const [event, ...words] = line.split(' ');
    handlers[event](...words);
  });
  child.stderr.on('data', (chunk) => (stderr += chunk));
  child.stdin.on('error', () => {});
  const ended = new Promise((_, reject) => child.once('close', () => reject(new Error(stderr))));
  loops.background(`the ${name} Go application`, ended);
  onClose.push(() => child.kill('SIGKILL'));
  const sent = loops.repeat(`the ${name} Go writer`, (i) => {
    child.stdin.write(`${i}\n`);
    return until(() => storedCount > i || child.stdin.destroyed, WAIT_MS);
  });
  loops.watch(`the ${name} Go reader`, () => received.length);
  return { log, sent, received };
}
