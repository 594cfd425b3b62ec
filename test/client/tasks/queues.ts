// Queues and servers for the tests of tasks.
import { type Client, connect, Queue, type QueueOptions } from '../../../src/client/client.ts';
import { serve } from '../../support/in-process.ts';
import { endAll, memoryFolder, type ServeOptions } from '../../support/sidecar.ts';

const opened: (Queue | Client)[] = [];

export function openQueue(name: string, options: QueueOptions): Queue {
  const queue = new Queue(name, options);
  opened.push(queue);
  return queue;
}

/** `queue` returns a queue that keeps results and retries at once. */
export async function start(options: ServeOptions = {}) {
  const server = await serve({ dataDir: `${memoryFolder()}/data`, ...options });
  const client = await connect(server.address);
  opened.push(client);
  const queue = (name: string, settings: QueueOptions = {}) =>
    openQueue(name, { connection: server.address, resultsMs: 600_000, delayMs: 0, ...settings });
  return { server, client, queue };
}

export async function stopAll() {
  await Promise.all(opened.splice(0).map((one) => one.close()));
  await endAll();
}

export const drain = (queue: Queue) => queue.work({ untilEmpty: true, parallel: 50, onError() {} });

export const failureOf = (promise: Promise<unknown>) =>
  promise.then(
    () => Promise.reject(new Error('the call should have failed')),
    (error) => error,
  );

export function gate() {
  let open!: () => void;
  const opened = new Promise<void>((resolve) => (open = resolve));
  return { open, opened };
}

/** Returns what a reader shows when the job has ended. */
export async function finalOutput(queue: Queue, id: string) {
  let text = '';
  for await (const event of queue.output(id)) {
    if (event.type === 'reset') text = '';
    else text += event.type === 'value' ? event.value : `[${event.state}]`;
  }
  return text;
}

export async function warningsOf(action: () => Promise<unknown>) {
  const { emitWarning } = process;
  const warnings: string[] = [];
  process.emitWarning = (message) => void warnings.push(String(message));
  await action().finally(() => (process.emitWarning = emitWarning));
  return warnings.join('\n');
}
