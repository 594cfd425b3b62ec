// Limits the requests that waiting reads send to other nodes, so that forwarded appends always find room. The reads
// queue by log and not at their connection, where an unavailable log would block the client's other requests.
import { SyncGate } from '../../../segment/gates.ts';
import type { Fetching } from '../../../serve/client.ts';
import type { ErrorCode, ErrorOptions } from '../../../wire/errors.ts';

const OPEN_PER_LOG_MAX = 16;
const OPEN_PER_NODE_MAX = 256;

export interface QueuedRead extends Pick<Fetching, 'fail'> {
  /** Sends the request, and resolves when its response was handled. */
  send(): Promise<void>;
}

interface LogQueue {
  readonly reads: Set<QueuedRead>;
  senderCount: number;
}

export class RemoteQueue {
  readonly #byLog = new Map<string, LogQueue>();
  readonly #gate = new SyncGate(OPEN_PER_NODE_MAX);

  add(log: string, read: QueuedRead): void {
    const queue = this.#byLog.get(log) ?? { reads: new Set<QueuedRead>(), senderCount: 0 };
    this.#byLog.set(log, queue);
    queue.reads.add(read);
    if (queue.senderCount < OPEN_PER_LOG_MAX) void this.#sendAll(log, queue);
  }

  remove(log: string, read: QueuedRead): void {
    this.#byLog.get(log)?.reads.delete(read);
  }

  /** Fails the queued reads of an unavailable log, which would otherwise time out one after another. */
  failAll(log: string, code: ErrorCode, options: ErrorOptions): void {
    for (const read of this.#byLog.get(log)?.reads ?? []) read.fail(code, options);
  }

  async #sendAll(log: string, queue: LogQueue): Promise<void> {
    queue.senderCount++;
    for (const read of queue.reads) {
      queue.reads.delete(read);
      await this.#gate.run(() => read.send());
    }
    if (--queue.senderCount === 0) this.#byLog.delete(log);
  }
}
