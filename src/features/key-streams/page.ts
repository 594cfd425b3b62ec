// Collects the appends that follow an offset of a stream.
//
// Invariant: each append in a page names the end of the previous one, and the first names the requested offset.
// A page therefore has no gap, whatever the log has trimmed.
import { KEY_PAGE_BYTES_MAX } from '../../wire/keys.ts';
import type { KeySearch } from '../key-index/search.ts';
import { decodeChange, endOffsetOf, isStreamBatch } from './format.ts';
import { KeyOutcome, type ReadResponse } from './operations.ts';

export type Page = Pick<ReadResponse, 'outcome' | 'offset' | 'nextOffset' | 'searchedTo' | 'batches'>;

interface PageRange {
  /** The reader's offset in the stream. */
  readonly offset: number;
  /** The log offset at which the search begins. */
  readonly searchFrom: number;
  /** The end of the stream. */
  readonly end: number;
}

export function emptyPage(outcome: number, offset: number): Page {
  return { outcome, offset, nextOffset: offset, searchedTo: offset, batches: [] };
}

/** The page may be empty although the stream has more data, because markers count toward its size. */
export async function readPage(
  search: KeySearch,
  logUid: Buffer,
  { offset, searchFrom, end }: PageRange,
): Promise<Page> {
  const batches: Buffer[] = [];
  let nextOffset = offset;
  let searchedTo = searchFrom;
  let bytes = 0;
  const page = (): Page => ({ outcome: KeyOutcome.OK, offset, nextOffset, searchedTo, batches });
  const endAtGap = (resumeOffset: number): Page => {
    if (batches.length > 0) return page();
    return emptyPage(resumeOffset > offset ? KeyOutcome.TRIMMED : KeyOutcome.BAD_OFFSET, resumeOffset);
  };
  while (searchedTo < end) {
    const { rows, reached } = await search.stepForward(searchedTo, end);
    let aheadEnd = 0;
    for (const [number, row] of rows.entries()) {
      if (row.offset < searchedTo) continue;
      if (bytes > 0 && bytes + row.size > KEY_PAGE_BYTES_MAX) return page();
      if (number >= aheadEnd) aheadEnd = await search.readAhead(rows, number, rows.length);
      const batch = (await search.verify(row))?.batch;
      if (batch === undefined) continue;
      const change = isStreamBatch(batch) ? decodeChange(batch, logUid) : null;
      if (change !== null && change.previousEnd !== nextOffset) return endAtGap(change.previousEnd);
      bytes += batch.length;
      searchedTo = endOffsetOf(batch);
      if (change?.stream.end !== searchedTo) continue;
      batches.push(batch);
      nextOffset = searchedTo;
    }
    searchedTo = Math.max(searchedTo, reached);
  }
  return nextOffset === end ? page() : endAtGap(end);
}
