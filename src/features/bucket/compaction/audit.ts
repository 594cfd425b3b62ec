// Finds the objects that the next startup would need and that are gone, for example because of a lifecycle rule.
import type { Base } from '../format/contents.ts';
import { BASES, baseKey, FENCE_SIZE, PACKS, packKey, RUNS } from '../format/objects.ts';
import type { Requests } from '../requests.ts';

/** Resolves with the missing or archived keys among the base, its runs and the packs up to `lastPack`. */
export async function findMissing(
  requests: Requests,
  base: Base | null,
  lastPack: number,
): Promise<string[]> {
  const baseNumber = base?.number ?? 0;
  const packs = Array.from({ length: lastPack - baseNumber }, (_, i) => packKey(baseNumber + 1 + i));
  const missing = await Promise.all([
    base === null ? [] : requests.findUnreadable([baseKey(baseNumber)], BASES, baseKey(baseNumber - 1)),
    requests.findUnreadable(base?.runs.map(({ key }) => key) ?? [], RUNS),
    requests.findUnreadable(packs, PACKS, packKey(baseNumber)),
  ]);
  return missing.flat();
}

/**
 * Resolves with the time at which `base` was written, by the store's clock, if older objects that it replaces
 * still await deletion. Otherwise resolves with null.
 */
export async function unsweptSinceMs(requests: Requests, base: Base): Promise<number | null> {
  const bases = await requests.list(BASES);
  const modifiedMs = bases.find(({ key }) => key === baseKey(base.number))?.modifiedMs ?? null;
  if (bases.some(({ key }) => key < baseKey(base.number))) return modifiedMs;
  for await (const packs of requests.scan(PACKS)) {
    if (packs.some(({ key, size }) => key <= packKey(base.number) && size !== FENCE_SIZE)) return modifiedMs;
  }
  return null;
}
