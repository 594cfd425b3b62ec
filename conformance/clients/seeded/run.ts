// One seeded run: its client processes, its faults, and the waits and checks that all scenarios use.
// The seed fixes the workload and the faults, but not the timing, so a check must hold for every interleaving.
import { isDeepStrictEqual } from 'node:util';
import { show } from '../../engine/failure.ts';
import { Prng } from '../../engine/prng.ts';
import type { Certificate } from '../../selftest/certificate.ts';
import { selfSigned } from '../../selftest/certificate.ts';
import type { Adapter, Answer } from '../adapter.ts';
import { Violation } from '../case.ts';
import type { ClientContext } from '../context.ts';
import { START_MS, unlessSkipped } from '../context.ts';
import type { Connection } from '../server/connection.ts';
import type { ScriptedServer } from '../server/server.ts';
import { FaultInjector } from './injector.ts';
import { ClientProcess } from './process.ts';

/** A call can meet several faults, and wait for a backoff after each. */
const PATIENCE_FACTOR = 4;
const RETRY_PAUSE_MS = 20;

let certificate: Certificate | undefined;

export const isRetriable = ({ error }: Answer): boolean => error?.retriable === true;
/** The library leaves it to the application whether to repeat a write. */
export const isTemporary = (answer: Answer): boolean =>
  isRetriable(answer) || answer.error?.outcome_unknown === true;

export class SeededRun {
  readonly t: ClientContext;
  readonly server: ScriptedServer;
  readonly random: Prng;
  readonly faults: FaultInjector;
  readonly limitMs: number;
  readonly #root: Prng;
  readonly #processes = new Map<string, ClientProcess>();
  #processCount = 0;

  constructor(t: ClientContext, scenario: string) {
    this.t = t;
    this.server = t.server;
    this.limitMs = t.patienceMs * PATIENCE_FACTOR;
    this.#root = new Prng(t.seed).fork(scenario);
    this.random = this.fork('workload');
    this.faults = new FaultInjector(t.server, this.fork('faults'), (connection) =>
      this.processOf(connection),
    );
    t.server.hello.max_inflight = this.random.pick([8, 32, 1024]);
  }

  /** A generator for steps that run concurrently with others, so that their order does not change their choices. */
  fork(name: string): Prng {
    return this.#root.fork(name);
  }

  processOf({ node }: Connection): ClientProcess {
    return this.#processes.get(node)!;
  }

  /** Starts a process and connects it. A library that lacks TLS or tokens runs without them. */
  async startProcess(): Promise<ClientProcess> {
    const number = ++this.#processCount;
    const random = this.fork(`process ${number}`);
    const adapter = number === 1 ? this.t.adapter : this.t.startAdapter();
    const token = random.below(3) > 0 ? `token-${random.next32()}` : undefined;
    const nodeCount = random.pick([1, 2, 3, 3]);
    const usesTls = random.below(5) === 0;
    let attempt = await this.#connect(adapter, nodeCount, token, usesTls);
    if (attempt.answer.skip !== undefined && usesTls)
      attempt = await this.#connect(adapter, nodeCount, token, false);
    if (attempt.answer.skip !== undefined)
      attempt = await this.#connect(adapter, nodeCount, undefined, false);
    this.checkSuccess(unlessSkipped(attempt.answer), 'connect');
    return attempt.process;
  }

  async #connect(adapter: Adapter, nodeCount: number, token: string | undefined, usesTls: boolean) {
    if (usesTls) certificate ??= selfSigned('localhost');
    const addNode = (): Promise<string> => this.server.addNode(usesTls ? { certificate } : {});
    const nodes = await Promise.all(Array.from({ length: nodeCount + 1 }, addNode));
    const process = new ClientProcess(adapter, nodes, token, usesTls);
    for (const node of nodes) this.#processes.set(node, process);
    const addresses = process.seedNodes.map((node) => process.addressOf(node));
    const ca = usesTls ? this.t.file('ca.pem', certificate!.cert) : undefined;
    this.faults.allow(0); // a library need not retry its first connection
    const n = adapter.send('connect', { addresses, token, ca });
    const limitMs = START_MS * this.t.settings.scale;
    const answer = await this.t.journal.until('the response to connect', limitMs, () =>
      adapter.answers.get(n),
    );
    return { process, answer };
  }

  /** Kills a process. What it has sent but the model has not read is lost. */
  async kill(process: ClientProcess): Promise<void> {
    this.note('a client process is killed');
    process.isAlive = false;
    await process.adapter.end();
    for (const node of process.nodes) process.stoppedNodes.add(node);
    this.cut(process);
  }

  /** Ends the connections of a process, or of all. */
  cut(process?: ClientProcess): void {
    for (const connection of this.server.connections) {
      if (process === undefined || this.processOf(connection) === process) connection.drop();
    }
  }

  note(text: string): void {
    this.t.journal.note(`MODEL: ${text}`);
  }

  async until<T>(what: string, find: () => T | false | undefined, req = 'CLIENT-63'): Promise<T> {
    const found = await this.t.journal.within(this.limitMs, find);
    if (found === undefined)
      throw new Violation(req, 'the client makes no progress', what, `none in ${this.limitMs} ms`);
    return found;
  }

  /** Sends a command, and waits for its response, which can be a `skip`. */
  tryCall({ adapter }: ClientProcess, name: string, fields: object): Promise<Answer> {
    const n = adapter.send(name, fields);
    return this.until(`the response to command ${n} (${name})`, () => adapter.answers.get(n));
  }

  async call(process: ClientProcess, name: string, fields: object): Promise<Answer> {
    return unlessSkipped(await this.tryCall(process, name, fields));
  }

  /** Repeats a call after temporary errors, as an application does whose library leaves that to it. */
  async retrying(call: () => Promise<Answer>, mayRetry = isTemporary): Promise<Answer> {
    let deadlineMs = Infinity;
    for (let attempt = 1; ; attempt++) {
      const answer = await call();
      if (!mayRetry(answer)) return answer;
      deadlineMs = Math.min(deadlineMs, performance.now() + this.limitMs);
      const what = `the outcome of ${attempt} attempts`;
      this.check(performance.now() < deadlineMs, 'CLIENT-63', what, 'success', answer.error);
      await this.t.journal.within(RETRY_PAUSE_MS * attempt, () => undefined);
    }
  }

  /** For a call that has met only temporary failures. */
  checkSuccess(answer: Answer, name: string): void {
    const what = `the outcome of command ${answer.n} (${name})`;
    this.check(answer.error === undefined, 'CLIENT-63', what, 'success', answer.error);
  }

  check(holds: boolean, req: string, what: string, expected: string, actual: unknown): void {
    if (!holds) throw new Violation(req, what, expected, show(actual));
  }

  equal(actual: unknown, expected: unknown, req: string, what: string): void {
    if (!isDeepStrictEqual(actual, expected)) throw new Violation(req, what, show(expected), show(actual));
  }

  /** Calls `check` after every event of the run, which fails if `check` throws. */
  always(check: () => void): void {
    let failure: Error | undefined;
    const hasFailed = (): boolean => {
      try {
        check();
      } catch (error) {
        failure = error as Error;
      }
      return failure !== undefined;
    };
    this.t.journal.whenever(hasFailed, () => this.t.journal.fail(failure!));
  }
}
