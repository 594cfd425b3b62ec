// Finds the settings of a bucket under which acknowledged records can be lost, although the store passes the
// test in store-check.ts.
//
// Invariant: a hazard refuses only a prefix without data. Refusing another one would stop a running service, and
// would leave its objects to expire.
import { BASES, PACKS, RUNS } from '../format/objects.ts';
import type { Requests } from '../requests.ts';
import type { ObjectStore } from '../store.ts';

export const NODE_FOLDERS = [BASES, PACKS, RUNS];

/** The settings with which the user accepts a hazard. */
export interface AcceptedHazards {
  readonly bucketAllowExpiry: boolean;
  readonly bucketSameRegion: boolean;
}

/** Describes a lifecycle rule that expires objects in the folders, or returns null. Rejects like a request. */
export async function findExpiryHazard(
  requests: Requests,
  accepted: AcceptedHazards,
  folders: readonly string[],
  store: ObjectStore = requests.traffic.ports.store,
): Promise<string | null> {
  if (accepted.bucketAllowExpiry) return null;
  const expiry = await requests.send('get', () => store.findExpiry(folders));
  if (expiry === null) return null;
  return (
    `${expiry.description}, so acknowledged records can be lost: ` +
    'exclude the prefix from the rule, or accept that risk with --bucket-allow-expiry'
  );
}

/** Describes a store that excludes a second writer only within a region, or returns null. Rejects like a request. */
export async function findRegionHazard(
  requests: Requests,
  accepted: AcceptedHazards,
): Promise<string | null> {
  if (
    accepted.bucketSameRegion ||
    !(await requests.send('get', (store) => store.isConsistentOnlyPerRegion()))
  )
    return null;
  return (
    'a global or dual-region bucket of Tigris cannot exclude a writer in another region, so acknowledged records ' +
    'can be lost: use a single-region or multi-region bucket, or set --bucket-same-region if all nodes run in one region'
  );
}

/** Describes the first hazard for the node that `requests` belongs to, or returns null. Rejects like a request. */
export async function findHazard(requests: Requests, accepted: AcceptedHazards): Promise<string | null> {
  return (await findExpiryHazard(requests, accepted, NODE_FOLDERS)) ?? findRegionHazard(requests, accepted);
}
