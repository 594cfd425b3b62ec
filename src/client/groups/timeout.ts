// The group's timeout for one attempt. A handler cannot be ended from outside: it is told to stop, and if it
// does not, the worker goes on without it. Else one promise that never settles would take a handler for ever.

/** From the timeout until a handler is given up. `sidelog work` needs up to 5 s to end a command. */
export const TIMEOUT_GRACE_MS = 10_000;

export interface Timeout {
  readonly afterMs: number;
  readonly graceMs: number;
  /** Tells the handler to stop. Returns the error for one that does not. */
  expire(): Error;
}

/** Settles as `work` does, or rejects when the grace after the timeout is over. */
export async function withTimeout(work: unknown, { afterMs, graceMs, expire }: Timeout): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  const givenUp = new Promise<never>((_, reject) => {
    timer = setTimeout(() => {
      timer = setTimeout(reject, graceMs, expire());
    }, afterMs);
  });
  try {
    await Promise.race([work, givenUp]);
  } finally {
    clearTimeout(timer);
  }
}
