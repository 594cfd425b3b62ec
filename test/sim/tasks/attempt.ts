// One claim of a job. The library runs the job's program in a worker that can freeze, crash and lose requests.
import { JobError } from '../../../src/client/groups/job-error.ts';
import { runJob } from '../../../src/client/tasks/runner.ts';
import { ErrorCode, ProtocolError } from '../../../src/wire/errors.ts';
import * as model from './model.ts';

export const FREEZE_MS_MAX = 1500;
const LATENCY_MS_MAX = 20;
const SLOW_STEP_MS_MAX = 250;
const APPLICATION_ERROR = new Error('the application failed');
const SNOOZE = new JobError('the application is waiting', { action: 'snooze' });
const SHUTDOWN = new Error('the worker is shutting down');

export class Attempt {
  #world;
  #server;
  #job;
  #number;
  #lease = new AbortController();
  #deadline = null;
  /** 0 until the worker freezes, and Infinity after a crash. */
  #frozenUntilMs = 0;
  /** The names of the steps whose functions are running. */
  #running = new Set();
  /** The steps whose functions have returned a complete value. */
  #completed = new Set();
  #hasLostRequests = false;
  #outputRecordsRead = 0;

  constructor(world, job) {
    this.#world = world;
    this.#server = world.server;
    this.#job = job;
    this.#number = world.count('attempts');
  }

  async run() {
    const job = this.#job;
    job.holder = this;
    const fence = ++this.#server.lastFence;
    const claim = { log: 'shop', attempt: ++job.attempts, fence, signal: this.#lease.signal };
    const handler = (_, context) => this.#handle(context);
    const queue = { name: 'shop', hooks: {}, tasks: new Map([['task', { handler }]]), warnOnce() {} };
    const source = {
      logUid: this.#server.logUid,
      openStore: () => this.#store(),
      leaseOf: () => this.#control(),
    };
    const { offset, appendTime } = job;
    const record = { offset, appendTime, key: null, value: null, headers: [['task', Buffer.from('task')]] };
    await this.#wait();
    const error = await runJob(queue, source, record, claim).then(
      () => null,
      (thrown) => thrown,
    );
    if (error === APPLICATION_ERROR || error === SNOOZE) this.#checkSteps();
    this.#world.report(model.checkReads(job, this.#outputRecordsRead));
    await this.#wait();
    if (job.holder === this && !this.#server.isReplaced) this.#settle(error);
  }

  #checkSteps() {
    if (this.#lease.signal.aborted || this.#hasLostRequests || this.#job.holder !== this) return;
    this.#world.report(model.checkFailedAttempt(this.#job, this.#running, this.#completed));
  }

  #settle(error) {
    const job = this.#job;
    const world = this.#world;
    job.holder = null;
    if (job.outcome === 'canceled') return;
    if (error === null) {
      job.outcome = 'done';
      job.finishedBy = this.#number;
    } else if (error.action === 'dead') {
      job.outcome = 'dead';
      world.count('expired jobs');
      if (!world.mayHaveExpired(this.#server, job))
        world.report(`progress: a job died early: ${error.message}`);
    } else if (
      ![APPLICATION_ERROR, SNOOZE, SHUTDOWN].includes(error) &&
      !['LEADERSHIP_LOST', 'OFFSET_OUT_OF_RANGE'].includes(error.code)
    ) {
      world.report(`progress: the latest attempt failed: ${error.message}`);
    }
  }

  /** Lets time pass. Every fault of the worker begins here. */
  async #wait() {
    const world = this.#world;
    if (this.#frozenUntilMs === 0 && world.fault('crashes', 0.005)) this.#loseLease(Infinity);
    if (this.#frozenUntilMs === 0 && world.fault('freezes', 0.02))
      this.#loseLease(world.nowMs + world.random.between(1, FREEZE_MS_MAX));
    await world.sleepUpTo(LATENCY_MS_MAX);
    if (world.nowMs < this.#frozenUntilMs) await world.sleep(this.#frozenUntilMs - world.nowMs);
    if (world.fault('overlaps', 0.01)) this.#loseLease(this.#frozenUntilMs);
    if (this.#job.holder !== this && world.fault('aborts', 0.03)) this.#lease.abort(new Error('lease lost'));
    if (world.fault('shutdowns', 0.005)) {
      this.#lease.abort(SHUTDOWN);
      this.#deadline?.();
    }
  }

  #loseLease(frozenUntilMs) {
    this.#frozenUntilMs = frozenUntilMs;
    if (this.#job.holder === this) this.#job.holder = null;
  }

  /** A lost lease passes the check, as if the request had failed, so that only the journal stops such an attempt. */
  #control() {
    const world = this.#world;
    return {
      check: async () => {
        await world.sleepUpTo(LATENCY_MS_MAX);
        const isCanceled = this.#job.outcome === 'canceled';
        await world.sleepUpTo(LATENCY_MS_MAX);
        if (isCanceled) this.#lease.abort(new Error('the job was canceled'));
      },
      watch() {},
      waitFor: (work) =>
        new Promise((resolve) => {
          world.count('waits for steps');
          this.#deadline = resolve;
          if (this.#lease.signal.reason === SHUTDOWN) resolve();
          void work.then(resolve);
        }),
    };
  }

  #store() {
    const world = this.#world;
    const server = this.#server;
    const append = (records, unchangedSince) => {
      const receipt = server.append(records, unchangedSince, world.nowMs);
      for (const { value } of records) world.report(model.noteStored(this.#job, value, world.nowMs));
      return receipt;
    };
    const read = (key, from, maxRecords) => {
      const page = maxRecords ? server.readPage(key, from, maxRecords, world.random) : server.read(key, from);
      if (key.startsWith('output/')) this.#outputRecordsRead += page.records.length;
      if (maxRecords === 1 && page.records.length === 0) world.count('kept outputs');
      return page;
    };
    return {
      read: (key, from, maxRecords) => this.#request(() => read(key, from, maxRecords)),
      readLast: (key) => this.#request(() => server.read(key)).then(({ records }) => records.at(-1) ?? null),
      append: (records, unchangedSince) => this.#request(() => append(records, unchangedSince)),
      hasExpired: (appendTime) => this.#request(() => world.nowMs - appendTime >= world.retainMs),
      nowMs: () => world.nowMs,
    };
  }

  async #request(execute) {
    const world = this.#world;
    const unknownOutcome = () => Promise.reject(new ProtocolError(ErrorCode.LEADERSHIP_LOST));
    try {
      await world.sleepUpTo(LATENCY_MS_MAX);
      if (world.fault('lost requests', 0.015)) return await unknownOutcome();
      if (world.fault('late requests', 0.015)) {
        // Nobody waits for the response anymore.
        world
          .sleepUpTo(300)
          .then(execute)
          .catch(() => {});
        return await unknownOutcome();
      }
      const response = execute();
      world.maybeTrim(response.records?.length > 0 ? 0.5 : 0);
      return world.fault('lost responses', 0.015) ? await unknownOutcome() : response;
    } catch (error) {
      this.#hasLostRequests = true;
      throw error;
    } finally {
      await this.#wait();
    }
  }

  async #handle(context) {
    const { program, readsSignalFirst } = this.#job;
    await this.#execute(program, context, readsSignalFirst ? context.signal : null);
    if (this.#world.fault('snoozes', this.#job.snoozeRate)) throw SNOOZE;
  }

  /** `signal` is the job's signal if the code has read it. */
  async #execute(program, context, signal) {
    for (const instruction of program) {
      if (!model.isExecuted(instruction, this.#number)) continue;
      if (this.#world.random.chance(0.5)) await this.#wait();
      if (this.#world.fault('application errors', 0.02)) throw APPLICATION_ERROR;
      await this.#executeOne(instruction, context, signal).catch((error) => {
        if (error === APPLICATION_ERROR || !instruction.ignoresErrors) throw error;
      });
    }
  }

  async #executeOne(instruction, context, signal) {
    const { type, branches, isAwaited } = instruction;
    if (type === 'step') return this.#step(instruction, context, signal);
    if (type === 'parallel')
      return Promise.all(branches.map((branch) => this.#execute(branch, context, signal)));
    const stored = context.emit(model.outputValue(instruction, this.#number));
    if (isAwaited) await stored;
  }

  async #step({ name, body, readsSignal, isSlow }, context, outerSignal) {
    const world = this.#world;
    const job = this.#job;
    if (job.steps.has(name)) world.count('replays');
    const value = await context.step(name, async ({ idempotencyKey }) => {
      world.report(model.checkStepStart(job, name, this.#number, world.nowMs));
      if (job.holder === this) world.report(model.checkCancel(job, name, world.nowMs));
      world.report(model.checkIdempotencyKey(world.idempotencyKeys, job, name, idempotencyKey));
      const signal = readsSignal ? context.signal : outerSignal;
      this.#running.add(name);
      try {
        await this.#execute(body, context, signal);
        if (isSlow) await world.sleepUpTo(SLOW_STEP_MS_MAX).then(() => this.#wait());
      } finally {
        this.#running.delete(name);
      }
      if (signal?.aborted) {
        world.count('cut-off steps');
        return model.cutOffValue(name);
      }
      this.#completed.add(name);
      return model.stepValue(name, this.#number);
    });
    world.report(model.checkStepValue(job, name, value));
  }
}
