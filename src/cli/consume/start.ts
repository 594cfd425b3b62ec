// Finds where a read starts without downloading a batch, which can take a minute on a slow link.
import type { Client, FetchResult, ReadFrom } from '../../client/client.ts';

/**
 * The result's `committedEnd` includes every record that was acknowledged before the call. Its `lastTerm` is that of
 * the record before the start, and is known only if the read starts at the log's end.
 */
export async function findStart(client: Client, log: string, from: ReadFrom): Promise<FetchResult> {
  const end = await client.fetch(log, { from: 'next', maxBytes: 1, linearizable: true });
  const at = (startOffset: number): FetchResult =>
    startOffset === end.startOffset ? end : { ...end, startOffset, lastTerm: undefined };
  if (typeof from === 'string') return from === 'next' ? end : at(end.logStart);
  if ('time' in from) return at((await client.findOffset(log, from.time)).offset);
  const startOffset =
    'offset' in from ? from.offset : ((await client.positions.get(log, from.position)) ?? -1);
  if (startOffset >= end.logStart && startOffset <= end.committedEnd) return at(startOffset);
  // The server explains why the start is invalid.
  return { ...(await client.fetch(log, { from, maxBytes: 1, linearizable: true })), lastTerm: undefined };
}
