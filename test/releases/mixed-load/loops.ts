// Runs the loops of a load side by side, and tells a test when each has made progress or one has failed.
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../support/sidecar.ts';

/** After a restart, the jobs of a killed worker wait until their leases of 30 s expire. */
export const WAIT_MS = 90_000;
const PAUSE_MS = 25;

export class Loops {
  #progress = new Map();
  #running = [];
  #failure = null;
  #isStopped = false;

  /** Calls `step` with 0, 1, 2 and so on. Returns an object whose `count` is the number of finished steps. */
  repeat(name, step) {
    const loop = { count: 0 };
    this.watch(name, () => loop.count);
    const run = async () => {
      for (; !this.#isStopped; loop.count++) await step(loop.count).then(() => sleep(PAUSE_MS));
    };
    this.#running.push(this.background(name, run()));
    return loop;
  }

  /** `count` returns a number that must keep growing. */
  watch(name, count) {
    this.#progress.set(name, count);
  }

  /** The test fails if the promise rejects. */
  background(name, promise) {
    return promise.catch((error) => {
      this.#failure ??= new Error(`${name} failed with ${error.name}: ${error.message}`, { cause: error });
    });
  }

  /** Resolves when every loop and every watched number has advanced by more than one step. */
  async advance() {
    const goals = [...this.#progress].map(([name, count]) => ({ name, count, goal: count() + 2 }));
    const stalled = () => goals.filter(({ count, goal }) => count() < goal).map(({ name }) => name);
    await until(() => this.#failure !== null || stalled().length === 0, WAIT_MS).catch(() => {
      throw new Error(`no progress in ${WAIT_MS} ms: ${stalled().join(', ')}`);
    });
    this.throwFailure();
  }

  async stop() {
    this.#isStopped = true;
    await Promise.all(this.#running);
  }

  throwFailure() {
    if (this.#failure !== null) throw this.#failure;
  }
}

/** Repeats a call that is safe to repeat, if its error says that a node was unavailable. */
export function retrying(call) {
  const attempt = () =>
    call().then(
      (value) => ({ value }),
      (error) => (error.retriable || error.outcomeUnknown ? null : Promise.reject(error)),
    );
  return until(attempt, WAIT_MS).then(({ value }) => value);
}

/** Returns '0', '1', '2' and so on. */
export const numbers = (count) => Array.from({ length: count }, (_, i) => String(i));
