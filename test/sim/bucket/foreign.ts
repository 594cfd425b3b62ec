// Objects under a node's prefix that the node did not write: an app's files, and the objects of other nodes whose
// prefixes are inside one of its folders.
import { FENCE_SIZE } from '../../../src/features/bucket/format/objects.ts';
import type { SimStore } from './sim-store.ts';

const FOLDERS = ['packs', 'runs', 'bases', 'checks', 'probes', 'releases', 'handovers', 'pauses'];
const AGE_MS = 3 * 86_400_000;
const HASH = 'c0ffee'.padEnd(32, '0');

/** Returns the keys. Most differ only slightly from a key of sidelog, with a low or a high number. */
export function addForeignObjects(store: SimStore): string[] {
  const numbers = ['2', '999999'].map((number) => number.padStart(20, '0'));
  const keys = FOLDERS.flatMap((folder) => {
    const hasId = ['runs', 'handovers', 'pauses'].includes(folder);
    const names = numbers.flatMap((number) => [
      hasId ? number : `${number}-${HASH}`,
      `${number}-1`,
      `${number}.bak`,
      `packs/${number}`,
      `runs/${number}-${HASH}`,
    ]);
    return [...names, HASH, `checks/${HASH}`, '2026/scan.pdf'].map((name) => `${folder}/${name}`);
  });
  for (const [i, key] of keys.entries()) {
    const size = key.endsWith(`/checks/${HASH}`) ? 1 : FENCE_SIZE + (i % 2);
    store.objects.set(key, { bytes: Buffer.alloc(size), modifiedMs: store.nowMs - AGE_MS });
  }
  return keys;
}
