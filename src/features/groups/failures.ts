// Computes the results of a failed attempt: the backoff before the next attempt, and the stored error text.
import type { Row } from '../../replica/modules/groups/group-rows.ts';
import type { GroupTable } from '../../replica/modules/groups/groups.ts';
import type { GroupSettings } from '../../wire/groups/groups.ts';
import { ERROR_SIZE_MAX, SHORT_ERROR_SIZE_MAX } from '../../wire/groups/groups.ts';
import { shortened } from '../../wire/shortened.ts';
import { jobDelayMs } from '../../wire/backoff.ts';

/** The fractional parts of this number's multiples are spread more evenly than those of any other number. */
const GOLDEN_FRACTION = (Math.sqrt(5) - 1) / 2;

/**
 * Limits on the total length of long error texts in one log's rows. Dying rows get a higher limit, because
 * their errors matter more and the rows are removed soon.
 */
const LONG_ERRORS_LENGTH_MAX = 1024 * 1024;
const LONG_ERRORS_OF_DYING_LENGTH_MAX = 5 * 1024 * 1024;

/**
 * Returns the group's backoff after the row's attempt. The claim number replaces a random source for jitter.
 */
export function backoffMs(settings: GroupSettings, { attempts, claim }: Row): number {
  return jobDelayMs(settings, attempts, (claim * GOLDEN_FRACTION) % 1);
}

/**
 * Truncates an error for storage. Otherwise an outage that fails all jobs would fill the heap with stack
 * traces.
 */
export function keptError(table: GroupTable, error: string, isDying: boolean): string {
  const lengthMax = isDying ? LONG_ERRORS_OF_DYING_LENGTH_MAX : LONG_ERRORS_LENGTH_MAX;
  return shortened(error, table.longErrorsLength < lengthMax ? ERROR_SIZE_MAX : SHORT_ERROR_SIZE_MAX);
}
