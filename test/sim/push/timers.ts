// Node's timers and monotonic clock on simulated time. time-plugin.ts substitutes them in the client library and in
// the push, which use the real ones directly.
import type { Scheduler } from '../core/scheduler.ts';

let scheduler: Scheduler;

export function useScheduler(current: Scheduler): void {
  scheduler = current;
}

class Timer {
  isCleared = false;

  constructor(delayUs: number, repeats: boolean, task: () => void) {
    const fire = (): void => {
      if (this.isCleared) return;
      if (repeats) scheduler.after(delayUs, fire);
      task();
    };
    scheduler.after(delayUs, fire);
  }

  unref(): this {
    return this;
  }
}

export const performance = { now: (): number => scheduler.nowUs / 1000 };

export function setTimeout(task: (...args: unknown[]) => void, ms = 1, ...args: unknown[]): Timer {
  return new Timer(Math.max(1, ms) * 1000, false, () => task(...args));
}

export function setInterval(task: () => void, ms: number): Timer {
  return new Timer(Math.max(1, ms) * 1000, true, task);
}

/** Without a task it returns a promise, like the function of node:timers/promises. */
export function setImmediate(task?: () => void): Timer | Promise<void> {
  return task === undefined ? new Promise((resolve) => setImmediate(resolve)) : new Timer(5, false, task);
}

export function clearTimeout(timer: Timer | null | undefined): void {
  if (timer) timer.isCleared = true;
}

export const clearInterval = clearTimeout;
