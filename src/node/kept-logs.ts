// What a directory would lose by joining a cluster, whose nodes do not know its logs. A first start without
// `--join` makes an empty `default`, which nobody misses; everything else is kept, and the join refused.
import type { Disk } from '../index/disk.ts';
import { LOGS } from './files.ts';
import { checkLog, findLogs } from './offline.ts';
import { forgetLogs } from './trash.ts';

/** The name of a log that must not be forgotten; '' = there is none. Rejects with DiskError. */
export async function findKeptLog(disk: Disk, yieldTurn: () => Promise<void>): Promise<string> {
  if (!(await disk.exists(LOGS))) return '';
  for (const log of await findLogs(disk)) {
    const name = typeof log.descriptor === 'string' ? log.uid : log.descriptor.name;
    if (name !== 'default' || !log.folder.startsWith(LOGS)) return name;
    const { report } = await checkLog(log, { disk, yieldTurn, repairIndex: false, progress: () => {} });
    if (report?.nextOffset !== 0) return name;
  }
  return '';
}

/** For a directory in which `findKeptLog` has found nothing. Rejects with DiskError. */
export async function forgetEmptyDefault(disk: Disk): Promise<void> {
  if (!(await disk.exists(LOGS))) return;
  const uids = (await findLogs(disk)).map(({ uid }) => uid);
  if (uids.length > 0) await forgetLogs(disk, uids);
}
