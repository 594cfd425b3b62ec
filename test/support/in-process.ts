// `serve` and `run` of sidecar.ts without the cost of a new process: the built program runs inside the test's own.
// `endAll` of sidecar.ts also stops these programs.
//
// Pass `ownProcess` for a test about signals, exit, pipes, terminals, memory, descriptors, startup or kills. Also
// pass it if the test blocks its thread while the server must respond, as `spawnSync` of a client does, or if it
// replaces a global such as `Date.now`.
import { join } from 'node:path';
import { saveCacheAtExit } from './compiled-program.ts';
import { HostedProgram } from './hosted-program.ts';
import { beforeEndAll } from './launcher.mjs';
import { afterPatience, patienceMs } from './patience.mjs';
import type { RunOptions, RunResult, ServeOptions, Server } from './sidecar.ts';
import { cleanEnvironment, run as runProcess, serve as serveProcess, temporaryFolder } from './sidecar.ts';

export interface Placement {
  /** Starts a real process, as sidecar.ts does. */
  readonly ownProcess?: boolean;
}

/** No startup, shutdown or command of the tests takes longer. */
const HANG_MS = 30_000;
/** A server that exceeds its grace period kills itself. Here it cannot, and its directory would stay locked. */
const GRACE_MS = 4_000;
const PROCESS_OPTIONS = ['stdio', 'program', 'openFiles', 'netns', 'hosts', 'uid', 'gid'] as const;
/** Node, its libraries or the system read these variables, and not the program. */
const RUNTIME_VARIABLE = /^(NODE_|UV_|LD_|SSL_|OPENSSL_|FAKETIME|(TZ|TMPDIR|HOME|PATH)$)/;
/** These commands start other programs, which inherit the real standard streams. */
const SPAWNING_COMMANDS = ['run', 'work', 'playground', 'bench'];

const ROOT = process.cwd();

const running = new Set<Started>();
/** The working directory of this process, and the number of running commands that depend on it. */
const directory = { path: ROOT, users: 0 };

/** Whether only a real process can do what the caller asks for. */
function needsProcess(args: readonly string[], options: RunOptions & Placement): boolean {
  if (options.ownProcess === true) return true;
  // Coverage is mapped to the sources by positions in the unwrapped file.
  if (process.env['TEST_REAL_PROCESSES'] || process.env['NODE_V8_COVERAGE']) return true;
  if (PROCESS_OPTIONS.some((name) => options[name] !== undefined)) return true;
  if (Object.keys(options.env ?? {}).some((name) => RUNTIME_VARIABLE.test(name))) return true;
  if (args.includes('--help')) return false;
  return (
    SPAWNING_COMMANDS.includes(args[0] ?? '') || args.some((arg) => /^(--exec\b|\/dev\/(std|fd))/.test(arg))
  );
}

/** A program that has been started, and its output so far. */
class Started {
  readonly program: HostedProgram;
  readonly output = { stdout: '', stderr: '' };
  readonly #args: readonly string[];

  constructor(args: readonly string[], { env, input }: RunOptions) {
    this.#args = args;
    this.program = new HostedProgram(args, cleanEnvironment(env));
    this.program.stdin.end(input ?? '');
    this.program.stderr.on('data', (chunk: Buffer) => (this.output.stderr += chunk));
    running.add(this);
    void this.program.exited.then(() => running.delete(this));
  }

  stop(signal: NodeJS.Signals): Promise<number | null> {
    this.program.signal(signal);
    return this.waitFor(this.program.exited, `exit after ${signal}`);
  }

  /** Rejects with the program's stderr if `event` does not happen. */
  waitFor<T>(event: Promise<T>, action: string): Promise<T> {
    return new Promise((resolve, reject) => {
      const cancelTimeout = afterPatience(HANG_MS, (ms) => {
        const problem = `sidelog ${this.#args.join(' ')} did not ${action} within ${ms} ms`;
        reject(new Error(`${problem}: ${this.output.stderr}`));
      });
      event.finally(cancelTimeout).then(resolve, reject);
    });
  }
}

/**
 * Runs `sidelog ARGS` until it exits. Starts a real process if the command or an option needs one. With `cwd`, the
 * test's process has that working directory until the command has exited.
 */
export async function run(args: readonly string[], options: RunOptions & Placement = {}): Promise<RunResult> {
  const { cwd = ROOT } = options;
  const isDirectoryTaken = directory.users > 0 && directory.path !== cwd;
  if (isDirectoryTaken || needsProcess(args, options)) return runProcess(args, { ...options, cwd });
  changeDirectory(cwd);
  directory.users++;
  try {
    return await runHosted(args, options);
  } finally {
    if (--directory.users === 0) changeDirectory(ROOT);
  }
}

function changeDirectory(path: string): void {
  process.chdir(path);
  directory.path = path;
}

async function runHosted(args: readonly string[], options: RunOptions): Promise<RunResult> {
  const started = new Started(args, options);
  const chunks: Buffer[] = [];
  // The program may reuse a buffer once it has been written.
  started.program.stdout.on('data', (chunk: Buffer) => chunks.push(Buffer.from(chunk)));
  const code = await started.waitFor(started.program.exited, 'exit');
  const bytes = Buffer.concat(chunks);
  return { code, bytes, stdout: bytes.toString('utf8'), stderr: started.output.stderr };
}

/**
 * Starts `sidelog serve`, and resolves when it is ready. Rejects with its stderr if it exits first. Starts a real
 * process if an option needs one, as `cwd` does. Otherwise `child` and `pid` throw, and `end` accepts only SIGTERM
 * and SIGINT.
 */
export async function serve(options: ServeOptions & Placement = {}): Promise<Server> {
  const dataDir = options.dataDir ?? join(temporaryFolder(), 'data');
  const listen = options.listen === null ? [] : ['--listen', options.listen ?? '127.0.0.1:0'];
  const args = ['serve', '--data-dir', dataDir, ...listen, ...(options.args ?? [])];
  if (options.cwd !== undefined || needsProcess(args, options)) return serveProcess({ ...options, dataDir });
  const env = { SIDELOG_SHUTDOWN_GRACE: `${patienceMs(GRACE_MS)}ms`, ...options.env };
  const started = new Started(args, { env });
  const ready = JSON.parse(await started.waitFor(readyLine(started), 'become ready'));
  saveCacheAtExit();
  const { address } = ready;
  const end = async (signal: NodeJS.Signals = 'SIGINT'): Promise<number | null> =>
    signal === 'SIGTERM' || signal === 'SIGINT' ? started.stop(signal) : refuse(signal);
  const server = {
    ready,
    address,
    port: Number(address.split(':').at(-1)),
    dataDir,
    output: started.output,
    end,
  };
  // These properties are not enumerable, so that a test can copy or print the server.
  return Object.defineProperties(server as Server, {
    child: { get: () => refuse('child') },
    pid: { get: () => refuse('pid') },
  });
}

function readyLine({ program, output }: Started): Promise<string> {
  return new Promise((resolve, reject) => {
    program.stdout.on('data', (chunk: Buffer) => {
      output.stdout += chunk;
      if (output.stdout.includes('\n')) resolve(output.stdout.split('\n', 1)[0]!);
    });
    void program.exited.then((code) => reject(new Error(`ended with ${code}: ${output.stderr}`)));
  });
}

function refuse(what: string): never {
  throw new Error(`${what} needs a real process: start this server with the option ownProcess`);
}

beforeEndAll(() => Promise.all([...running].map((started) => started.stop('SIGINT'))));
