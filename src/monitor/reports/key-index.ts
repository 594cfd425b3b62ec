// The report of key indexes. Each node reports its own replicas.
import type { KeyIndexStats } from '../../features/key-index/stats.ts';
import { metricsOf } from '../metrics/table.ts';
import type { Report, Warning } from '../report.ts';
import type { SidecarFacts } from '../status.ts';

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

const METRICS = metricsOf(({ work: { keyIndex } }: SidecarFacts) => ({ keyIndex, indexes: keyIndex.stats() }))
  .gauge(
    'sidelog_key_index_memory_bytes',
    'Memory that all key indexes use.',
    ({ keyIndex }) => keyIndex.memoryBytes,
  )
  .per(['log'], ({ indexes }) => indexes)
  .gauge(
    'sidelog_key_index_lag_records',
    'Committed records of an open log that its key index does not cover yet.',
    ({ committedEnd, indexedEnd }) => committedEnd - indexedEnd,
  )
  .gauge(
    'sidelog_key_index_bytes',
    'Size of the key index files of an open log.',
    ({ diskBytes }) => diskBytes,
  );

const INCOMPLETE: Warning = {
  phrases: ['the key index of'],
  explanation:
    'The index does not cover the whole log yet. Wait for the build, or fix the error in the message.',
  notes: ({ work }) => keyIndexNotes(work),
};

export const KEY_INDEX_REPORT: Report = { metrics: METRICS, warnings: [INCOMPLETE] };
