// Fills the image's code cache: starts a server through the launcher, appends a record over HTTP and over the binary
// protocol, and stops the server, which then writes the cache.
//
//   node warm-up.mjs LAUNCHER
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';

const launcher = process.argv[2];
const dataDir = mkdtempSync(join(tmpdir(), 'sidelog-'));
const flags = ['--data-dir', dataDir, '--listen', '127.0.0.1:0', '--log-level', 'error'];
const server = spawn(launcher, ['serve', ...flags], { stdio: ['ignore', 'pipe', 'inherit'] });
try {
  const [readyLine] = await once(createInterface(server.stdout), 'line');
  const { address } = JSON.parse(readyLine);
  const response = await fetch(`http://${address}/v1/logs/default/records`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: '{"value":"x"}',
  });
  if (!response.ok) throw new Error(await response.text());
  // This also fills Node's compile cache, which the other commands use.
  execFileSync(launcher, ['produce', 'default', '--to', address], { input: 'x\n' });
} finally {
  server.kill();
}
await once(server, 'exit');
rmSync(dataDir, { recursive: true });
