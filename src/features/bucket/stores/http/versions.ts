// Finds the old versions in a store's listings of all versions.
import type { OldVersion } from '../../store.ts';
import type { Page } from './pages.ts';

export interface ListedVersion {
  readonly key: string;
  readonly id: string;
  readonly state: 'current' | 'old' | 'delete-marker' | 'soft-deleted';
}

/**
 * Merges the listings, each of which has its pages in the order of the keys. A listing is read until it has
 * `enough` old versions after `after`, not counting those of a key that may continue on the next page.
 */
export async function oldVersionsOf(
  listings: readonly AsyncIterable<Page<ListedVersion>>[],
  after: string,
  enough: number,
): Promise<OldVersion[]> {
  const old: ListedVersion[] = [];
  const currentKeys = new Set<string>();
  /** The first key that one of the listings has not covered completely. */
  let end: string | null = null;
  for (const listing of listings) {
    const own: ListedVersion[] = [];
    for await (const { objects, token } of listing) {
      let lastKey = '';
      for (const version of objects) {
        if (version.key > lastKey) lastKey = version.key;
        if (version.key <= after) continue;
        if (version.state === 'current') currentKeys.add(version.key);
        else own.push(version);
      }
      if (token === null || own.length < enough) continue;
      if (own.filter(({ key }) => key < lastKey).length < enough) continue;
      if (end === null || lastKey < end) end = lastKey;
      break;
    }
    for (const version of own) old.push(version);
  }
  return old
    .filter(({ key }) => end === null || key < end)
    .map(({ key, id, state }) => ({
      key,
      id,
      isDeleteMarker: state === 'delete-marker',
      isSoftDeleted: state === 'soft-deleted',
      hasCurrent: currentKeys.has(key),
    }))
    .sort(byKeyWithMarkersLast);
}

function byKeyWithMarkersLast(a: OldVersion, b: OldVersion): number {
  if (a.key !== b.key) return a.key < b.key ? -1 : 1;
  return Number(a.isDeleteMarker) - Number(b.isDeleteMarker);
}
