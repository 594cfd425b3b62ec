// Time limits for the steps of startup and shutdown.
//
// Invariant: a limit excludes pauses of this process, because the work that it limits could not advance either.
import type { DiskHealth } from '../node/disk/disk-health.ts';

const STEP_MS = 10;
/** A step whose timer fires late counts as at most this long. */
const STEP_MS_MAX = 50;

export type DiskActivity = Pick<DiskHealth, 'finishedCount' | 'blockedMs'>;

/** Resolves with true when `work` is done, or with false after `ms`. */
export function within(ms: number, work: Promise<unknown>): Promise<boolean> {
  return unless((elapsedMs) => elapsedMs >= ms, work);
}

/**
 * Like `within`, but keeps waiting after `ms` while the disk makes progress. Progress has ended when one operation has
 * been the oldest for `stallMs`, or when none has finished for that long.
 */
export function withinOrUntilStalled(
  ms: number,
  work: Promise<unknown>,
  disk: DiskActivity,
  stallMs: number,
): Promise<boolean> {
  let { finishedCount } = disk;
  let progressMs = 0;
  return unless((elapsedMs) => {
    if (disk.finishedCount !== finishedCount) progressMs = elapsedMs;
    finishedCount = disk.finishedCount;
    return elapsedMs >= ms && Math.max(disk.blockedMs, elapsedMs - progressMs) >= stallMs;
  }, work);
}

/** Resolves with true when `work` is done, or with false once `isOverdue` returns true. */
async function unless(isOverdue: (elapsedMs: number) => boolean, work: Promise<unknown>): Promise<boolean> {
  let timer: NodeJS.Timeout | undefined;
  const overdue = new Promise<boolean>((resolve) => {
    let elapsedMs = 0;
    let previousMs = performance.now();
    timer = setInterval(() => {
      const nowMs = performance.now();
      elapsedMs += Math.min(nowMs - previousMs, STEP_MS_MAX);
      previousMs = nowMs;
      if (isOverdue(elapsedMs)) resolve(false);
    }, STEP_MS);
  });
  try {
    return await Promise.race([work.then(() => true), overdue]);
  } finally {
    clearInterval(timer);
  }
}
