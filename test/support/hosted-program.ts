// Runs the built program inside the process of a test. The file is compiled once. Each start evaluates it again, so
// it has its own module state, and gets a substitute for `process` with its own arguments, environment, standard
// streams and signal handlers. Tests use this module through in-process.ts.
//
// An error that the program does not catch ends the test's process, and so fails the test file.
import { EventEmitter, setMaxListeners } from 'node:events';
import fs from 'node:fs';
import type { ClientRequest } from 'node:http';
import { createRequire } from 'node:module';
import type { Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import timers, { type TimerOptions } from 'node:timers';
import promisedTimers from 'node:timers/promises';
import v8 from 'node:v8';
import { compiledProgram } from './compiled-program.ts';
import { BUILT } from './launcher.mjs';

const STDERR = 2;
/** The pipes that Node gives a child process are sockets. */
const PIPE = Object.assign(Object.create(fs.Stats.prototype), { mode: fs.constants.S_IFSOCK, size: 0 });

/** The program sees its standard streams as pipes, and leaves V8's flags and the garbage collector alone. */
const REPLACED_MODULES: Record<string, object> = {
  'node:fs': {
    ...fs,
    fstatSync: (fd: number, options?: fs.StatOptions) => (fd <= STDERR ? PIPE : fs.fstatSync(fd, options)),
  },
  'node:v8': { ...v8, setFlagsFromString: () => {} },
  'node:vm': { runInNewContext: () => () => {} },
};

/** The members of `process` that describe the host or the runtime, and that the program therefore shares. */
const SHARED_MEMBERS = [
  'arch',
  'constrainedMemory',
  'cwd',
  'execArgv',
  'execPath',
  'getActiveResourcesInfo',
  'geteuid',
  'getuid',
  'memoryUsage',
  'nextTick',
  'pid',
  'platform',
  'ppid',
  'umask',
  'version',
  'versions',
] as const;

const requireBuiltin = createRequire(BUILT);

const CONNECTING_FUNCTIONS: Record<string, string> = {
  'node:net': 'connect',
  'node:tls': 'connect',
  'node:http': 'request',
  'node:https': 'request',
};

type Connect = (...args: unknown[]) => Socket | ClientRequest;
type Task = (...args: unknown[]) => void;

/** The timers of one program. None of them fires after the program has exited, or keeps the test's process alive. */
class Timers {
  readonly #pending = new Set<NodeJS.Timeout>();
  readonly #stopped = new AbortController();

  /** Replacements for the global functions. */
  readonly functions = {
    setTimeout: (task: Task, ms?: number, ...args: unknown[]): NodeJS.Timeout => {
      const timer = timers.setTimeout(() => {
        this.#pending.delete(timer);
        if (!this.#stopped.signal.aborted) task(...args);
      }, ms);
      return this.#add(timer);
    },
    setInterval: (task: Task, ms?: number, ...args: unknown[]) =>
      this.#add(timers.setInterval(task, ms, ...args)),
    clearTimeout: (timer: NodeJS.Timeout) => this.#clear(timer),
    clearInterval: (timer: NodeJS.Timeout) => this.#clear(timer),
  };

  readonly modules: Record<string, object> = {
    'node:timers': { ...timers, ...this.functions },
    'node:timers/promises': { ...promisedTimers, setTimeout: this.#sleep.bind(this) },
  };

  constructor() {
    setMaxListeners(0, this.#stopped.signal);
  }

  stop(): void {
    this.#stopped.abort();
    for (const timer of this.#pending) this.#clear(timer);
  }

  #add(timer: NodeJS.Timeout): NodeJS.Timeout {
    if (this.#stopped.signal.aborted) timers.clearTimeout(timer);
    else this.#pending.add(timer);
    return timer;
  }

  #clear(timer: NodeJS.Timeout): void {
    this.#pending.delete(timer);
    timers.clearTimeout(timer);
  }

  async #sleep(ms: number, value?: unknown, options: TimerOptions = {}): Promise<unknown> {
    const stopped = this.#stopped.signal;
    const signal = options.signal === undefined ? stopped : AbortSignal.any([stopped, options.signal]);
    try {
      return await promisedTimers.setTimeout(ms, value, { ...options, signal });
    } catch (error) {
      if (stopped.aborted) return new Promise(() => {});
      throw error;
    }
  }
}

/** The outgoing connections of one program. The system closes those of a real process when it exits. */
class Connections {
  readonly #open = new Set<Socket | ClientRequest>();

  /** Returns the module with a replacement for its function that opens a connection, if it has one. */
  watch(name: string, module: Record<string, Connect>): object {
    const key = CONNECTING_FUNCTIONS[name];
    if (key === undefined) return module;
    const value: Connect = (...args) => {
      const connection = module[key]!(...args);
      this.#open.add(connection);
      return connection.once('close', () => this.#open.delete(connection));
    };
    return Object.create(module, { [key]: { value, enumerable: true } });
  }

  close(): void {
    for (const connection of this.#open) connection.on('error', () => {}).destroy();
  }
}

/** One start of `sidelog ARGS`. */
export class HostedProgram {
  readonly stdin = new PassThrough();
  readonly stdout = new PassThrough();
  readonly stderr = new PassThrough();
  /** Resolves with the exit code, or with null if the program has sent a fatal signal to itself. */
  readonly exited: Promise<number | null>;
  readonly #process = new EventEmitter();
  readonly #timers = new Timers();
  readonly #connections = new Connections();
  #hasExited = false;
  #resolveExited: (code: number | null) => void = () => {};

  constructor(args: readonly string[], env: NodeJS.ProcessEnv) {
    this.exited = new Promise((resolve) => (this.#resolveExited = resolve));
    this.#fillProcess(args, env);
    const module = { exports: {} };
    const require = (name: string): object => this.#require(name);
    compiledProgram()({
      module,
      require: Object.assign(require, { main: module }),
      process: this.#process,
      ...this.#timers.functions,
    });
  }

  /** Calls the program's handlers in a later turn of the event loop, as a real signal does. */
  signal(name: NodeJS.Signals): void {
    timers.setImmediate(() => {
      try {
        this.#process.emit(name, name);
      } catch (error) {
        // The code after `process.exit` assumes that it is never reached.
        if (!this.#hasExited) throw error;
      }
    });
  }

  #require(name: string): object {
    return (
      REPLACED_MODULES[name] ??
      this.#timers.modules[name] ??
      this.#connections.watch(name, requireBuiltin(name))
    );
  }

  #fillProcess(args: readonly string[], env: NodeJS.ProcessEnv): void {
    const { stdin, stdout, stderr } = this;
    Object.assign(this.#process, Object.fromEntries(SHARED_MEMBERS.map((name) => [name, process[name]])), {
      argv: [process.execPath, BUILT, ...args],
      env,
      stdin,
      stdout,
      stderr,
      getBuiltinModule: (name: string) =>
        name === 'node:tls' ? this.#require(name) : process.getBuiltinModule(name),
      exit: (code: number) => this.#exit(code),
      kill: (pid: number, signal: NodeJS.Signals) =>
        pid === process.pid ? this.#exit(null) : process.kill(pid, signal),
      emitWarning: (message: string, name = 'Warning') => this.#process.emit('warning', { name, message }),
    });
    this.#process.on('warning', ({ name, message }) => {
      stderr.write(`(node:${process.pid}) ${name}: ${message}\n`);
    });
  }

  #exit(code: number | null): void {
    this.#hasExited = true;
    this.#timers.stop();
    this.#connections.close();
    this.#process.removeAllListeners();
    this.#resolveExited(code);
  }
}
