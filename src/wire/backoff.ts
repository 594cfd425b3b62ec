// Exponential backoff. These functions are pure: callers supply the random numbers, so that a simulation
// can be replayed from its seed.

/** The delay after `retries` earlier retries: `firstMs`, multiplied by `growth` each time, up to `maxMs`. */
export function exponentialDelayMs(firstMs: number, maxMs: number, retries: number, growth = 2): number {
  // The power overflows to Infinity after many retries, and 0 * Infinity is NaN.
  return firstMs === 0 ? 0 : Math.min(maxMs, firstMs * growth ** retries);
}

/** Shortens a delay by up to half, so that callers do not retry in step. `random` is from 0 to 1. */
export function withJitter(delayMs: number, random: number): number {
  return delayMs - (random * delayMs) / 2;
}

/** Jitter adds up to this fraction to the delay of a failed job. */
const JOB_JITTER_SHARE = 1 / 5;

/** The delay of a job after `attempts` failed attempts. `random` is from 0 to 1. */
export function jobDelayMs(
  { delayMs, maxDelayMs }: { readonly delayMs: number; readonly maxDelayMs: number },
  attempts: number,
  random: number,
): number {
  const plainMs = exponentialDelayMs(delayMs, maxDelayMs, attempts - 1);
  return plainMs + Math.floor(plainMs * JOB_JITTER_SHARE * random);
}
