// The client under test: a program that takes commands and gives answers and events, as JSON lines.
// docs/conformance-clients.md describes them.
import type { ChildProcessWithoutNullStreams } from 'node:child_process';
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { onExit } from '../engine/ending.ts';
import { Failure, HarnessError } from '../engine/failure.ts';
import type { Journal } from './journal.ts';

export interface ReadRecord {
  readonly offset: number;
  readonly value: string | null;
  readonly key?: string | null;
  readonly headers?: readonly (readonly [string, string])[];
}

export interface Answer {
  readonly n: number;
  readonly skip?: string;
  readonly error?: {
    readonly code?: string;
    readonly retriable?: boolean;
    readonly outcome_unknown?: boolean;
    readonly range?: readonly number[] | null;
  };
  readonly offset?: number;
  readonly records?: readonly ReadRecord[];
  readonly damage?: readonly string[];
}

export interface JobEvent {
  readonly event: 'job' | 'lost';
  readonly offset: number;
  readonly value?: string;
  readonly attempt?: number;
}

export interface Program {
  readonly command: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
}

const isList = (value: unknown, fits: (item: unknown) => boolean): boolean =>
  value === undefined || (Array.isArray(value) && value.every(fits));
const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

export class Adapter {
  readonly answers = new Map<number, Answer>();
  readonly events: JobEvent[] = [];
  readonly #journal: Journal;
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #ended: Promise<unknown>;
  readonly #prefix: string;
  #lastN = 0;
  #isEnding = false;

  /** `prefix` marks the journal entries of this process, if a case has several. */
  constructor({ command, env }: Program, journal: Journal, prefix = '') {
    this.#journal = journal;
    this.#prefix = prefix;
    // In a process group of its own, so that the child of a wrapper such as `go run` ends with it.
    const child = spawn(command[0]!, command.slice(1), { env: { ...process.env, ...env }, detached: true });
    this.#child = child;
    this.#ended = new Promise((resolve) => child.once('exit', resolve).once('error', resolve)).then(
      onExit(() => this.#kill()),
    );
    child.once('error', ({ message }) => journal.fail(new HarnessError(`it cannot be run: ${message}`)));
    child.once('close', (code, signal) => {
      if (this.#isEnding) return;
      journal.fail(new Failure('the adapter has ended', 'that it runs on', `exit ${code ?? signal}`));
    });
    child.stdin.on('error', () => undefined); // its exit says more
    child.stdin.on('drain', () => journal.note(`${prefix}the pipe has taken all commands`));
    createInterface({ input: child.stdout }).on('line', (line) => this.#take(line));
    createInterface({ input: child.stderr }).on('line', (line) => journal.note(`${prefix}stderr: ${line}`));
  }

  get pid(): number {
    return this.#child.pid!;
  }

  /** Bytes of commands that have not left this process yet. */
  get unsentSize(): number {
    return this.#child.stdin.writableLength;
  }

  /** Returns the command's number. */
  send(name: string, fields: object): number {
    const line = JSON.stringify({ n: ++this.#lastN, do: name, ...fields });
    this.#journal.note(`${this.#prefix}> ${line}`);
    this.#child.stdin.write(`${line}\n`);
    return this.#lastN;
  }

  /** Suspends the adapter and its children while `steps` run. */
  async pauseDuring(steps: () => Promise<void>): Promise<void> {
    this.#journal.note('the adapter is paused');
    process.kill(-this.pid, 'SIGSTOP');
    await steps();
    process.kill(-this.pid, 'SIGCONT');
    this.#journal.note('the adapter continues');
  }

  async end(): Promise<void> {
    if (this.#isEnding) return void (await this.#ended);
    this.#isEnding = true;
    this.#child.stdin.end();
    this.#kill();
    await this.#ended;
  }

  #kill(): void {
    try {
      process.kill(-this.pid, 'SIGKILL');
    } catch {
      this.#child.kill('SIGKILL'); // it has ended already, or the system has no process groups
    }
  }

  #take(line: string): void {
    if (this.#isEnding) return;
    this.#journal.note(`${this.#prefix}< ${line}`);
    const problem = this.#accept(line);
    if (problem !== null) this.#journal.fail(new HarnessError(`${problem}: ${line.slice(0, 200)}`));
  }

  /** Returns what is wrong with the line, if anything is. */
  #accept(line: string): string | null {
    let message: unknown;
    try {
      message = JSON.parse(line);
    } catch {
      return 'stdout is for JSON lines alone, so print all else to stderr';
    }
    if (!isObject(message)) return 'a line must be a JSON object';
    // Many languages write an absent field as null.
    const fields = Object.fromEntries(Object.entries(message).filter(([, value]) => value !== null));
    const { n, event, offset, error, records, damage } = fields;
    if (event !== undefined) {
      if (typeof offset !== 'number') return 'an event must have an "offset"';
      this.events.push(fields as unknown as JobEvent);
      return null;
    }
    if (typeof n !== 'number' || n < 1 || n > this.#lastN)
      return 'an answer must have the "n" of its command';
    if (this.answers.has(n)) return 'a command has one answer, and this is its second';
    if (error !== undefined && !isObject(error)) return '"error" must be an object';
    if (!isList(records, isObject)) return '"records" must be a list of objects';
    if (!isList(damage, (code) => typeof code === 'string')) return '"damage" must be a list of codes';
    this.answers.set(n, fields as unknown as Answer);
    return null;
  }
}
