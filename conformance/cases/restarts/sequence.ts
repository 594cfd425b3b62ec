// Runs rounds of writes on many logs, restarts the server after each round, and checks every log against its model.
//
// The logs share the restarts, which take most of the time. Each log has its own random numbers for each round, so
// its steps depend only on the seed.
import type { Context } from '../../engine/context.ts';
import { TimingFailure } from '../../engine/failure.ts';
import { listLogs } from '../help.ts';
import { checkLog, checkPositions } from './check-state.ts';
import { connect, type Ending, RestartedServer } from './server.ts';
import type { Shape } from './shapes.ts';
import { appendSome, randomSteps } from './steps.ts';
import { TrackedLog } from './tracked-log.ts';

export type Writes = 'shape' | 'appends' | 'random' | 'random, then shape' | 'none';

export interface Round {
  readonly writes: Writes;
  readonly ending: Ending;
  /** Some logs are written to while the server is ended. */
  readonly hasLoad?: boolean;
}

interface Subject {
  readonly shape: Shape;
  readonly log: TrackedLog;
  visits: number;
}

const NAME_SIZE_MAX = 200;
/** The logs that are in use at once. More would only make requests wait on a slow disk. */
const LANES = 6;
/** Bounds the data that is written while a slow hook runs. */
const LOAD_STEPS_MAX = 300;
const STEPS_SHOWN_MAX = 30;

export class Sequence {
  readonly #t: Context;
  readonly #server: RestartedServer;
  readonly #prefix: string;
  readonly #subjects: readonly Subject[];
  readonly #endings: Ending[] = [];

  static async begin(t: Context, shapes: readonly Shape[], crashes: boolean): Promise<Sequence> {
    if (t.target.endpoints.length > 1) t.skip('single-node', 'the case needs a single node');
    const sequence = new Sequence(new RestartedServer(t, await connect(t, 'first'), crashes), shapes);
    await sequence.#forEach(({ log, shape }) => log.create(shape.settings));
    return sequence;
  }

  private constructor(server: RestartedServer, shapes: readonly Shape[]) {
    this.#t = server.t;
    this.#server = server;
    this.#prefix = `${server.t.name()}-`;
    this.#subjects = shapes.map((shape, i) => {
      const name = `${this.#prefix}${shape.suffix ?? i}`.slice(0, NAME_SIZE_MAX);
      return { shape, log: new TrackedLog(server, name, server.t.random.fork(`log ${i}`)), visits: 0 };
    });
  }

  /** Ends with an append to every log and a complete check. */
  async run(rounds: readonly Round[]): Promise<void> {
    for (const { writes, ending, hasLoad } of rounds) {
      await this.write(writes);
      await this.restart(ending, hasLoad);
    }
    await this.write('appends');
    await this.check();
  }

  async write(writes: Writes): Promise<void> {
    if (writes === 'none') return;
    await this.#forEach(async (subject) => {
      const { log, shape } = subject;
      if (writes.startsWith('random') && !shape.isFragile) await randomSteps(log, 6);
      else if (writes === 'appends' || writes === 'random') await this.#existing(subject).then(appendSome);
      if (writes.endsWith('shape')) await shape.build(await this.#existing(subject), subject.visits++);
      if (log.exists && log.model.positions.size > 0) await checkPositions(log);
    });
  }

  async restart(ending: Ending, hasLoad = false): Promise<void> {
    this.#endings.push(ending);
    for (const [i, { log }] of this.#subjects.entries()) {
      if (log.exists) log.model.staleTerm = log.model.term;
      log.history.push(ending.toUpperCase());
      log.random = this.#t.random.fork(`log ${i} after restart ${this.#endings.length}`);
    }
    let isOver = false;
    const loaded = this.#subjects.filter(({ shape }) => hasLoad && shape.load !== undefined);
    const load = async ({ log, shape }: Subject): Promise<void> => {
      for (let i = 0; i < LOAD_STEPS_MAX && !isOver; i++) await shape.load!(log, i);
    };
    const restart = this.#server.restart(ending).finally(() => (isOver = true));
    const [restarted, written] = await Promise.allSettled([restart, this.#forEach(load, loaded)]);
    if (restarted.status === 'rejected') throw this.#explained(restarted.reason, null);
    if (written.status === 'rejected') throw written.reason;
    await this.#forEach(async ({ log, shape }) => {
      const mayHaveLost = ending !== 'stop' && log.exists && log.isVolatile;
      const isSkipped = shape.skipsChecks === 'always' || (shape.skipsChecks && log.random.below(2) === 0);
      if (mayHaveLost || !isSkipped) await checkLog(log, mayHaveLost);
    });
    await this.#checkList();
  }

  async check(): Promise<void> {
    await this.#forEach(({ log }) => checkLog(log));
  }

  async #existing({ log, shape }: Subject): Promise<TrackedLog> {
    if (!log.exists) await log.create(shape.settings);
    return log;
  }

  async #checkList(): Promise<void> {
    const { logs } = await listLogs(this.#server.client, this.#prefix);
    const existing = this.#subjects.filter(({ log }) => log.exists).map(({ log }) => log.name);
    const suffix = (name: string): string => name.slice(this.#prefix.length);
    try {
      this.#t.equal(
        logs.map(({ log }) => suffix(log)),
        existing.sort().map(suffix),
        'the names in LIST_LOGS',
      );
    } catch (error) {
      throw this.#explained(error, null);
    }
  }

  /** If several logs fail, reports the one with the fewest steps. */
  async #forEach(action: (subject: Subject) => Promise<void>, subjects = this.#subjects): Promise<void> {
    const queue = [...subjects];
    const failures: { error: unknown; subject: Subject }[] = [];
    const lane = async (): Promise<void> => {
      for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
        const subject = next;
        await action(subject).catch((error: unknown) => {
          failures.push({ error, subject });
          // The remaining logs would each wait for a server that has stopped responding.
          if (error instanceof TimingFailure) queue.length = 0;
        });
      }
    };
    await Promise.all(Array.from({ length: LANES }, lane));
    const [shortest] = failures.sort((a, b) => a.subject.log.history.length - b.subject.log.history.length);
    if (shortest === undefined) return;
    const others = new Set(failures.slice(1).map(({ subject }) => subject.shape.title));
    const error = this.#explained(shortest.error, shortest.subject);
    if (others.size > 0) this.#t.note(`${failures.length - 1} more logs failed, such as "${[...others][0]}"`);
    throw error;
  }

  /** Adds the seed, the restart and the log to the message, and the log's steps to the notes. */
  #explained(error: unknown, subject: Subject | null): unknown {
    if (!(error instanceof Error)) return error;
    const last = this.#endings.at(-1);
    const when =
      last === undefined ? 'before the first restart' : `after restart ${this.#endings.length} (${last})`;
    const where = subject === null ? '' : `, log "${subject.shape.title}"`;
    error.message = `seed ${this.#t.run.seed}, ${when}${where}: ${error.message}`;
    if (subject !== null) this.#t.note(`steps of ${subject.log.name}: ${summarize(subject.log.history)}`);
    return error;
  }
}

/** Joins equal steps, and keeps the last ones. */
export function summarize(history: readonly string[]): string {
  const runs: { step: string; count: number }[] = [];
  for (const step of history) {
    if (runs.at(-1)?.step === step) runs.at(-1)!.count++;
    else runs.push({ step, count: 1 });
  }
  const shown = runs
    .slice(-STEPS_SHOWN_MAX)
    .map(({ step, count }) => (count > 1 ? `${step} ×${count}` : step));
  return [...(runs.length > shown.length ? ['…'] : []), ...shown].join(', ');
}
