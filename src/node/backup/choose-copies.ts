// Chooses the copies from which `restore` combines the backups of several nodes of one cluster. Pure.
//
// A log gets the records of its newest copy, and the newest progress that is known to be older than the chosen end of
// every other log. A backup is a *witness* for that if it has the other log, and if it either has the same or later
// progress itself, or was taken from a running node after that progress was copied.
import type { CopiedLog } from './copy-logs.ts';
import { isJournalLog } from './progress.ts';

/** The largest assumed difference between the clocks of two hosts. */
export const CLOCK_SKEW_MS = 10_000;

export interface NodeBackup {
  readonly logs: readonly CopiedLog[];
  /** The uids of the logs whose copies are damaged. */
  readonly damagedUids: readonly string[];
  /** Whether its own progress is older than its own records. */
  readonly isOrdered: boolean;
  readonly isStale: boolean;
  /** No server ran on the directory, as on a disk snapshot, so its data is older than `beganMs`. */
  readonly isStopped?: boolean;
  readonly beganMs: number;
  readonly endedMs: number;
}

export interface Candidate<Backup> {
  readonly backup: Backup;
  readonly copy: CopiedLog;
}

export interface Choice<Backup> {
  readonly records: Candidate<Backup>;
  readonly progress: Candidate<Backup>;
  /** False if the progress may be later than the end of another log. */
  readonly isOrdered: boolean;
}

/** A damaged copy that has entries after the end of the log's newest intact copy. */
export interface DiscardedEnd {
  readonly damaged: CopiedLog;
  readonly intact: CopiedLog;
}

/** Omits the logs of which no backup has a copy. */
export function chooseCopies<Backup extends NodeBackup>(
  backups: readonly Backup[],
  uids: ReadonlySet<string>,
): Choice<Backup>[] {
  const logs = copiesOf(backups, uids).map(withoutDamaged);
  const isJournal = ([newest]: Candidate<Backup>[]): boolean => isJournalLog(newest!.copy.log);
  const others = logs.filter((log) => !isJournal(log));
  const holders = others.map((log) => holdersUpTo(log, log[0]!));
  const required = distinct(backups, holders);
  // The records of a journal log are its progress, so both come from one copy.
  const journals = logs.filter(isJournal).map((log) => {
    const choice = choose(backups, log, required);
    holders.push(holdersUpTo(log, choice.progress));
    return { ...choice, records: choice.progress };
  });
  const withJournals = distinct(backups, holders);
  return [...journals, ...others.map((log) => choose(backups, log, withJournals))];
}

/** Returns the logs that lose their newest entries, because `chooseCopies` prefers an intact copy. */
export function findDiscardedEnds(backups: readonly NodeBackup[], uids: ReadonlySet<string>): DiscardedEnd[] {
  return copiesOf(backups, uids).flatMap((log) => {
    const [newest, usable] = [log[0]!.copy, withoutDamaged(log)[0]!.copy];
    return compareEnds(newest, usable) > 0 ? { damaged: newest, intact: usable } : [];
  });
}

/** Returns the copies of each log, newest first. */
function copiesOf<Backup extends NodeBackup>(
  backups: readonly Backup[],
  uids: ReadonlySet<string>,
): Candidate<Backup>[][] {
  const byUid = new Map<string, Candidate<Backup>[]>();
  for (const backup of backups) {
    for (const copy of backup.logs.filter(({ logUid }) => uids.has(logUid))) {
      byUid.set(copy.logUid, [...(byUid.get(copy.logUid) ?? []), { backup, copy }]);
    }
  }
  return [...byUid.values()].map((log) => log.sort((a, b) => compareEnds(b.copy, a.copy)));
}

/** A damaged copy counts only if the log has no other. */
function withoutDamaged<Backup extends NodeBackup>(log: Candidate<Backup>[]): Candidate<Backup>[] {
  const intact = log.filter(({ backup, copy }) => !backup.damagedUids.includes(copy.logUid));
  return intact.length > 0 ? intact : log;
}

/** As in an election, the term counts first, because a deposed leader may have a longer, uncommitted tail. */
function compareEnds(a: CopiedLog, b: CopiedLog): number {
  return (a.lastTerm ?? 0) - (b.lastTerm ?? 0) || a.lastIndex - b.lastIndex;
}

/** Returns the backups whose copy of a log has no record that `chosen` lacks. */
function holdersUpTo<Backup>(log: readonly Candidate<Backup>[], chosen: Candidate<Backup>): Backup[] {
  return log.filter(({ copy }) => compareEnds(copy, chosen.copy) <= 0).map(({ backup }) => backup);
}

/** Many logs share the same holders, which keeps the choice linear in the number of logs. */
function distinct<Backup>(backups: readonly Backup[], sets: readonly Backup[][]): Backup[][] {
  const keyOf = (set: Backup[]): string => backups.map((backup) => Number(set.includes(backup))).join('');
  return [...new Map(sets.map((set) => [keyOf(set), set])).values()];
}

/** Each set of `required` has the holders of some log, and must contain a witness. */
function choose<Backup extends NodeBackup>(
  backups: readonly Backup[],
  log: readonly Candidate<Backup>[],
  required: readonly Backup[][],
): Choice<Backup> {
  const indexOf = ({ copy }: Candidate<Backup>): number => copy.progressIndex ?? 0;
  const isOrdered = (candidate: Candidate<Backup>): boolean => {
    const witnesses = backups.filter((backup) => {
      const hasProgress = log.some(
        (other) => other.backup === backup && indexOf(other) >= indexOf(candidate),
      );
      const isCurrent = !backup.isStale && backup.isStopped !== true;
      const isLater = isCurrent && backup.beganMs >= candidate.backup.endedMs + CLOCK_SKEW_MS;
      return (backup.isOrdered && hasProgress) || isLater;
    });
    return (
      indexOf(candidate) === 0 || required.every((set) => set.some((backup) => witnesses.includes(backup)))
    );
  };
  const records = log[0]!;
  // A copy from before the log's first consumer would silently lose its groups.
  const withConsumers = log.filter((candidate) => indexOf(candidate) > 0 || indexOf(records) === 0);
  // A disk snapshot may be days older than the records, so its progress would silently repeat days of work.
  const usable = withConsumers.filter((one) => !one.backup.isStopped || indexOf(one) >= indexOf(records));
  const progress = usable.sort((a, b) => indexOf(b) - indexOf(a)).find(isOrdered);
  return { records, progress: progress ?? records, isOrdered: progress !== undefined };
}
