// The logs that `sidelog bench` makes for itself. They hold only made-up records, so they are removed at
// their deletion, and not kept in the trash.

export const SCRATCH_PREFIX = 'sidelog-bench-';
/** The random part is long enough that no log of a user has such a name by chance. */
export const SCRATCH_RANDOM_SIZE = 8;

const SCRATCH_NAME = new RegExp(`^${SCRATCH_PREFIX}[0-9a-f]{${2 * SCRATCH_RANDOM_SIZE}}$`);

export function isScratchLog(name: string): boolean {
  return SCRATCH_NAME.test(name);
}

/** How long the trash keeps the log of that name, where it keeps others for `usualMs`. */
export function keepMsOf(name: string, usualMs: number): number {
  return isScratchLog(name) ? 0 : usualMs;
}
