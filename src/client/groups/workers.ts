// The workers of one client. They stop before the client closes, because their handlers may still use it.
import { hostname } from 'node:os';
import type { ProtocolError } from '../../wire/errors.ts';
import type { ClientContext } from '../call.ts';
import { forCaller, LocalCode, LocalError } from '../errors.ts';
import { LogAdmin } from '../logs.ts';
import { callback, checkOptions } from '../options.ts';
import { partitionsOf, watchPartitions } from '../partitions.ts';
import { parseLogs, WORK } from './options.ts';
import { GroupRequests } from './requests.ts';
import type { JobHandler, WorkOptions } from './types.ts';
import { Worker } from './worker.ts';
import { clearTimeout, setTimeout } from '../timers.ts';

/** Leaves room for the process id in the name of a worker. */
const HOST_LENGTH_MAX = 60;

function defaultName(): string {
  return `${hostname().slice(0, HOST_LENGTH_MAX)}:${process.pid}`;
}

export class Workers {
  readonly #context: ClientContext;
  readonly #running = new Set<Worker>();
  #isClosing = false;

  constructor(context: ClientContext) {
    this.#context = context;
  }

  get size(): number {
    return this.#running.size;
  }

  async run(
    logs: string | readonly string[],
    group: string,
    handler: JobHandler,
    given: WorkOptions | undefined,
  ): Promise<void> {
    const { link } = this.#context;
    callback('handler', handler);
    const options = checkOptions('options', given, WORK);
    const { name = defaultName() } = options;
    const names = parseLogs(logs);
    const requestsFor = (log: string): GroupRequests => new GroupRequests(this.#context, log, group, name);
    const requests = names.map(requestsFor);
    link.demandOpen();
    if (this.#isClosing) throw new LocalError(LocalCode.CLIENT_CLOSED, 'the client is closing', 'none');
    const worker = new Worker(link, requests, handler, options);
    worker.distrustsAbortedHandlers = true;
    const topics = new Set<number>();
    worker.onTopic = async (rank, refusal): Promise<undefined> => {
      const admin = new LogAdmin(this.#context);
      const partitions = await partitionsOf(admin, names[rank]!);
      if (partitions[0] === names[rank]) throw refusal;
      if (topics.has(rank)) return;
      topics.add(rank);
      const add = (log: string, index: number): void => worker.addPartition(rank, requestsFor(log), index);
      const stop = watchPartitions(admin, names[rank]!, partitions, add);
      worker.ended.then(stop, stop);
    };
    this.#running.add(worker);
    await forCaller(worker.ended).finally(() => this.#running.delete(worker));
  }

  /**
   * Stops all workers. Resolves with null if they stopped in time, or else with the error that ended the
   * remaining ones.
   */
  async stop(timeoutMs: number): Promise<ProtocolError | null> {
    this.#isClosing = true;
    const workers = [...this.#running];
    let error: ProtocolError | null = null;
    const deadline = setTimeout(() => {
      const message = `the client was closed, and its jobs were not finished and settled in ${timeoutMs} ms`;
      error = new LocalError(LocalCode.CLIENT_CLOSED, message, 'none');
      for (const worker of this.#running) worker.abandon(error);
    }, timeoutMs);
    for (const worker of workers) worker.stop();
    await Promise.allSettled(workers.map(({ ended }) => ended));
    clearTimeout(deadline);
    return error;
  }
}
