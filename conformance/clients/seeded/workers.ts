// Workers in several processes share a group, while handlers fail, leases are revoked, and workers stop or crash.
// Every record must end as done, and each delivery must be run once and settled with its own token and outcome.
import { Violation } from '../case.ts';
import { LOG, unlessSkipped } from '../context.ts';
import { FEATURE_BITS } from '../../wire/layouts.ts';
import type { Request } from '../server/request.ts';
import type { Delivery, Worker } from './deliveries.ts';
import { Deliveries, isRunning, nameOf } from './deliveries.ts';
import { FIRST_OFFSETS } from './records.ts';
import type { SeededRun } from './run.ts';

const RECORD_COUNT = 20;
const STEPS = 45;
const SHORT_LEASE_MS = 1_500;
const ACTIONS = [
  ...['succeed', 'succeed', 'succeed', 'fail', 'fail', 'finish all'],
  ...['revoke', 'expire while settling', 'cut', 'empty claim'],
] as const;

class WorkerScenario {
  readonly #run: SeededRun;
  readonly #deliveries: Deliveries;
  readonly #workers: Worker[] = [];
  #added = 0;
  #expiresAtNextSettle = false;

  constructor(run: SeededRun) {
    const { server, random } = run;
    this.#run = run;
    this.#deliveries = new Deliveries(run);
    server.group.firstOffset = random.pick(FIRST_OFFSETS);
    server.group.maxAttempts = 1_000;
    server.group.leaseMs = run.t.seed % 2 === 0 ? SHORT_LEASE_MS : 600_000;
    if (random.below(2) === 0) server.hello.features |= FEATURE_BITS.jobs;
    run.faults.intercept = (request) => request.op === 'SETTLE' && this.#interceptSettle(request);
    run.always(() => this.#update());
  }

  async run(): Promise<void> {
    const { random, faults, server } = this.#run;
    await Promise.all(Array.from({ length: random.pick([1, 1, 2]) }, () => this.#startWorker()));
    const restartStep = random.below(2 * STEPS);
    const extensionSteps =
      server.group.leaseMs === SHORT_LEASE_MS ? [random.below(15), random.between(15, 30)] : [];
    for (
      let step = 0;
      step < STEPS || this.#added < RECORD_COUNT || this.#deliveries.open.length > 0;
      step++
    ) {
      if (step % 6 === 0) faults.allow(step < STEPS ? random.between(1, 3) : 0);
      if (this.#deliveries.open.length < 3 && (step < STEPS || this.#added < RECORD_COUNT))
        this.#addRecords();
      const running = await this.#waitForHandlers();
      if (running.length === 0) continue;
      if (extensionSteps.includes(step)) await this.#waitForExtensions();
      if (step === restartStep) await this.#restart(running[0]!.worker!);
      else this.#act(step < STEPS ? random.pick(ACTIONS) : 'finish all', running);
    }
    // The workers stop with jobs in progress and under faults.
    faults.allow(2);
    this.#addRecords();
    await this.#waitForHandlers();
    await Promise.all(this.#active.map((worker) => this.#stop(worker)));
  }

  get #active(): Worker[] {
    return this.#workers.filter(({ process, isStopping }) => process.isAlive && !isStopping);
  }

  #update(): void {
    for (const worker of this.#workers) this.#deliveries.observe(worker);
    this.#deliveries.advance();
    for (const { process, command } of this.#active) {
      const answer = process.adapter.answers.get(command);
      if (answer === undefined) continue;
      const actual = unlessSkipped(answer).error ?? 'it has ended';
      this.#run.check(false, 'CLIENT-56', 'a worker after temporary failures', 'that it continues', actual);
    }
  }

  async #startWorker(): Promise<void> {
    const parallel = this.#run.random.pick([1, 2, 3, 5]);
    const process = await this.#run.startProcess();
    const command = process.adapter.send('work', { log: LOG, group: 'mail', parallel });
    this.#workers.push({ process, parallel, command, isStopping: false, seen: 0 });
    // A library need not retry its first connection, so faults begin after that.
    const claims = (): Request[] => this.#run.server.requestsOf(['CLAIM']);
    await this.#run.until('a CLAIM', () =>
      claims().some(({ connection }) => this.#run.processOf(connection) === process),
    );
  }

  #addRecords(): void {
    for (let left = this.#run.random.between(1, 6); left > 0; left--) {
      const label = `job${this.#added++}`;
      this.#deliveries.add(this.#run.fork(label), label);
    }
  }

  /** Returns no handlers if all records are done. */
  async #waitForHandlers(): Promise<Delivery[]> {
    const deliveries = this.#deliveries;
    const hasWork = (): boolean => deliveries.all.some(isRunning) || deliveries.open.length === 0;
    if (await this.#run.t.journal.within(this.#run.limitMs, hasWork)) return deliveries.all.filter(isRunning);
    const stuck = deliveries.open.find(({ job }) => job.claim !== null) ?? deliveries.open[0]!;
    const [req, expected] = stuck.worker
      ? ['CLIENT-9', 'SETTLE']
      : stuck.job.claim
        ? ['CLIENT-55', 'its handler']
        : ['CLIENT-56', 'CLAIM'];
    throw new Violation(
      req,
      `the job ${nameOf(stuck)} makes no progress`,
      expected,
      `none in ${this.#run.limitMs} ms`,
    );
  }

  /** Every running job needs another EXTEND, and the handler of a revoked one must be told. */
  async #waitForExtensions(): Promise<void> {
    const running = this.#deliveries.all
      .filter(isRunning)
      .map((delivery) => ({ delivery, count: delivery.job.extensions }));
    for (const { delivery, count } of running) {
      const isExtended = (): boolean => delivery.isReportedLost || delivery.job.extensions > count;
      if (delivery.isRevoked)
        await this.#run.until(
          `the event lost for ${nameOf(delivery)}`,
          () => delivery.isReportedLost,
          'CLIENT-8',
        );
      else await this.#run.until(`an EXTEND of ${nameOf(delivery)}`, isExtended, 'CLIENT-7');
    }
  }

  #act(action: (typeof ACTIONS)[number], candidates: readonly Delivery[]): void {
    const { random, server } = this.#run;
    const delivery = random.pick(candidates);
    if (action === 'succeed' || action === 'fail') this.#finish(delivery, action === 'fail');
    else if (action === 'finish all') for (const one of candidates) this.#finish(one, false);
    else if (action === 'cut') this.#run.cut(delivery.worker!.process);
    else if (action === 'empty claim') server.group.endWaits();
    else if (action === 'revoke')
      this.#revoke(delivery, random.pick(['TAKEN_OVER', 'EXPIRED', 'UNKNOWN_TOKEN']));
    else this.#expiresAtNextSettle = true;
  }

  #finish(delivery: Delivery, fails: boolean): void {
    delivery.result = fails ? 'failure' : 'success';
    const error = fails
      ? `${'x'.repeat(delivery.job.attempt % 4)}${'échec 🦀'.repeat(delivery.job.offset % 2 ? 1 : 150)}`
      : undefined;
    delivery.worker!.process.adapter.send('finish', { offset: delivery.job.offset, error });
  }

  #revoke(delivery: Delivery, lease: Delivery['job']['lease']): void {
    delivery.isRevoked = true;
    delivery.job.lease = lease;
    this.#run.note(`the lease of ${nameOf(delivery)} is now ${lease}`);
  }

  /** The job is redelivered before its worker learns that the settlement has failed. */
  #interceptSettle(request: Request): boolean {
    const [first] = request.fields['settlements'] as { token: Buffer }[];
    const delivery = this.#deliveries.open.find(({ job }) => first?.token.equals(job.token));
    if (!this.#expiresAtNextSettle || delivery === undefined) return false;
    this.#expiresAtNextSettle = false;
    this.#revoke(delivery, 'TAKEN_OVER');
    request.serveThrough((frame, send) => setTimeout(send, 30, frame));
    return true;
  }

  async #restart(worker: Worker): Promise<void> {
    if (this.#run.random.below(2) === 0) await this.#stop(worker);
    await this.#run.kill(worker.process);
    await this.#startWorker();
  }

  async #stop(worker: Worker): Promise<void> {
    const [run, { adapter }] = [this.#run, worker.process];
    const own = (): Delivery[] =>
      this.#deliveries.all.filter(
        ({ job }) => job.claim !== null && run.processOf(job.claim.connection) === worker.process,
      );
    worker.isStopping = true;
    await run.call(worker.process, 'stop', {});
    while (!adapter.answers.has(worker.command)) {
      for (const delivery of own().filter(isRunning)) this.#finish(delivery, delivery.job.offset % 3 === 0);
      await run.until(
        'the end of the worker',
        () => adapter.answers.has(worker.command) || own().some(isRunning),
        'CLIENT-48',
      );
    }
    const unsettled = own().filter((one) => one.worker !== null && !one.isClosed);
    run.equal(unsettled.map(nameOf), [], 'CLIENT-48', 'the jobs that an ended worker has not settled');
    const ignored = own().filter((one) => !one.isClosed);
    // The library may have closed the connection instead of reading the response, which the model sees a little later.
    await run.t.journal.within(run.t.patienceMs, () => ignored.every(({ isClosed }) => isClosed));
    const left = ignored.filter(({ isClosed }) => !isClosed);
    run.equal(
      left.map(nameOf),
      [],
      'CLIENT-10',
      'the jobs that an ended worker has neither run nor released',
    );
  }
}

export const runWorkers = (run: SeededRun): Promise<void> => new WorkerScenario(run).run();
