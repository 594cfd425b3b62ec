// The built file as a user runs it: servers on ephemeral ports with data in temporary folders, commands
// with their input and output, and what /proc says of a process. Everything is ended and removed at the
// end of the process, also when a test fails.
import type { ChildProcess, SpawnOptions } from 'node:child_process';
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { BUILT, endAll, exitOf, launch, temporaryFolderIn, whenReady } from './launcher.mjs';
import { afterPatience, patienceMs } from './patience.mjs';
import { skipUnless } from './skip.ts';

export { BUILT, endAll, exitOf, skipUnless };

/** No command of the tests takes longer. */
const RUN_TIMEOUT_MS = 30_000;
/** Several times the server's slowest periodic timer, so that it only detects a hang, also on an idle machine. */
const UNTIL_TIMEOUT_MS = 60_000;
const POLL_MS_MIN = 10;
const POLL_MS_MAX = 100;

/** A folder that is gone after the tests. */
export function temporaryFolder(): string {
  return temporaryFolderIn();
}

/** The same in memory where there is such a place: for tests of many files that are not about the disk. */
export function memoryFolder(): string {
  return existsSync('/dev/shm') ? temporaryFolderIn('/dev/shm') : temporaryFolder();
}

export interface RunOptions {
  readonly input?: string | Buffer | undefined;
  readonly env?: Record<string, string> | undefined;
  readonly cwd?: string | undefined;
  readonly stdio?: SpawnOptions['stdio'] | undefined;
  /** In the place of Node and the built file. */
  readonly program?: readonly string[] | undefined;
  /** File descriptors that it may have. */
  readonly openFiles?: number;
  /** A network namespace of `ip netns`. */
  readonly netns?: string | undefined;
  /** A file in the place of /etc/hosts; needs `unshare`. */
  readonly hosts?: string;
  /** As another user, where that is permitted. */
  readonly uid?: number;
  readonly gid?: number;
}

export interface RunResult {
  /** Null when a signal ended it. */
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
  readonly bytes: Buffer;
}

/** The variables of this process without any SIDELOG_* of the person who runs the tests. */
export function cleanEnvironment(extra: Record<string, string> = {}): NodeJS.ProcessEnv {
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('SIDELOG_'));
  return { ...Object.fromEntries(inherited), ...extra };
}

/** Below the ports that the system gives out by itself. Whoever listens `PORTS` above one of these has taken it. */
const PORT_FIRST = 20_000;
const PORTS = 5_000;

/** The first of `count` ports of loopback in a row where nobody listens. No other test gets them while this process lives. */
export async function freePort(count = 1): Promise<number> {
  for (;;) {
    const first = PORT_FIRST + Math.floor(Math.random() * (PORTS - count));
    const taken = await Promise.all(Array.from({ length: count }, (_, i) => takePort(first + i)));
    if (!taken.includes(false)) return first;
  }
}

/** A loopback address with a port from `freePort`. */
export async function freeAddress(): Promise<string> {
  return `127.0.0.1:${await freePort()}`;
}

function takePort(port: number): Promise<boolean> {
  return new Promise((done) => {
    const [claim, probe] = [0, 1].map(() => createServer().once('error', () => done(false)));
    claim!.listen(port + PORTS, '127.0.0.1', () => {
      claim!.unref();
      probe!.listen(port, '127.0.0.1', () => probe!.close(() => done(true)));
    });
  });
}

/** Starts `sidelog ARGS`; ended by force with this process. */
export function spawnSidelog(args: readonly string[], options: RunOptions = {}): ChildProcess {
  const command = [...(options.program ?? [process.execPath, BUILT]), ...args];
  if (options.openFiles !== undefined) command.unshift('sh', '-c', `ulimit -n ${options.openFiles}; exec "$0" "$@"`);
  if (options.hosts !== undefined) command.unshift('unshare', '--mount', 'sh', '-c', `mount --bind ${options.hosts} /etc/hosts && exec "$0" "$@"`);
  if (options.netns !== undefined) command.unshift('ip', 'netns', 'exec', options.netns);
  return launch(command[0]!, command.slice(1), {
    env: cleanEnvironment(options.env), cwd: options.cwd, stdio: options.stdio ?? ['pipe', 'pipe', 'pipe'],
    ...(options.uid === undefined ? {} : { uid: options.uid, gid: options.gid }),
  });
}

/** Runs `sidelog ARGS` to its end; one that does not end is killed (code null). */
export async function run(args: readonly string[], options: RunOptions = {}): Promise<RunResult> {
  const child = spawnSidelog(args, options);
  const cancelTimeout = afterPatience(RUN_TIMEOUT_MS, () => child.kill('SIGKILL'));
  const ended = exitOf(child);
  const [stdout, stderr] = [collect(child.stdout), collect(child.stderr)];
  child.stdin?.on('error', () => undefined);
  child.stdin?.end(options.input ?? '');
  const code = await ended;
  cancelTimeout();
  const bytes = await stdout;
  return { code, bytes, stdout: bytes.toString('utf8'), stderr: (await stderr).toString('utf8') };
}

function collect(stream: NodeJS.ReadableStream | null): Promise<Buffer> {
  if (stream === null) return Promise.resolve(Buffer.alloc(0));
  const chunks: Buffer[] = [];
  stream.on('data', (chunk: Buffer) => chunks.push(chunk));
  return new Promise((done) => stream.on('close', () => done(Buffer.concat(chunks))));
}

export interface Server {
  readonly child: ChildProcess;
  readonly pid: number;
  readonly address: string;
  readonly port: number;
  readonly dataDir: string;
  /** The parsed ready line. */
  readonly ready: Record<string, unknown>;
  /** All of stdout and stderr so far. */
  readonly output: { stdout: string; stderr: string };
  /** Sends a signal, by default SIGINT, which does not wait for connected clients. Resolves with the exit code (null: ended by the signal). */
  end(signal?: NodeJS.Signals): Promise<number | null>;
}

export interface ServeOptions extends RunOptions {
  readonly dataDir?: string | undefined;
  readonly args?: readonly string[] | undefined;
  /** `null`: the arguments say it. Default 127.0.0.1:0. */
  readonly listen?: string | null | undefined;
}

/** Starts `sidelog serve` and resolves when it is ready. Rejects with what it said when it ends before. */
export async function serve(options: ServeOptions = {}): Promise<Server> {
  const dataDir = options.dataDir ?? join(temporaryFolder(), 'data');
  const listen = options.listen === null ? [] : ['--listen', options.listen ?? '127.0.0.1:0'];
  const child = spawnSidelog(['serve', '--data-dir', dataDir, ...listen, ...(options.args ?? [])], options);
  child.stdin?.end();
  return { ...(await whenReady(child)), dataDir };
}

/** Resident bytes of a process; null where there is no /proc. */
export function residentBytes(pid: number): number | null {
  try {
    const match = /^VmRSS:\s+(\d+) kB/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'));
    return match === null ? null : Number(match[1]) * 1024;
  } catch {
    return null;
  }
}

/** File descriptors that a process has open; null where there is no /proc. */
export function openFiles(pid: number): number | null {
  try {
    return readdirSync(`/proc/${pid}/fd`).length;
  } catch {
    return null;
  }
}

/** Whether a program is on the PATH. Python must also run, and be as recent as our library requires. */
export function hasProgram(name: string): boolean {
  if (name === 'python3') return spawnSync(name, ['-c', 'import sys; assert sys.version_info >= (3, 15)']).status === 0;
  if (name === 'go') return isVersionAtLeast(['go', 'version'], '1.27');
  if (name === 'javac') return isVersionAtLeast(['javac', '--version'], '25');
  return (process.env['PATH'] ?? '').split(':').some((folder) => existsSync(join(folder, name)));
}

function isVersionAtLeast([program, ...args]: [string, ...string[]], oldest: string): boolean {
  // Inside a module, an older `go` would try to download the toolchain that go.mod requires.
  const { status, stdout } = spawnSync(program, args, { cwd: '/', encoding: 'utf8' });
  return status === 0 && stdout.replace(/^\D+/, '').localeCompare(oldest, 'en', { numeric: true }) >= 0;
}

/** Returns whether all the programs are there. If they are not, the running test counts as skipped. */
export function skipUnlessInstalled(...names: string[]): boolean {
  return names.map((name) => skipUnless(hasProgram(name), `it needs ${name}`)).every(Boolean);
}

/** Waits until `holds` returns something; for what no event tells. The limit grows with the host's load. */
export async function until<T>(holds: () => T | null | undefined | false | Promise<T | null | undefined | false>, timeoutMs = UNTIL_TIMEOUT_MS): Promise<T> {
  const started = performance.now();
  for (;;) {
    const value = await holds();
    if (value !== null && value !== undefined && value !== false) return value;
    const waitedMs = Math.round(performance.now() - started);
    if (waitedMs > timeoutMs && waitedMs > patienceMs(timeoutMs)) throw new Error(`did not come true in ${waitedMs} ms: ${holds.toString()}`);
    // A check may be a request or a whole command, so a long wait polls less often.
    await new Promise((done) => setTimeout(done, Math.min(POLL_MS_MAX, POLL_MS_MIN + waitedMs / 10)));
  }
}
