// Repairs a log from the bucket before an operator accepts its loss.
//
// Invariant: a loss may be accepted only if the bucket was read and has none of the damaged entries. After the
// remedy, the node would upload the gap, and delete the objects that have them.
import { DiskError } from '../../../index/disk.ts';
import { type FoundLog, TRASH } from '../../../node/logs/files.ts';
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
const DOWNLOAD_DELETED = 'start the node with an empty --data-dir, which downloads the deleted log';

/** `copy` is read only if entries are damaged. */
export async function repairBeforeLoss(
  found: FoundLog,
  options: OfflineOptions,
  copy: OffsiteCopy,
): Promise<BucketRepair> {
  try {
    return await checkAndRepair(found, options, copy);
  } catch (error) {
    if (!(error instanceof OffsiteUnavailableError)) throw error;
    const remedy = `give this command the node's access to the bucket, or ${START_NODE}`;
    return {
      isRepaired: false,
      refusal: `the bucket may have the damaged entries (${error.message}): ${remedy}`,
    };
  }
}

/** Reads every entry of a closed log, and fetches the damaged ones. Rejects with OffsiteUnavailableError. */
export async function checkAndRepair(
  found: FoundLog,
  options: OfflineOptions,
  copy: OffsiteCopy,
): Promise<BucketRepair & { readonly lacksEntries: boolean }> {
  const examine = async (): Promise<IndexRange[]> => {
    const check = await checkLog(found, { ...options, repairIndex: false });
    return destroyedEntries(await excuseUnbegun(check, found, options.disk));
  };
  const damaged = await examine();
  if (damaged.length === 0) return { isRepaired: false, lacksEntries: false, refusal: null };
  let problem = 'they do not fit the damaged files';
  const report = (what: string): void => {
    problem = what;
  };
  const isRepaired = await repairClosedLog(found, { ...options, copy, report }, damaged).catch(
    (error: unknown) => {
      if (![DiskError, DamageError, RestoreError].some((kind) => error instanceof kind)) throw error;
      report(messageOf(error));
      return false;
    },
  );
  const remaining = isRepaired ? await examine() : damaged;
  for (const { firstIndex, lastIndex } of remaining) {
    if ((await copy.read(found.uid, firstIndex, lastIndex, 1)).length === 0) continue;
    const remedy = found.folder.startsWith(`${TRASH}/`) ? DOWNLOAD_DELETED : DOWNLOAD;
    const refusal = `the bucket has entries that cannot be written here (${problem}): ${remedy}`;
    return { isRepaired, lacksEntries: true, refusal };
  }
  return { isRepaired, lacksEntries: remaining.length > 0, refusal: null };
}

/**
 * Returns the entries that the remedy would give up. A lost end usually does not count, because a log that ends before
 * the bucket's copy is downloaded at startup.
 */
function destroyedEntries({ report, accepted, deleted, lacksEnd }: LogCheck): IndexRange[] {
  if (report === null) return [];
  const { damage, lastIndex } = report;
  const ranges = damage.filter(
    (range) =>
      range.firstIndex <= range.lastIndex && range.lastIndex <= lastIndex && !accepted.includes(range),
  );
  // Startup downloads no deleted log. A log without any entry would continue after its snapshot, and look trimmed.
  const losesEnd = lacksEnd && (deleted || lastIndex === 0);
  return losesEnd ? [...ranges, { firstIndex: lastIndex + 1, lastIndex: Number.MAX_SAFE_INTEGER }] : ranges;
}
