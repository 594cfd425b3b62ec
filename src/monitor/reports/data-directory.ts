// The report of the disk space that the data directory occupies. It exceeds the size of the records by the
// preallocated files, the indexes and the deleted logs.
import { formatSize } from '../../text/units.ts';
import { metricsOf } from '../metrics/table.ts';
import type { Report } from '../report.ts';
import type { SidecarFacts } from '../status.ts';

/** The summary mentions the age of a measurement that is at least this old. */
const AGE_SHOWN_MS = 5000;

/** Each part's label, and the entries of the data directory that belong to it. The first match counts. */
const PARTS = {
  logs: { label: 'logs with indexes and preallocation', entries: /^logs$/ },
  writeJournal: { label: 'write journal', entries: /^write-journal\./ },
  ballast: { label: 'ballast for a full disk', entries: /^ballast(\.\d+)?$/ },
  trash: { label: 'trash', entries: /^trash$/ },
  setAside: { label: 'set-aside replicas', entries: /^set-aside$/ },
  other: { label: 'other', entries: /^/ },
} as const;

type Part = keyof typeof PARTS;
const PART_NAMES = Object.keys(PARTS) as Part[];

interface DataDirectoryStatus {
  /** Allocated space, as `du` counts it. */
  readonly bytes: number;
  readonly usedBytes: Readonly<Record<Part, number>>;
  /** The time since the measurement began. */
  readonly ageMs: number;
}

export interface DataDirectoryFields {
  /** Null until the first measurement has finished. */
  readonly dataDirectory: DataDirectoryStatus | null;
}

function statusOf({ directoryUsage }: SidecarFacts): DataDirectoryStatus | null {
  if (directoryUsage === null) return null;
  const usedBytes = Object.fromEntries(PART_NAMES.map((part) => [part, 0])) as Record<Part, number>;
  let bytes = 0;
  for (const [name, size] of directoryUsage.entries) {
    usedBytes[PART_NAMES.find((part) => PARTS[part].entries.test(name))!] += size;
    bytes += size;
  }
  return { bytes, usedBytes, ageMs: directoryUsage.ageMs };
}

export const DATA_DIRECTORY_REPORT: Report<DataDirectoryFields> = {
  metrics: metricsOf((facts: SidecarFacts) => facts),
  fields: (facts) => ({ dataDirectory: statusOf(facts) }),
  summary({ dataDirectory }, format) {
    if (dataDirectory === null) return [['data directory', 'not measured yet; run the command again']];
    const { bytes, usedBytes, ageMs } = dataDirectory;
    const parts = PART_NAMES.filter((part) => usedBytes[part] > 0).map(
      (part) => `${PARTS[part].label} ${formatSize(usedBytes[part])}`,
    );
    const age = ageMs < AGE_SHOWN_MS ? '' : `, measured ${format.age(ageMs)} ago`;
    return [['data directory', `${formatSize(bytes)}${age} (${parts.join(', ')})`]];
  },
};
