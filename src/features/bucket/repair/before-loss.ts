// Repairs a log from the bucket before an operator accepts its loss.
//
// Invariant: a loss may be accepted only if the bucket was read and has none of the damaged entries. After the
// remedy, the node would upload the gap, and delete the objects that have them.
import { DiskError } from '../../../index/disk.ts';
import type { FoundLog } from '../../../node/logs/files.ts';
import { RestoreError } from '../../../node/logs/restore.ts';
import { checkLog, excuseUnbegun, type LogCheck, type OfflineOptions } from '../../../node/offline.ts';
import { type OffsiteCopy, OffsiteUnavailableError } from '../../../replica/offsite.ts';
import { DamageError, type IndexRange, messageOf } from '../../../segment/damage.ts';
import { repairClosedLog } from './closed-log.ts';

export interface BucketRepair {
  readonly isRepaired: boolean;
  /** Why the loss must not be accepted, or null if it may be. */
  readonly refusal: string | null;
}

const START_NODE = 'start the node, which repairs the log from the bucket';
const DOWNLOAD = "move the log's folder out of logs/ and start the node, which downloads the log";

/** `copy` is read only if entries are damaged. */
export async function repairBeforeLoss(
  found: FoundLog,
  options: OfflineOptions,
  copy: OffsiteCopy,
): Promise<BucketRepair> {
  const examine = async (): Promise<IndexRange[]> => {
    const check = await checkLog(found, { ...options, repairIndex: false });
    return destroyedEntries(await excuseUnbegun(check, found, options.disk));
  };
  const damaged = await examine();
  if (damaged.length === 0) return { isRepaired: false, refusal: null };
  let problem = 'they do not fit the damaged files';
  const report = (what: string): void => {
    problem = what;
  };
  try {
    const isRepaired = await repairClosedLog(found, { ...options, copy, report }, damaged).catch(
      (error: unknown) => {
        if (![DiskError, DamageError, RestoreError].some((kind) => error instanceof kind)) throw error;
        report(messageOf(error));
        return false;
      },
    );
    for (const { firstIndex, lastIndex } of isRepaired ? await examine() : damaged) {
      if ((await copy.read(found.uid, firstIndex, lastIndex, 1)).length === 0) continue;
      return {
        isRepaired,
        refusal: `the bucket has entries that cannot be written here (${problem}): ${DOWNLOAD}`,
      };
    }
    return { isRepaired, refusal: null };
  } catch (error) {
    if (!(error instanceof OffsiteUnavailableError)) throw error;
    const remedy = `give this command the node's access to the bucket, or ${START_NODE}`;
    return {
      isRepaired: false,
      refusal: `the bucket may have the damaged entries (${error.message}): ${remedy}`,
    };
  }
}

/**
 * Returns the entries that the remedy would give up, except for a lost end. A log that ends before the bucket's copy
 * is downloaded at startup.
 */
function destroyedEntries({ report, accepted, deleted, lacksEnd }: LogCheck): IndexRange[] {
  if (report === null || deleted) return [];
  // A log without any entry would continue after its snapshot, and would then look trimmed.
  if (report.lastIndex === 0 && lacksEnd) return [{ firstIndex: 1, lastIndex: Number.MAX_SAFE_INTEGER }];
  return report.damage.filter(
    (range) =>
      range.firstIndex <= range.lastIndex && range.lastIndex <= report.lastIndex && !accepted.includes(range),
  );
}
