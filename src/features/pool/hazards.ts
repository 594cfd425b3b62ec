// Decides whether a pool is new and has a hazard (../bucket/start/hazards.ts). The prefix of a starting instance is
// always empty, so only the whole pool shows whether it has been used.
import type { Requests } from '../bucket/requests.ts';
import { type AcceptedHazards, findExpiryHazard, findHazard } from '../bucket/start/hazards.ts';
import type { ObjectStore } from '../bucket/store.ts';

const INSTANCES = 'instances/';
export const POOL_FOLDERS = [INSTANCES, 'markers/'];
/** Every instance leaves a fence. The test object of another instance that is starting does not count. */
const INSTANCE_DATA = /^instances\/[^/]+\/(bases|packs|runs)\//;
const LISTED_OBJECTS = 1000;

/** `requests` belongs to an instance that has not written its fence yet. Rejects like a request. */
export async function findHazardOfNewPool(
  requests: Requests,
  accepted: AcceptedHazards,
  pool: ObjectStore,
): Promise<string | null> {
  const hazard =
    (await findHazard(requests, accepted)) ??
    (await findExpiryHazard(requests, accepted, POOL_FOLDERS, pool));
  if (hazard === null) return null;
  const objects = await requests.send('list', () => pool.list(INSTANCES, undefined, LISTED_OBJECTS));
  return objects.some(({ key }) => INSTANCE_DATA.test(key)) ? null : hazard;
}
