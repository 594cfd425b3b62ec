// Repairs the damaged logs of a data directory before it takes over its bucket. Otherwise the damage would make the
// directory look outdated, and the download would displace the records that only the disk has.
import { DiskError } from '../../../index/disk.ts';
import { LogFiles } from '../../../node/logs/files.ts';
import { RestoreError } from '../../../node/logs/restore.ts';
import { OffsiteUnavailableError } from '../../../replica/offsite.ts';
import { DamageError, messageOf } from '../../../segment/damage.ts';
import { BucketError } from '../errors.ts';
import { hasUnknownEnd, takeInventory } from '../local/inventory.ts';
import type { LocalDirectory } from '../start/standing.ts';
import type { Takeover } from '../start/takeover.ts';
import { BucketCopy } from './bucket-copy.ts';
import { repairClosedLog } from './closed-log.ts';

/** Resolves with the state of the directory afterwards. Rejects with DiskError, or any error from the requests. */
export async function repairAtStartup({ ports, requests, local }: Takeover): Promise<LocalDirectory> {
  const { logs, faults } = local.inventory;
  const skipped = logs.filter((log) => hasUnknownEnd(log) || log.isDamaged !== true);
  if (local.note.current === null || (faults.length === 0 && skipped.length === logs.length)) return local;
  const skippedUids = new Set(skipped.map(({ descriptor }) => descriptor.uid));
  const copy = new BucketCopy(requests.traffic, ports.disk, requests.retryPolicy);
  for (const found of await new LogFiles(ports.disk).look()) {
    const { descriptor, uid } = found;
    if (typeof descriptor === 'string' || descriptor.deletedMs !== undefined || skippedUids.has(uid))
      continue;
    const log = descriptor.name;
    const report = (reason: string): void => ports.logEvent('warn', 'repair has failed', { log, reason });
    try {
      if (await repairClosedLog(found, { ...ports, copy, report }))
        ports.logEvent('info', 'damage repaired', { log });
    } catch (error) {
      const cause = error instanceof OffsiteUnavailableError ? error.cause : error;
      // The takeover handles a log that stays damaged, and a bucket that another node has written.
      if (![BucketError, DiskError, DamageError, RestoreError].some((kind) => cause instanceof kind))
        throw cause;
      report(messageOf(error));
    }
  }
  return { ...local, inventory: await takeInventory(ports) };
}
