// Builds and runs program.py and program.go, which use the libraries as an app does.
import { once } from 'node:events';
import { copyFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { succeed } from './examples/foreign.ts';
import * as real from '../support/sidecar.ts';

export const LIBRARIES = resolve('examples/clients');
const PATIENCE_MS = 60_000;

export interface Language {
  readonly toolchain: string;
  /** Resolves with the command that runs the program. */
  build(): Promise<string[]>;
}

export const PYTHON: Language = {
  toolchain: 'python3',
  build: async () => ['env', `PYTHONPATH=${LIBRARIES}`, 'python3', '-B', 'test/libraries/program.py'],
};

export const GO: Language = {
  toolchain: 'go',
  async build() {
    const folder = real.temporaryFolder();
    copyFileSync('test/libraries/program.go', join(folder, 'main.go'));
    const module = `module program\ngo 1.27\nrequire sidelog v0.0.0\nreplace sidelog => "${LIBRARIES}/go"\n`;
    writeFileSync(join(folder, 'go.mod'), module);
    // The race detector needs a C compiler. A race ends the program at once, which fails its test.
    await succeed(['go', 'build', '-C', folder, ...(real.hasProgram('cc') ? ['-race'] : [])]);
    return ['env', 'GORACE=halt_on_error=1 atexit_sleep_ms=0', join(folder, 'program')];
  },
};

export function eventually<T>(holds: () => T | Promise<T>) {
  // Many wait side by side, and most ask a server.
  return real.until(async () => (await holds()) || sleep(50, false), PATIENCE_MS);
}

/** A running program. */
export class Program {
  readonly child;
  readonly #closed: Promise<unknown[]>;
  #stdout = '';
  stderr = '';

  constructor(program: readonly string[], args: readonly unknown[], env: Record<string, string>) {
    this.child = real.spawnSidelog(args.map(String), { program, env });
    this.child.stdout.setEncoding('utf8').on('data', (chunk) => (this.#stdout += chunk));
    this.child.stderr.setEncoding('utf8').on('data', (chunk) => (this.stderr += chunk));
    this.#closed = once(this.child, 'close');
  }

  get lines(): string[] {
    return this.#stdout.split('\n').slice(0, -1);
  }

  async says(line: string): Promise<void> {
    await eventually(() => this.lines.includes(line) || this.child.exitCode !== null).catch(() => undefined);
    if (!this.lines.includes(line)) throw new Error(`no "${line}" in:\n${this.#stdout}${this.stderr}`);
  }

  /** Lets the jobs that hold go on, and ends a flood. */
  goOn(): void {
    this.child.stdin.end();
  }

  /** Resolves with its lines. */
  async endsWith(expected: number | null): Promise<string[]> {
    const timer = setTimeout(() => this.child.kill('SIGKILL'), PATIENCE_MS);
    const [code] = await this.#closed;
    clearTimeout(timer);
    if (code !== expected) throw new Error(`ended with ${code}:\n${this.#stdout.slice(-999)}${this.stderr}`);
    return this.lines;
  }

  stop(): Promise<string[]> {
    this.child.kill('SIGTERM');
    return this.endsWith(0);
  }
}
