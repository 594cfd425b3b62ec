// The image's health check. It does what `sidelog ready` does for the server that holds SIDELOG_DATA_DIR, but it
// is a separate, small program, because a check runs inside the server's memory limit. If that directory has no
// server, it runs `sidelog ready`, which knows the other ways to find one.
import { existsSync } from 'node:fs';
import { connect, type NetConnectOpts } from 'node:net';
import { join } from 'node:path';
import { runAsProgram } from './start/program.ts';

declare const __dirname: string;

const TIMEOUT_MS = 5000;
const flags = process.argv.includes('--or-standby') ? ['--or-standby'] : [];

/** Sends `request`, and resolves with all that the peer sends before it closes the connection. */
function exchange(target: NetConnectOpts, request: string): Promise<string> {
  return new Promise((resolve, reject) => {
    let response = '';
    const socket = connect(target).setEncoding('utf8');
    socket.setTimeout(TIMEOUT_MS, () => socket.destroy(new Error(`no response within ${TIMEOUT_MS} ms`)));
    socket.on('data', (text: string) => (response += text));
    socket.on('end', () => resolve(response)).on('error', reject);
    if (request !== '') socket.write(request);
  });
}

/** The process that holds the lock of a data directory tells its address to whoever connects to the lock. */
async function findServer(dataDir: string): Promise<URL | null> {
  try {
    const { address } = JSON.parse(await exchange({ path: join(dataDir, 'lock') }, '')) as {
      address: string;
    };
    // A server on `::` also accepts IPv4, and a container may have no ::1.
    return new URL(`sidelog://${address.replace(/^(0\.0\.0\.0|\[::\]):/, '127.0.0.1:')}`);
  } catch {
    return null;
  }
}

function runFullCheck(): void {
  const program = ['sidelog.cjs', 'sidelog'].map((name) => join(__dirname, name)).find(existsSync)!;
  process.argv.splice(1, Infinity, program, 'ready', ...flags);
  runAsProgram(program);
}

async function check(): Promise<void> {
  const dataDir = process.env['SIDELOG_DATA_DIR'];
  const server = dataDir ? await findServer(dataDir) : null;
  if (server === null) return runFullCheck();
  const target = { host: server.hostname.replace(/^\[|\]$/g, ''), port: Number(server.port) };
  const probe = (path: string): Promise<string> =>
    exchange(target, `GET ${path} HTTP/1.1\r\nHost: ${server.host}\r\nConnection: close\r\n\r\n`);
  if ((await probe('/readyz')).split(' ', 2)[1] === '200') return;
  if (flags.length > 0 && /^Sidelog-Standby:/m.test(await probe('/livez'))) return;
  throw new Error(`${server.host} is not ready; see: sidelog status`);
}

check().catch((error: Error) => {
  console.error(`sidelog: ${error.message}`);
  process.exitCode = 1;
});
