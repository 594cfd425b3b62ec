// The status notes and the metrics of key indexes. Each node reports its own replicas.
import type { KeyIndexStats } from '../../features/key-index/stats.ts';
import type { MetricsText } from '../metrics/text.ts';

export interface KeyIndexWork {
  readonly keyIndex: { stats(): KeyIndexStats[]; readonly memoryBytes: number };
}

/** Returns one sentence for each index that is incomplete. */
export function keyIndexNotes({ keyIndex }: KeyIndexWork): string[] {
  return keyIndex.stats().flatMap(({ log, indexedEnd, committedEnd, error }) => {
    if (indexedEnd >= committedEnd) return [];
    const state = error === null ? 'is being built' : `cannot be built (${error})`;
    return [`the key index of ${log} ${state}: it has reached offset ${indexedEnd} of ${committedEnd}`];
  });
}

export function addKeyIndexes(text: MetricsText, { keyIndex }: KeyIndexWork): void {
  const indexes = keyIndex.stats();
  const lag = 'sidelog_key_index_lag_records';
  text.metric(lag, 'gauge', 'Committed records of an open log that its key index does not cover yet.');
  for (const { log, indexedEnd, committedEnd } of indexes)
    text.sample(lag, committedEnd - indexedEnd, { log });
  const bytes = 'sidelog_key_index_bytes';
  text.metric(bytes, 'gauge', 'Size of the key index files of an open log.');
  for (const { log, diskBytes } of indexes) text.sample(bytes, diskBytes, { log });
  const memory = 'sidelog_key_index_memory_bytes';
  text.single(memory, 'gauge', 'Memory that all key indexes use.', keyIndex.memoryBytes);
}
