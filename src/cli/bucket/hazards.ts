// The part of `sidelog bucket check` that looks for hazards in the bucket's settings.
import { BucketError } from '../../features/bucket/errors.ts';
import type { Requests } from '../../features/bucket/requests.ts';
import {
  type AcceptedHazards,
  findExpiryHazard,
  findRegionHazard,
  NODE_FOLDERS,
} from '../../features/bucket/start/hazards.ts';
import { StoreError } from '../../features/bucket/store.ts';
import { POOL_FOLDERS } from '../../features/pool/hazards.ts';
import { environmentName, flagName, TRUE_WORDS } from '../../start/config.ts';
import { ignoreError } from '../../wire/errors.ts';
import type { OptionValues } from '../command.ts';
import { warn } from './open-store.ts';

/** The command does not know whether the prefix is meant for a node or for a pool. */
const FOLDERS = [...NODE_FOLDERS, ...POOL_FOLDERS];
/** A larger object is probably not sidelog's. */
const SAMPLE_SIZE_MAX = 64 * 1024 * 1024;

/** Rejects with BucketError or StoreError. */
export async function checkHazards(requests: Requests, values: OptionValues): Promise<void> {
  const isSet = (key: keyof AcceptedHazards): boolean =>
    values[flagName(key)] === true ||
    TRUE_WORDS.includes(process.env[environmentName(key)]?.toLowerCase() ?? '');
  const accepted = {
    bucketAllowExpiry: isSet('bucketAllowExpiry'),
    bucketSameRegion: isSet('bucketSameRegion'),
  };
  const hasData = await sampleFolders(requests);
  const expiry = await findExpiryHazard(requests, accepted, FOLDERS);
  if (expiry !== null) throw new BucketError(expiry);
  const region = await findRegionHazard(requests, accepted);
  if (region === null) return;
  if (!hasData) throw new BucketError(region);
  warn(region);
}

/**
 * Reads one object of each folder, because the response shows a rule for that folder even if the credentials may
 * not read the rules. Returns true if there was any object.
 */
async function sampleFolders(requests: Requests): Promise<boolean> {
  let hasData = false;
  for (const folder of FOLDERS) {
    const [first] = await requests.send('list', (store) => store.list(folder, undefined, 1));
    if (first === undefined) continue;
    hasData = true;
    // The object may be another program's, with an encryption key that these credentials cannot use.
    if (first.size <= SAMPLE_SIZE_MAX) await requests.exists(first.key).catch(ignoreError(StoreError, false));
  }
  return hasData;
}
