// One claim of a job. The library runs the job's program in a worker that can freeze, crash and lose requests.
import { runJob } from '../../../src/client/tasks/runner.ts';
import { ErrorCode, ProtocolError } from '../../../src/wire/errors.ts';
import * as model from './model.ts';

export const FREEZE_MS_MAX = 1500;
const LATENCY_MS_MAX = 20;
const APPLICATION_ERROR = new Error('the application failed');

export class Attempt {
  #world;
  #server;
  #job;
  #number;
  #lease = new AbortController();
  /** 0 until the worker freezes, and Infinity after a crash. */
  #frozenUntilMs = 0;

  constructor(world, job) {
    this.#world = world;
    this.#server = world.server;
    this.#job = job;
    this.#number = world.count('attempts');
  }

  async run() {
    const job = this.#job;
    job.holder = this;
    const claim = { log: 'shop', fence: ++this.#server.lastFence, signal: this.#lease.signal };
    const handler = (_, context) => this.#execute(job.program, context);
    const queue = { name: 'shop', hooks: {}, tasks: new Map([['task', { handler }]]) };
    const source = { logUid: this.#server.logUid, openStore: () => this.#store() };
    const { offset, appendTime } = job;
    const record = { offset, appendTime, key: null, value: null, headers: [['task', Buffer.from('task')]] };
    await this.#wait();
    const error = await runJob(queue, source, record, claim).then(
      () => null,
      (thrown) => thrown,
    );
    await this.#wait();
    if (job.holder === this && !this.#server.isReplaced) this.#settle(error);
  }

  #settle(error) {
    const job = this.#job;
    const world = this.#world;
    job.holder = null;
    if (error === null) {
      job.outcome = 'done';
      job.finishedBy = this.#number;
    } else if (error.action === 'dead') {
      job.outcome = 'dead';
      world.count('expired jobs');
      if (!world.mayHaveExpired(this.#server, job))
        world.report(`progress: a job died early: ${error.message}`);
    } else if (
      error !== APPLICATION_ERROR &&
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
  }

  #loseLease(frozenUntilMs) {
    this.#frozenUntilMs = frozenUntilMs;
    if (this.#job.holder === this) this.#job.holder = null;
  }

  #store() {
    const world = this.#world;
    const append = (records, unchangedSince) => {
      const receipt = this.#server.append(records, unchangedSince, world.nowMs);
      for (const { value } of records) world.report(model.noteStored(this.#job, value, world.nowMs));
      return receipt;
    };
    return {
      read: (key, from) => this.#request(() => this.#server.read(key, from)),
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
    } finally {
      await this.#wait();
    }
  }

  async #execute(program, context) {
    for (const instruction of program) {
      if (this.#world.random.chance(0.5)) await this.#wait();
      if (this.#world.fault('application errors', 0.02)) throw APPLICATION_ERROR;
      await this.#executeOne(instruction, context).catch((error) => {
        if (error === APPLICATION_ERROR || !instruction.ignoresErrors) throw error;
      });
    }
  }

  async #executeOne(instruction, context) {
    const { type, branches, isAwaited } = instruction;
    if (type === 'step') return this.#step(instruction, context);
    if (type === 'parallel') return Promise.all(branches.map((branch) => this.#execute(branch, context)));
    const stored = context.emit(model.outputValue(instruction, this.#number));
    if (isAwaited) await stored;
  }

  async #step({ name, body }, context) {
    const world = this.#world;
    const job = this.#job;
    if (job.steps.has(name)) world.count('replays');
    const value = await context.step(name, async ({ idempotencyKey }) => {
      world.report(model.checkStepStart(job, name, this.#number, world.nowMs));
      world.report(model.checkIdempotencyKey(world.idempotencyKeys, job, name, idempotencyKey));
      await this.#execute(body, context);
      return model.stepValue(name, this.#number);
    });
    world.report(model.checkStepValue(job, name, value));
  }
}
