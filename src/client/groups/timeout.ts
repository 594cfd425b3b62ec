// Enforces the group's timeout for one attempt. A handler cannot be killed, so it is signaled to stop and
// abandoned if it does not. Otherwise a promise that never settles would occupy a handler slot forever.
import { clearTimeout, setTimeout } from '../timers.ts';

/**
 * The time from the timeout until a handler is abandoned. `sidelog work` needs up to 5 s to stop a command.
 */
export const TIMEOUT_GRACE_MS = 10_000;

export interface Timeout {
  readonly afterMs: number;
  readonly graceMs: number;
  /** Signals the handler to stop. Returns the error to reject with if it does not. */
  expire(): Error;
}

/** Settles like `work`, or rejects when the grace period after the timeout ends. */
export async function withTimeout(work: unknown, { afterMs, graceMs, expire }: Timeout): Promise<unknown> {
  let timer: NodeJS.Timeout | undefined;
  const givenUp = new Promise<never>((_, reject) => {
    timer = setTimeout(() => {
      timer = setTimeout(reject, graceMs, expire());
    }, afterMs);
  });
  try {
    return await Promise.race([work, givenUp]);
  } finally {
    clearTimeout(timer);
  }
}

/** Resolves when `work` does, or after `maxMs`. */
export async function waitAtMost(work: Promise<void>, maxMs: number): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  await new Promise<void>((resolve) => {
    timer = setTimeout(resolve, maxMs);
    void work.then(resolve);
  });
  clearTimeout(timer);
}
