// Limits the concurrent requests for each log. Further requests wait in order, and their timeouts start only
// when they are sent.
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';

interface Queue {
  running: number;
  /** Each function starts a waiting request, or fails it with the given error. */
  readonly waiting: Set<(error?: Error) => void>;
}

export class RequestLimiter {
  readonly #limit: number;
  readonly #queues = new Map<string, Queue>();

  constructor(limit: number) {
    this.#limit = limit;
  }

  async run<T>(log: string, signal: AbortSignal | undefined, request: () => Promise<T>): Promise<T> {
    if (signal?.aborted) throw new ProtocolError(ErrorCode.CANCELED);
    const queue = this.#queues.get(log) ?? { running: 0, waiting: new Set() };
    this.#queues.set(log, queue);
    if (queue.running < this.#limit) queue.running += 1;
    else await waitInQueue(queue, signal);
    try {
      return await request();
    } catch (error) {
      // The log was unavailable for a whole timeout. The waiting requests must not each add another.
      if (error instanceof ProtocolError && error.retriable && !signal?.aborted) {
        for (const fail of queue.waiting) fail(error);
      }
      throw error;
    } finally {
      const [start] = queue.waiting;
      if (start !== undefined) start();
      else queue.running -= 1;
      if (queue.running === 0) this.#queues.delete(log);
    }
  }
}

function waitInQueue({ waiting }: Queue, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve, reject) => {
    const cancel = (): void => leave(new ProtocolError(ErrorCode.CANCELED));
    const leave = (error?: Error): void => {
      waiting.delete(leave);
      signal?.removeEventListener('abort', cancel);
      if (error === undefined) resolve();
      else reject(error);
    };
    waiting.add(leave);
    signal?.addEventListener('abort', cancel);
  });
}
