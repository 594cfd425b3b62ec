// The report of the write journal, which lets many busy logs share one sync.
import { metricsOf } from '../metrics/table.ts';
import type { Report } from '../report.ts';
import type { SidecarFacts } from '../status.ts';

interface WriteJournalStatus {
  /** Whether busy logs share their syncs. The journal starts when the node first needs it. */
  readonly isRunning: boolean;
  /** Why the journal cannot take writes, or ''. */
  readonly reason: string;
  /** Whether the node has had enough concurrent syncs to need the journal. */
  readonly isNeeded: boolean;
  readonly frames: number;
  readonly writeGroups: number;
  readonly oldestCopyMs: number;
}

export interface WriteJournalFields {
  readonly writeJournal: WriteJournalStatus;
}

const METRICS = metricsOf(({ node }: SidecarFacts) => node.context.writeJournal)
  .gauge('sidelog_journal_running', '1 while the write journal is in use.', ({ isRunning }) => isRunning)
  .counter(
    'sidelog_journal_frames_total',
    'Frames synced in the write journal.',
    ({ counts }) => counts.frames,
  )
  .counter(
    'sidelog_journal_write_groups_total',
    'Write groups in those frames. Divide by the frames to get the groups that share one sync.',
    ({ counts }) => counts.groups,
  )
  .counter(
    'sidelog_journal_checkpoints_total',
    'Checkpoints of the write journal.',
    ({ counts }) => counts.checkpoints,
  )
  .gauge(
    'sidelog_journal_oldest_copy_seconds',
    'Age of the oldest copy of a record in the write journal; normally about 10 at most.',
    ({ oldestCopyMs }) => Math.round(oldestCopyMs) / 1000,
  );

function statusOf({ node }: SidecarFacts): WriteJournalStatus {
  const { isRunning, reason, isNeeded, counts, oldestCopyMs } = node.context.writeJournal;
  const figures = {
    frames: counts.frames,
    writeGroups: counts.groups,
    oldestCopyMs: Math.round(oldestCopyMs),
  };
  return { isRunning, reason, isNeeded, ...figures };
}

export const WRITE_JOURNAL_REPORT: Report<WriteJournalFields> = {
  metrics: METRICS,
  fields: (facts) => ({ writeJournal: statusOf(facts) }),
  summary({ writeJournal }) {
    if (!writeJournal.isNeeded) return [];
    const { reason, frames, writeGroups } = writeJournal;
    if (reason !== '') return [['journal', `each log syncs its own file, because ${reason}`]];
    return frames === 0 ? [] : [['journal', `${(writeGroups / frames).toFixed(1)} writes share one sync`]];
  },
  warnings: [
    {
      phrases: ['the write journal must keep its copies: '],
      explanation:
        "A log's folder is missing, or its end is unknown, so the journal of an earlier run may have its last " +
        'records. Put the missing files back and restart the node, or accept the loss with `sidelog verify ' +
        '--accept-loss`. The node removes the journal once the replica is replaced or the log is purged.',
    },
    {
      phrases: ['each log syncs its own file'],
      explanation:
        'The node has many busy logs, but cannot use its write journal. Records are as durable as before, and ' +
        'appends are slower. After a disk error, repair the disk and restart the node. Never delete the journal.',
    },
  ],
};
