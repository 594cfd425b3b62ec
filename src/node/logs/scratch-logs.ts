// The temporary logs that `sidelog bench` creates. They hold only generated records, so deleting one removes
// it immediately instead of moving it to the trash.

export const SCRATCH_PREFIX = 'sidelog-bench-';
/**
 * The size in bytes of the name's random suffix. It is long enough that no user log has such a name by
 * chance.
 */
export const SCRATCH_RANDOM_SIZE = 8;

const SCRATCH_NAME = new RegExp(`^${SCRATCH_PREFIX}[0-9a-f]{${2 * SCRATCH_RANDOM_SIZE}}$`);

export function isScratchLog(name: string): boolean {
  return SCRATCH_NAME.test(name);
}

/** Returns how long the trash keeps the named log. `usualMs` is the period for ordinary logs. */
export function keepMsOf(name: string, usualMs: number): number {
  return isScratchLog(name) ? 0 : usualMs;
}
