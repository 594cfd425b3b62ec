// Finds the logs that a data directory would lose by joining a cluster, which does not know them. A first
// startup without `--join` creates an empty `default` log, which is safe to discard. Any other log is kept,
// and the join is refused.
import type { Disk } from '../index/disk.ts';
import { JournalOverlay } from '../segment/write-journal/overlay.ts';
import { LOGS } from './logs/files.ts';
import { checkLog, findLogs } from './offline.ts';
import { forgetLogs } from './logs/trash.ts';

/**
 * Resolves with the name of a log that must not be discarded, or '' if there is none. Rejects with DiskError.
 */
export async function findKeptLog(disk: Disk, yieldTurn: () => Promise<void>): Promise<string> {
  if (!(await disk.exists(LOGS))) return '';
  for (const log of await findLogs(disk)) {
    const name = typeof log.descriptor === 'string' ? log.uid : log.descriptor.name;
    if (name !== 'default' || !log.folder.startsWith(LOGS)) return name;
    const options = { disk: new JournalOverlay(disk), yieldTurn, repairIndex: false, progress: () => {} };
    const { report } = await checkLog(log, options);
    if (report?.nextOffset !== 0) return name;
  }
  return '';
}

/** Discards the empty `default` log. Call it only if `findKeptLog` found nothing. Rejects with DiskError. */
export async function forgetEmptyDefault(disk: Disk): Promise<void> {
  if (!(await disk.exists(LOGS))) return;
  const uids = (await findLogs(disk)).map(({ uid }) => uid);
  if (uids.length > 0) await forgetLogs(disk, uids);
}
