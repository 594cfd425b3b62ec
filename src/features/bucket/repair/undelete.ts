// Repairs a deleted log from the bucket before it is undeleted.
//
// Invariant: a log is undeleted only if all of it can be uploaded. It gets a new uid, and that upload replaces the
// bucket's copy. Damage would therefore block the uploads of all logs, or remove the only intact copy of a record.
import { TRASH } from '../../../node/logs/files.ts';
import { RestoreError } from '../../../node/logs/restore.ts';
import { type OffsiteCopy, OffsiteUnavailableError } from '../../../replica/offsite.ts';
import type { LogDescriptor } from '../../../replica/settings.ts';
import { ErrorCode, ProtocolError } from '../../../wire/errors.ts';
import { findRange } from '../local/inventory.ts';
import type { BucketPorts } from '../ports.ts';
import { checkAndRepair } from './before-loss.ts';

/** Rejects with RestoreError if the operator must accept a loss first. Also rejects with ProtocolError or DiskError. */
export async function repairDeletedLog(
  ports: BucketPorts,
  descriptor: LogDescriptor,
  copy: OffsiteCopy,
): Promise<void> {
  const { disk, yieldTurn, logEvent } = ports;
  const { uid, name } = descriptor;
  const found = { folder: `${TRASH}/${uid}`, uid, descriptor };
  const options = { disk, yieldTurn, repairIndex: false, progress: (): void => {} };
  const { isRepaired, lacksEntries, refusal } = await checkAndRepair(found, options, copy).catch(
    (error: unknown) => {
      if (!(error instanceof OffsiteUnavailableError)) throw error;
      const message = `the deleted log is damaged, and the bucket cannot be read (${error.message}); try again`;
      throw new ProtocolError(ErrorCode.OVERLOADED, { message });
    },
  );
  if (isRepaired) logEvent('info', 'damage repaired', { log: name });
  if (refusal !== null) {
    throw new ProtocolError(ErrorCode.INTERNAL, { message: `the deleted log is damaged, and ${refusal}` });
  }
  if (lacksEntries) throw new RestoreError('the bucket lacks the damaged entries too');
  // The entries are intact, but the snapshots may not be.
  const range = await findRange(ports, found);
  if (typeof range === 'string') throw new RestoreError(range);
}
