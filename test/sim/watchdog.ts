// Names the world that stands still. A loop without an end in what is tested cannot be left from inside,
// so a thread of its own looks whether simulated time goes on, and ends the process when it does not.
import { Worker } from 'node:worker_threads';

const BEAT_MS = 250;

/** Indexes into the memory that both threads share. */
const PROGRESS = 0;
const IDLE_BEATS = 1;

/**
 * An endless loop uses processor time, and an endless wait leaves the event loop idle. Only these two count, because a
 * busy machine can keep a healthy simulation off the processor for minutes.
 */
const THREAD = `
const { parentPort, workerData } = require('node:worker_threads');
const words = new Int32Array(workerData.shared);
function usedMs() {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000 + Atomics.load(words, ${IDLE_BEATS}) * ${BEAT_MS};
}
let [what, seen, sinceMs] = ['', -1, usedMs()];
parentPort.on('message', (message) => ([what, sinceMs] = [message, usedMs()]));
setInterval(() => {
  const now = Atomics.load(words, ${PROGRESS});
  if (now !== seen) sinceMs = usedMs();
  seen = now;
  if (usedMs() - sinceMs < workerData.limitMs) return;
  require('node:fs').writeSync(2, what + '\\n0 passed, 1 failed\\n');
  process.kill(process.pid, 'SIGKILL');
}, ${BEAT_MS});
`;

export class Watchdog {
  readonly #words = new Int32Array(new SharedArrayBuffer(8));
  readonly #thread: Worker;
  readonly #timer: NodeJS.Timeout;
  #progress: () => number = () => 0;
  #idleMs = performance.nodeTiming.idleTime;

  /** `limitMs`: milliseconds of processor time or idle time without a simulated one. */
  constructor(limitMs: number) {
    const workerData = { shared: this.#words.buffer, limitMs };
    this.#thread = new Worker(THREAD, { eval: true, workerData });
    this.#timer = setInterval(() => this.#beat(), BEAT_MS);
  }

  /** From now on it watches something else: `what` is said of it, `progress` changes while it goes on. */
  watch(what: string, progress: () => number): void {
    this.#progress = progress;
    this.#thread.postMessage(what);
  }

  async end(): Promise<void> {
    clearInterval(this.#timer);
    await this.#thread.terminate();
  }

  #beat(): void {
    const { idleTime } = performance.nodeTiming;
    if (idleTime - this.#idleMs > BEAT_MS / 2) Atomics.add(this.#words, IDLE_BEATS, 1);
    this.#idleMs = idleTime;
    Atomics.store(this.#words, PROGRESS, Math.floor(this.#progress()) | 0);
  }
}
