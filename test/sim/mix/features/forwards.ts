// A forward of the job log to an HTTP endpoint that fails or rejects some requests. After `retry-dead`, the
// endpoint must have accepted every record that was not trimmed.
import { ENGINE } from '../../../../src/features/forwards/engine.ts';
import { Forwards } from '../../../../src/features/forwards/forwards.ts';
import { defaultDeadLetterLog, FORWARD_DEFAULTS } from '../../../../src/features/forwards/settings.ts';
import type { Delivery, HttpAnswer, HttpUpstream } from '../../../../src/features/forwards/upstream.ts';
import { demand } from '../../core/failure.ts';
import { ADMIN } from '../../delivery/stage.ts';
import { JOBS, type JobLog, jobId } from '../job-log.ts';
import type { Feature, Mix, Server } from '../mix.ts';

const NAME = 'hook';
const SETTINGS = {
  ...FORWARD_DEFAULTS,
  name: NAME,
  log: JOBS,
  target: NAME,
  deadLetterLog: defaultDeadLetterLog(NAME),
};

export class Forwarding implements Feature {
  readonly logs = [SETTINGS.deadLetterLog];
  readonly #mix: Mix;
  readonly #log: JobLog;
  readonly #engines = new Map<Server, Forwards>();
  readonly #accepted = new Set<string>();

  constructor(mix: Mix, log: JobLog) {
    this.#mix = mix;
    this.#log = log;
  }

  attach(server: Server): void {
    const upstream: HttpUpstream = {
      kind: 'http',
      joinsWith: () => () => true,
      send: (delivery) => this.#receive(server, delivery),
      close: () => {},
    };
    const random = (): number => this.#mix.prng.next32() / 2 ** 32;
    const forwards = new Forwards({
      ...server,
      forwards: [{ settings: SETTINGS, upstream }],
      engine: ENGINE,
      random,
    });
    this.#engines.set(server, forwards);
    server.onEnd.add(() => server.process.alive && forwards.stop());
    void forwards.begin();
  }

  async setUp(): Promise<void> {
    await this.#retry((forwards) => forwards.ensurePositions(JOBS));
  }

  start(): void {
    this.#mix.whileFaulty(10_000, () => this.#retryDead());
  }

  async finish(): Promise<void> {
    await this.#drain();
    await this.#retryDead();
    await this.#drain();
    const lost = this.#log.jobs.find((job) => !this.#accepted.has(job.id) && !this.#log.mayBeTrimmed(job));
    demand(
      !lost,
      'forward',
      () => `the forward has nothing left to send, but the endpoint lacks ${lost!.id}`,
    );
  }

  async #drain(): Promise<void> {
    const wait = (forwards: Forwards) => forwards.wait(ADMIN, NAME, { timeoutMs: 1_000 });
    while (!(await this.#retry(wait)).value.isDone) await this.#mix.sleepUpTo(100);
  }

  #retryDead(): Promise<unknown> {
    return this.#retry((forwards) => forwards.retryDead(ADMIN, NAME, {}));
  }

  #retry<T>(request: (forwards: Forwards) => Promise<T>) {
    return this.#mix.retry((_, server) => request(this.#engines.get(server)!));
  }

  #receive({ process }: Server, { records }: Delivery): Promise<HttpAnswer> {
    const { prng, isFaulty, stage } = this.#mix;
    const status = isFaulty && prng.chance(0.2) ? prng.pick([400, 400, 400, 503]) : 200;
    if (status === 200) for (const record of records) this.#accepted.add(jobId(record));
    stage.say(`mix: the endpoint responds to ${records.map(jobId)} with ${status}`);
    return new Promise((resolve) => {
      process.later(prng.between(100, 50_000), () => resolve({ status, retryAfterMs: 0, text: '' }));
    });
  }
}
