// The `t` of a case for clients: an adapter and a scripted server, both of its own.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { onExit } from '../engine/ending.ts';
import { Failure, Skip, show } from '../engine/failure.ts';
import type { OpName } from '../wire/layouts.ts';
import type { Answer, Program } from './adapter.ts';
import { Adapter } from './adapter.ts';
import { Journal } from './journal.ts';
import type { Request } from './server/request.ts';
import { ScriptedServer } from './server/server.ts';

export const LOG = 'events';
export const APPENDS: readonly OpName[] = ['PRODUCE', 'APPEND_ONCE'];
/** The capability of a Skip that the adapter has asked for. Any other leaves its profile conformant. */
export const UNSUPPORTED = 'command';

const PATIENCE_MS = 5_000;
/** Until the program's first sign of life. */
export const START_MS = 30_000;

export interface ClientSettings {
  readonly program: Program;
  /** Stretches how long a reaction may take. */
  readonly scale: number;
  /** An address of this machine that is not loopback. */
  readonly far: string | null;
}

export class ClientContext {
  readonly journal = new Journal();
  readonly server = new ScriptedServer(this.journal);
  readonly adapter: Adapter;
  readonly settings: ClientSettings;
  readonly patienceMs: number;
  readonly seed: number;
  readonly #otherAdapters: Adapter[] = [];
  readonly #cleanups: (() => void)[] = [];

  constructor(settings: ClientSettings, seed = 0) {
    this.seed = seed;
    this.settings = settings;
    this.patienceMs = PATIENCE_MS * settings.scale;
    this.adapter = new Adapter(settings.program, this.journal);
  }

  get #limitMs(): number {
    const hasStarted = this.adapter.answers.size > 0 || this.server.connections.length > 0;
    return hasStarted ? this.patienceMs : START_MS * this.settings.scale;
  }

  /** Starts a further process of the adapter. */
  startAdapter(): Adapter {
    this.journal.throwIfFailed();
    const prefix = `process ${this.#otherAdapters.length + 2} `;
    this.#otherAdapters.push(new Adapter(this.settings.program, this.journal, prefix));
    return this.#otherAdapters.at(-1)!;
  }

  /** Sends a command. Returns its number, for `answer`. */
  send(name: string, fields: object = {}): number {
    return this.adapter.send(name, fields);
  }

  append(value: string, fields: object = {}): number {
    return this.send('append', { log: LOG, value, ...fields });
  }

  async answer(n: number): Promise<Answer> {
    const what = `the answer to command ${n}`;
    return unlessSkipped(await this.journal.until(what, this.#limitMs, () => this.adapter.answers.get(n)));
  }

  /** The answer, which must be no error. */
  async ok(n: number): Promise<Answer> {
    const answer = await this.answer(n);
    this.check(answer.error === undefined, `the outcome of command ${n}`, 'success', answer);
    return answer;
  }

  /** Connects the client to a new node, or to these. */
  async connect(fields: object = {}): Promise<void> {
    const addresses = 'addresses' in fields ? [] : [await this.server.addNode()];
    await this.ok(this.send('connect', { addresses, ...fields }));
  }

  /** As `connect`; then a first append, so that there is a connection also if the library makes it late. */
  async connectAndAppend(fields: object = {}): Promise<Request> {
    await this.connect(fields);
    await this.ok(this.append('first'));
    this.equal(this.server.values(LOG), ['first'], 'the log');
    return this.server.requestsOf(APPENDS).at(-1)!;
  }

  /** Waits for something that command `n` must bring about, unless the adapter does not have the command. */
  async until<T>(what: string, find: () => T | false | undefined, n = 0): Promise<T> {
    const skip = (): Answer | undefined => {
      const answer = this.adapter.answers.get(n);
      return answer?.skip === undefined ? undefined : answer;
    };
    const found = await this.journal.until(what, this.#limitMs, () => skip() ?? find());
    const answer = skip();
    if (answer !== undefined) unlessSkipped(answer);
    return found as T;
  }

  /** The next such request, unanswered. Call it in the turn in which its cause, command `n`, was sent. */
  hold(ops: readonly OpName[], n = 0): Promise<Request> {
    let held: Request | undefined;
    this.server.once(ops, (request) => {
      held = request;
    });
    return this.until(ops.join(' or '), () => held, n);
  }

  /** Gives a faulty client the time to show it. A sound one passes however short this is. */
  async allowFor(ms: number): Promise<void> {
    await this.journal.within(ms * this.settings.scale, () => undefined);
  }

  check(holds: boolean, what: string, expected: string, actual: unknown): void {
    if (!holds) throw new Failure(what, expected, show(actual));
  }

  equal(actual: unknown, expected: unknown, what: string): void {
    this.check(isDeepStrictEqual(actual, expected), what, show(expected), actual);
  }

  /** The path of a file that lasts as long as the case. */
  file(name: string, content: string): string {
    const folder = mkdtempSync(join(tmpdir(), 'sidelog-client-case-'));
    const remove = (): void => rmSync(folder, { recursive: true, force: true });
    this.#cleanups.push(remove, onExit(remove));
    writeFileSync(join(folder, name), content);
    return join(folder, name);
  }

  async close(): Promise<void> {
    this.journal.fail(new Error('the case has ended')); // ends the waits of its concurrent steps
    await Promise.all([this.adapter, ...this.#otherAdapters].map((adapter) => adapter.end()));
    this.server.close();
    for (const cleanup of this.#cleanups) cleanup();
  }
}

export function unlessSkipped(answer: Answer): Answer {
  if (answer.skip !== undefined) throw new Skip(UNSUPPORTED, String(answer.skip));
  return answer;
}
