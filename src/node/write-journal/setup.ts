// Creates a node's write journal, and decides whether its files may exist.
import type { Disk } from '../../index/disk.ts';
import type { LogEvent } from '../../replica/context.ts';
import { type JournalPorts, type KeptJournal, WriteJournal } from '../../segment/write-journal/journal.ts';
import { type JournalLimits, journalLimits } from '../../segment/write-journal/limits.ts';
import { ignoreError } from '../../wire/errors.ts';
import { ACTIVE_VERSION_MIN } from '../active-version.ts';
import { findIdentity, IdentityError, versionOf } from '../identity.ts';
import type { MemoryBudget } from '../memory-budget.ts';
import type { Space } from '../disk/space.ts';

export interface JournalConfig {
  /** Whether another host may mount the data directory. */
  readonly isShared: boolean;
  /** The result of `replayWriteJournal`. */
  readonly kept: KeptJournal | null;
  readonly limits?: JournalLimits;
}

export interface JournalParts extends Omit<JournalPorts, 'obstacle' | 'isVersionStored' | 'onStop'> {
  readonly space: Pick<Space, 'freeBytes' | 'reserveBytes'>;
  readonly memoryBudget: MemoryBudget;
  readonly logEvent: LogEvent;
}

/** The journal's two files are created only if they leave as much again above the reserve. */
const FREE_FILE_SIZES_MIN = 4;

/** Without `config` the journal never starts, because the caller has not replayed an earlier one. */
export function createWriteJournal(parts: JournalParts, config: JournalConfig | undefined): WriteJournal {
  const { disk, space, memoryBudget, logEvent } = parts;
  const limits = config?.limits ?? journalLimits(memoryBudget.plan.bufferBytes);
  const obstacle = (): string => {
    if (config === undefined) return 'this node has no write journal';
    // The dirty pages of a paused server could later overwrite the records of the server that has replaced it.
    if (config.isShared) return 'the data directory may be on a shared file system';
    const hasRoom = space.freeBytes - space.reserveBytes >= FREE_FILE_SIZES_MIN * limits.fileBytes;
    return hasRoom ? '' : 'the disk is nearly full';
  };
  const onStop = (reason: string): void => logEvent('warn', 'write journal stopped', { reason });
  const ports = { ...parts, obstacle, isVersionStored: () => isVersionStored(disk), onStop };
  const journal = new WriteJournal(ports, limits);
  if (config?.kept) journal.keepEarlier(config.kept);
  memoryBudget.addHolder('journal', journal);
  return journal;
}

/** A cluster node runs its catalog before it has stored the version. Creating the files syncs the directory. */
async function isVersionStored(disk: Disk): Promise<boolean> {
  const identity = await findIdentity(disk).catch(ignoreError(IdentityError, null));
  return identity !== null && !identity.fresh && versionOf(identity) >= ACTIVE_VERSION_MIN;
}
