// Tests whether a store's conditional create excludes a second writer. Some stores accept the condition but
// ignore it. Others check it before the write, not atomically, so two creates can succeed. On such a store,
// two nodes would both ack writes.
import { ignoreError } from '../../../wire/errors.ts';
import { BucketError } from '../errors.ts';
import { CHECKS } from '../format/objects.ts';
import { newId } from '../ports.ts';
import { RETRY_BRIEFLY, Requests, type Traffic } from '../requests.ts';
import { type CreateOutcome, StoreError } from '../store.ts';

const RACERS = 4;

/**
 * Runs the test, and also reports whether deletes are permitted. Rejects with BucketError if the store fails
 * the test, or with StoreError.
 */
export function checkStore({ traffic, retryPolicy }: Requests): Promise<{ mayDelete: boolean }> {
  return traffic.repeat(retryPolicy, async () => {
    // Use a new key for each attempt, because the creates of a failed attempt may still arrive.
    const key = CHECKS + newId(traffic.ports);
    const problem = await findProblem(traffic, key);
    const mayDelete = await new Requests(traffic, RETRY_BRIEFLY)
      .delete(key)
      .then(() => true, ignoreError(StoreError, false));
    if (problem === null) return { mayDelete };
    throw new BucketError(
      `this store cannot keep a second writer out: ${problem}. Use one that honors "If-None-Match: *" on ` +
        'PUT, such as Amazon S3, MinIO or SeaweedFS',
    );
  });
}

/** Returns a description of how the store failed the test, or null if it passed. */
async function findProblem(traffic: Traffic, key: string): Promise<string | null> {
  const create = (racer: number): Promise<CreateOutcome> =>
    traffic.once('create', (store) => store.create(key, Buffer.of(racer)));
  const results = await Promise.allSettled(Array.from({ length: RACERS }, (_, racer) => create(racer)));
  const winners = results.flatMap((result, racer) =>
    result.status === 'fulfilled' && result.value === 'created' ? [racer] : [],
  );
  if (winners.length > 1) return `${winners.length} of ${RACERS} racing creates of one key succeeded`;
  // A losing create may get a conflict error, which leaves its outcome unknown. If no create succeeded, the
  // test is inconclusive.
  const failed = results.find((result) => result.status === 'rejected');
  if (winners.length === 0 && failed !== undefined) throw failed.reason;
  if (winners.length === 0) return 'it refused to create a key that was free';
  if ((await create(RACERS)) === 'created') return 'a second create of one key succeeded';
  const stored = await traffic.once('get', (store) => store.get(key));
  if (stored?.length !== 1 || stored[0] !== winners[0])
    return 'it did not return the object that was created';
  // A narrow policy can make the store deny reads of missing keys, which a node relies on.
  const absent = await traffic.once('get', (store) => store.get(`${key}-absent`));
  if (absent !== null) return 'it returned an object that was never created';
  const listed = await traffic.once('list', (store) => store.list(key));
  return listed.length === 1 ? null : 'it did not list the object that was created';
}
