// Dying records are records that a forward has given up on, but whose dead letters are not yet known to be
// written.
import type { ForwardRow } from '../../../replica/modules/forwards/forwards.ts';

/** The `reason` of a range whose records are gone. */
export const LOST = 'lost';

/** Returns how many dead letters the dying records need: one per record, or one for an entire lost range. */
export function dyingLetters({ dying, position }: ForwardRow): number {
  if (dying === null) return 0;
  return dying.reason === LOST ? 1 : dying.next - position;
}
