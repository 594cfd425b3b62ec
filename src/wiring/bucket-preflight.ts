// Checks that a node could serve its logs before it fences the owner. A node that fails after its fence leaves
// nobody serving.
import type { Preflight } from '../features/bucket/ports.ts';
import type { Requests } from '../features/bucket/requests.ts';
import { findHazard } from '../features/bucket/start/hazards.ts';
import { openStore } from '../features/bucket/stores/open.ts';
import { findHazardOfNewPool } from '../features/pool/hazards.ts';
import type { Forward } from '../features/forwards/upstream.ts';
import type { Disk } from '../index/disk.ts';
import { defaultReserve } from '../node/disk/space.ts';
import { asFirstPartition, type LogDescriptor } from '../replica/settings.ts';
import { SettingError, type Settings } from '../start/config.ts';
import { StartError } from '../start/start-checks.ts';
import { formatSize } from '../text/units.ts';

/** The check rejects with SettingError, StartError, DiskError or the error of a request. */
export function preflightOf(settings: Settings, forwards: readonly Forward[], disk: Disk): Preflight {
  return async (logs, wasDownloaded, emptyPrefix) => {
    if (forwards.length > 0) await checkForwards(forwards, logs);
    // Check the free space only after a download. A node that already has its data must be able to start on a
    // full disk, because only a running node can trim its logs.
    if (wasDownloaded && logs.length > 0) await checkSpace(settings, disk);
    if (emptyPrefix !== undefined) await refuseHazard(settings, emptyPrefix);
  };
}

async function refuseHazard(settings: Settings, requests: Requests): Promise<void> {
  if (settings.bucketPool === null) {
    const hazard = await findHazard(requests, settings);
    if (hazard !== null) throw new StartError(`--bucket ${requests.traffic.ports.store.url}: ${hazard}`);
    return;
  }
  // The store of an instance cannot reach the rest of the pool.
  const pool = await openStore(settings.bucketPool, process.env);
  const hazard = await findHazardOfNewPool(requests, settings, pool).finally(pool.close);
  if (hazard !== null) throw new StartError(`--bucket-pool ${pool.url}: ${hazard}`);
}

/** Rejects with SettingError if one of the logs cannot be used by its forward. */
export async function checkForwards(
  forwards: readonly Forward[],
  logs: readonly LogDescriptor[],
): Promise<void> {
  const { conflictWithLogs } = await import('../features/forwards/setup.ts');
  const named = logs.flatMap((log) => (log.settings.isGrown ? [log, asFirstPartition(log)] : log));
  const conflict = conflictWithLogs(
    forwards.map(({ settings }) => settings),
    (log) => named.find(({ name }) => name === log),
  );
  if (conflict !== '') throw new SettingError(conflict);
}

async function checkSpace({ dataDir, reserve, maxBatch }: Settings, disk: Disk): Promise<void> {
  const { freeBytes, totalBytes } = await disk.space();
  const reserveBytes = reserve ?? defaultReserve(totalBytes, maxBatch);
  // A total of 0 means that the file system does not report its size.
  if (totalBytes === 0 || freeBytes > reserveBytes) return;
  throw new StartError(
    `--data-dir ${dataDir} has ${formatSize(freeBytes)} free after the download, so the node would refuse all ` +
      `writes: use a larger disk, or a --reserve below ${formatSize(reserveBytes)}`,
  );
}
