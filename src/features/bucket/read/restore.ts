// Implements `sidelog restore` from a bucket, without taking the bucket over. It writes nothing to the
// bucket, so the owner can keep running.
import { ACTIVE_VERSION_MAX } from '../../../node/active-version.ts';
import { LogFiles } from '../../../node/logs/files.ts';
import { acceptLossOf } from '../../../node/offline.ts';
import { LogListing } from '../../../node/remedy/listing.ts';
import { becomeRestored } from '../../../node/recover.ts';
import { BucketError, NoNodeError } from '../errors.ts';
import type { Ledger } from '../ledger.ts';
import { type BucketPorts, newId } from '../ports.ts';
import type { Requests } from '../requests.ts';
import { moveIn } from '../start/install.ts';
import { refuseNewerVersion } from '../start/standing.ts';
import { type ChainOptions, ifConfirmed, withChain } from './chain.ts';
import { Fill, INCOMING } from './fill.ts';
import { countRecords, type RestoredLog, salvage } from './salvage.ts';

export interface Restored {
  readonly ledger: Ledger;
  readonly logs: readonly RestoredLog[];
  /** One message for each piece of data that was skipped. */
  readonly faults: readonly string[];
}

/**
 * Restores the bucket onto an empty disk as a new node of a new cluster. The logs get new log_uids, as in a
 * restore from a backup. Rejects with BucketError, StoreError or DiskError.
 */
export async function restoreBucket(
  ports: BucketPorts,
  requests: Requests,
  acceptsLoss: boolean,
): Promise<Restored> {
  const { disk, yieldTurn } = ports;
  let faults: string[] = [];
  let fill: Fill;
  const options = async (): Promise<ChainOptions> => {
    faults = [];
    fill = await Fill.begin(disk);
    return acceptsLoss ? { fill, onLoss: ({ message }) => faults.push(message) } : { fill };
  };
  const download = async (): Promise<Ledger> => {
    const chain = await withChain(requests, options, ifConfirmed);
    const { ledger } = chain;
    // Runs without a base or a pack mean that those objects are lost.
    const isBare = acceptsLoss && ledger.number === 0 && faults.length === 0;
    if (faults.length > 0 || isBare) await salvage(requests, chain, fill);
    if (isBare && ledger.logs.size > 0) faults.push('all bases and packs are missing');
    if (ledger.node === null && ledger.logs.size === 0) {
      const fault = faults[0] ?? (ledger.isUploading ? 'its first upload is not finished' : undefined);
      throw fault === undefined ? new NoNodeError('it holds no node') : new BucketError(fault);
    }
    refuseNewerVersion(ledger);
    await fill.finish(ledger);
    return ledger;
  };
  const ledger = await download().catch(async (error: unknown) => {
    await disk.removeTree(INCOMING);
    throw error;
  });
  const files = new LogFiles(disk);
  await files.prepare();
  await moveIn(disk, ledger);
  const activeVersion = ledger.node?.activeVersion ?? ACTIVE_VERSION_MAX;
  const listing = new LogListing(disk);
  if (faults.length > 0)
    for (const found of await listing.logs())
      faults.push(...(await acceptLossOf(found, disk, yieldTurn, false, listing)));
  await becomeRestored(disk, false, () => newId(ports), activeVersion, ports.clock.wallMs());
  return { ledger, logs: countRecords(ledger, fill!), faults };
}
