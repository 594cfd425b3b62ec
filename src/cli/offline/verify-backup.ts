// What `sidelog verify` checks in a backup, apart from the logs' own files: the backup must have every log of its manifest,
// up to the recorded end.
import { Catalog } from '../../catalog/catalog.ts';
import { type Disk, readWholeFile } from '../../index/disk.ts';
import type { LogCheck } from '../../node/offline.ts';
import { messageOf } from '../../segment/damage.ts';
import { CATALOG, MANIFEST, MANIFEST_SIZE_MAX, type Manifest } from './manifest.ts';

export interface BackupFault {
  readonly log: string;
  readonly message: string;
}

/** `checks` are the results for all logs in the backup's folder. */
export async function faultsOfBackup(
  disk: Disk,
  manifest: Manifest,
  checks: readonly LogCheck[],
): Promise<BackupFault[]> {
  const faults = manifest.faults.map((fault) => ({
    log: '',
    message: `when the backup was taken: ${fault}`,
  }));
  const byUid = new Map(checks.map((check) => [check.uid, check]));
  for (const { log, logUid, lastIndex } of manifest.logs) {
    const report = byUid.get(logUid)?.report;
    if (report === undefined) faults.push({ log, message: `the folder of log "${log}" is missing` });
    // The manifest of a damaged replica that was set aside has no end.
    else if (report !== null && report.lastIndex !== (lastIndex ?? report.lastIndex)) {
      faults.push({ log, message: `log "${log}" does not end where ${MANIFEST} says` });
    }
  }
  try {
    if (manifest.part !== undefined) Catalog.decode(await readWholeFile(disk, CATALOG, MANIFEST_SIZE_MAX));
  } catch (error) {
    faults.push({
      log: '',
      message: `${CATALOG}: ${messageOf(error)}; this backup cannot be combined with others`,
    });
  }
  return faults;
}
