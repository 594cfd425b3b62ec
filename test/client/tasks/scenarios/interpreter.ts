// Runs a scenario with the TypeScript library. interpreter.py is its twin.
import { setTimeout as sleep } from 'node:timers/promises';
import { JobError, type Queue } from '../../../../src/client/client.ts';
import { encodeJobId } from '../../../../src/wire/groups/job-id.ts';
import { gate } from '../queues.ts';
import type { Call, Observation, Scenario } from './language.ts';

const STREAM_MS_MAX = 30_000;
const UNKNOWN_ID = encodeJobId({ kind: 'appended', logUid: '1'.repeat(32), offset: 0 });

export class Interpreter {
  readonly #queue: Queue;
  readonly #scenario: Scenario;
  readonly #task;
  readonly #testQueue;
  readonly #effects: string[] = [];
  readonly #gates = new Map<string, ReturnType<typeof gate>>();
  /** The caller adds the process's warnings about this queue. */
  readonly warnings: string[] = [];
  #shutdown = new AbortController();
  #id = '';
  #runs = 0;

  constructor(queue: Queue, scenario: Scenario, isTestMode: boolean) {
    this.#queue = queue;
    this.#scenario = scenario;
    this.#testQueue = isTestMode ? queue.test() : null;
    this.#task = queue.task(queue.name, async (_, job) => {
      await this.#execute(scenario.task ?? [], { job, run: ++this.#runs, signal: null });
      return 'result';
    });
  }

  async observe(): Promise<Observation> {
    const responses: unknown[] = [];
    for (const call of this.#scenario.calls ?? (['enqueue', 'work'] as const)) {
      const response = await this.#call(call).catch(() => 'throws');
      if (response !== undefined) responses.push(response);
    }
    const observed = { responses, effects: [...this.#effects], warnings: this.warnings.length };
    this.#gate('end').open();
    if (this.#scenario.calls !== undefined) return observed;
    const events: string[] = [];
    for await (const event of this.#queue.output<string>(this.#id))
      if (event.type !== 'end') events.push(event.type === 'value' ? event.value : 'reset');
    return {
      ...observed,
      state: (await this.#queue.status(this.#id))?.state,
      events,
      output: events.slice(events.lastIndexOf('reset') + 1),
    };
  }

  async #call(call: Call): Promise<unknown> {
    if (call === 'status') return (await this.#queue.status(this.#id))?.state ?? null;
    if (call === 'cancel' || call === 'result') return this.#queue[call](this.#id);
    if (call === 'work') await (this.#testQueue === null ? this.#work() : this.#runInTestMode());
    else if (call === 'useUnknownId') this.#id = UNKNOWN_ID;
    else if (call === 'enqueueDelayedBatch') await this.#task.enqueueMany([1, 2], { afterMs: 600_000 });
    else this.#id = (await this.#task.enqueue(1, call === 'enqueue' ? {} : { afterMs: 600_000 })).id;
    return undefined;
  }

  async #work(): Promise<void> {
    const onError = (error: Error) => void this.warnings.push(error.message);
    do {
      this.#shutdown = new AbortController();
      const { signal } = this.#shutdown;
      await this.#queue.work({ untilEmpty: true, parallel: 2, signal, shutdownTimeoutMs: 1, onError });
    } while (this.#shutdown.signal.aborted);
  }

  async #runInTestMode(): Promise<void> {
    const testQueue = this.#testQueue!;
    do {
      await testQueue.run().catch((error) => {
        if (testQueue.jobs[0]!.state === 'done') throw error;
      });
    } while (testQueue.jobs[0]!.state === 'retrying');
  }

  #gate(name: string) {
    if (!this.#gates.has(name)) this.#gates.set(name, gate());
    return this.#gates.get(name)!;
  }

  /** Returns the value of the last instruction. */
  async #execute(block, context): Promise<unknown> {
    const instructions = this.#instructions(context);
    let value: unknown;
    for (const [name, ...args] of block) value = await instructions[name](...args);
    return value;
  }

  #instructions(context) {
    const { job } = context;
    const execute = (block) => this.#execute(block, context);
    return {
      step: (name, body) => job.step(name, () => execute(body)),
      effect: (name) => void this.#effects.push(name),
      emit: (value) => job.emit(value),
      emitWithoutAwait: (value) => void job.emit(value),
      inRun: (run, body) => run === context.run && execute(body),
      all: (branches) => Promise.all(branches.map(execute)),
      race: (branches) => Promise.race(branches.map(execute)),
      try: (body, handler, rethrows) =>
        execute(body).catch(async (error) => {
          await execute(handler);
          if (rethrows) throw error;
        }),
      open: (name) => this.#gate(name).open(),
      waitFor: (name) => this.#gate(name).opened,
      sleep: (ms) => sleep(ms),
      fail: () => Promise.reject(new Error('requested by the scenario')),
      snooze: () => Promise.reject(new JobError('not yet', { action: 'snooze', delayMs: 0 })),
      date: () => new Date(0),
      enqueue: () => this.#task.enqueue(1),
      cancel: () => this.#queue.cancel(job.id),
      shutDown: () => this.#shutdown.abort(),
      readSignal: () => {
        context.signal = job.signal;
      },
      stream: () => this.#stream(context.signal ?? job.signal),
    };
  }

  async #stream(signal: AbortSignal): Promise<void> {
    await sleep(STREAM_MS_MAX, null, { signal }).catch(() => undefined);
    if (!signal.aborted) this.#effects.push('the abort came too late');
  }
}
