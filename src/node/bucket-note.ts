// A data directory that is shipped to a bucket says so in this file, which src/bucket reads and writes.
import type { Disk } from '../index/disk.ts';
import { IdentityError } from './identity.ts';

export const BUCKET_NOTE = 'bucket.json';

export const HOW_TO_LEAVE =
  'To go on elsewhere, copy it with "sidelog backup" and "sidelog restore", which gives its logs new log_uids';

/** Without its bucket a directory would give out offsets that a successor gives out, too. */
export async function refuseWithoutBucket(disk: Disk): Promise<void> {
  if (!(await disk.exists(BUCKET_NOTE))) return;
  const problem = `the data directory belongs to the bucket that ${BUCKET_NOTE} names: give that --bucket`;
  throw new IdentityError(`${problem}. ${HOW_TO_LEAVE}`);
}
