// Follows the continuation tokens of a listing.
//
// A store may return any number of empty pages while it scans soft-deleted objects or delete markers. Only a
// token that repeats proves that a listing will never end.
import { type StoredObject, StoreError } from '../../store.ts';
import type { Call } from './client.ts';

export interface PageRequest {
  readonly prefix: string;
  /** A hint. The page may also contain keys up to and including this one. */
  readonly after: string | undefined;
  /** Null for the first page. */
  readonly token: string | null;
}

export interface Page<Item = StoredObject> {
  readonly objects: readonly Item[];
  /** Requests the next page. Null on the last page. */
  readonly token: string | null;
}

/** Yields `first` and the pages after it. Rejects with StoreError. */
export async function* pagesFrom<Item>(
  call: Call,
  first: Page<Item>,
  next: (token: string) => Promise<Page<Item>>,
): AsyncGenerator<Page<Item>> {
  // Brent's algorithm finds a cycle of any length, and remembers only the token of page 1, 2, 4, 8 and so on.
  let remembered: string | null = null;
  for (let page = first, count = 1; ; count++) {
    yield page;
    const { token } = page;
    if (token === null) return;
    if (token === remembered) {
      throw new StoreError('refused', `${call.what}: the store repeats a continuation token of the listing`);
    }
    if (Number.isInteger(Math.log2(count))) remembered = token;
    page = await next(token);
  }
}
