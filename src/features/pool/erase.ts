// Deletes a drained prefix. This needs no node and reads no objects, so any process can resume it after a
// crash.
//
// Invariant: fences and foreign objects are never deleted. An instance that was only paused must still run into
// its fence when it resumes.
import { FENCE_SIZE, isOwnKey, PACKS } from '../bucket/format/objects.ts';
import { forEachAtOnce } from '../bucket/requests.ts';
import { type ObjectStore, StoreError } from '../bucket/store.ts';

const DELETES_AT_ONCE = 16;
const TRIES_MAX = 5;

/** Rejects with StoreError. If the store refuses to delete an object, the others are deleted first. */
export async function eraseData(store: ObjectStore): Promise<void> {
  const objects = await store.list('');
  const data = objects.filter(({ key, size }) => {
    const isFence = key.startsWith(PACKS) && size === FENCE_SIZE;
    return !isFence && isOwnKey(key);
  });
  let failure: StoreError | null = null;
  const deleteOrSkip = (key: string): Promise<void> =>
    deleteWithRetries(store, key).catch((error: unknown) => {
      if (!(error instanceof StoreError) || error.failure !== 'refused') throw error;
      failure ??= error;
    });
  await forEachAtOnce(data, DELETES_AT_ONCE, ({ key }) => deleteOrSkip(key));
  if (failure !== null) throw failure;
}

/**
 * Retries a failed delete immediately. Some of the thousands of requests will fail, and each failure would
 * otherwise delay the rest by a minute or more.
 */
async function deleteWithRetries(store: ObjectStore, key: string): Promise<void> {
  for (let tries = 1; ; tries++) {
    try {
      return await store.delete(key);
    } catch (error) {
      if (!(error instanceof StoreError) || error.failure === 'refused' || tries === TRIES_MAX) throw error;
    }
  }
}
