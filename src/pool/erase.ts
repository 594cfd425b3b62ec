// Deletes a prefix that is drained. It needs no node and reads no object, so anybody can go on after a crash.
//
// Invariant: the fences stay. An instance that only slept must still meet one.
import { FENCE_SIZE, PACKS } from '../bucket/format/objects.ts';
import { forEachAtOnce } from '../bucket/requests.ts';
import type { ObjectStore } from '../bucket/store.ts';
import { DRAINED_KEY } from './markers.ts';

const DELETES_AT_ONCE = 16;

/** Rejects with StoreError. */
export async function eraseData(store: ObjectStore): Promise<void> {
  const objects = await store.list('');
  const data = objects.filter(({ key, size }) => {
    const isFence = key.startsWith(PACKS) && size === FENCE_SIZE;
    return !isFence && key !== DRAINED_KEY;
  });
  await forEachAtOnce(data, DELETES_AT_ONCE, ({ key }) => store.delete(key));
}
