// Warns about duplicates after a log in the middle of a forwarding chain is restored. The forwards that feed
// the restored log see that it lacks records and resend them. The records get new offsets there, so the next
// upstream treats them as new.
import type { ForwardRow } from '../../replica/modules/forwards/forwards.ts';
import { ORIGINS } from '../../replica/modules/forwards/origins.ts';
import type { LogReplica } from '../../replica/replica.ts';
import type { SenderParts } from './sender.ts';

const EVENT = 'records may arrive twice after a restore in a chain';
const REMEDY = 'Let the readers at the end of the chain drop repeats, by an id in the record';

/**
 * `records` is the number of records that the upstream sidelog received from this log after the backup was
 * taken.
 */
export function warnOfDoubles({ replica, failures }: SenderParts, records: number): void {
  if (!isFedByForwards(replica)) return;
  const reason =
    `${replica.name} was restored, and its upstream has ${records} records from after the backup. ` +
    'Those that its senders send again arrive there twice';
  failures.warn(EVENT, reason, REMEDY);
}

/**
 * An HTTP endpoint cannot be asked which records it has, so this warning applies until the first new record
 * is delivered.
 */
export function warnOfPossibleDoubles({ replica, settings }: SenderParts, row: ForwardRow): void {
  const [former] = row.formerOrigins;
  if (former === undefined || row.confirmed > former.end || !isFedByForwards(replica)) return;
  const reason =
    `${replica.name} has a new log_uid. If it was restored from a backup, the records that its senders send ` +
    'again reach the endpoint twice, with other idempotency keys';
  replica.context.logEvent('warn', EVENT, {
    forward: settings.name,
    log: replica.name,
    reason,
    remedy: REMEDY,
  });
}

function isFedByForwards({ state: { modules } }: LogReplica): boolean {
  return modules.has(ORIGINS) && modules.of(ORIGINS).clients().next().done !== true;
}
