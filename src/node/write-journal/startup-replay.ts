// Replays the write journal that a crash has left, before anything else reads the logs, and then removes it. The
// journal does not name its segments, so the replay looks at the newest segment of every log.
//
// Invariant: the journal is removed only after every segment that names it was replayed, and no log may still need
// it (needs.ts).
import { type Disk, DiskError, replaceFile } from '../../index/disk.ts';
import { SET_ASIDE } from '../../replica/catch-up/set-aside.ts';
import type { LogEvent } from '../../replica/context.ts';
import { messageOf } from '../../segment/damage.ts';
import { type JournalContents, readWriteJournal } from '../../segment/write-journal/contents.ts';
import { removeWriteJournal } from '../../segment/write-journal/files.ts';
import type { KeptJournal } from '../../segment/write-journal/journal.ts';
import { type ReplayOptions, replayInto } from '../../segment/write-journal/replay.ts';
import { LOGS, TRASH } from '../logs/files.ts';
import { logFoldersIn, newestSegments, whyNeeded } from './needs.ts';

const LOGS_AT_ONCE = 16;
const PROBE = 'probe.tmp';

interface Totals {
  segments: number;
  bytes: number;
  unknownEnds: number;
  /** Why a log could not be replayed, or ''. */
  failure: string;
}

/**
 * Resolves with null if the directory has no journal afterwards. Otherwise the logs that need the journal replay it
 * when they are opened. The directory must be locked, and no log may be open.
 */
export async function replayWriteJournal(
  disk: Disk,
  logEvent: LogEvent,
  options: ReplayOptions = {},
): Promise<KeptJournal | null> {
  try {
    const contents = await readOnWorkingDisk(disk);
    if (contents === null) return null;
    const { segments, bytes, unknownEnds, failure } = await replayAll(disk, contents, options);
    if (segments > 0) logEvent('info', 'write journal replayed', { logs: segments, bytes });
    if (contents.damage !== '' && segments + unknownEnds > 0)
      logEvent('error', 'write journal is corrupt', { reason: contents.damage, logs: unknownEnds });
    if (failure !== '') return { reason: failure, isStillNeeded: null };
    // A damaged journal may not know its own id.
    const journalId = contents.lastMissing === Infinity ? null : contents.journalId;
    const reason = await whyNeeded(disk, journalId);
    if (reason !== '') return { reason, isStillNeeded: () => isStillNeeded(disk, journalId) };
    await removeWriteJournal(disk);
    return null;
  } catch (error) {
    return { reason: reasonOf(error), isStillNeeded: null };
  }
}

/** A hole counts only if it is still unreadable after the volume has stored a write. Rejects with DiskError. */
async function readOnWorkingDisk(disk: Disk): Promise<JournalContents | null> {
  const contents = await readWriteJournal(disk);
  if (contents?.isUnreadable !== true) return contents;
  await replaceFile(disk, PROBE, Buffer.alloc(1));
  await disk.unlink(PROBE);
  return readWriteJournal(disk);
}

/** The node is running, so one check can miss a folder that is moved at that moment. */
async function isStillNeeded(disk: Disk, journalId: number | null): Promise<boolean> {
  return (await whyNeeded(disk, journalId)) !== '' || (await whyNeeded(disk, journalId)) !== '';
}

async function replayAll(disk: Disk, contents: JournalContents, options: ReplayOptions): Promise<Totals> {
  const totals: Totals = { segments: 0, bytes: 0, unknownEnds: 0, failure: '' };
  const folders = (await logFolders(disk)).values();
  const replayInTurn = async (): Promise<void> => {
    for (const folder of folders) {
      await replayLog(disk, folder, contents, options, totals).catch((error: unknown) => {
        totals.failure = reasonOf(error);
      });
    }
  };
  await Promise.all(Array.from({ length: LOGS_AT_ONCE }, replayInTurn));
  return totals;
}

/** A log whose sync has failed may have been deleted, replaced or set aside since. */
async function logFolders(disk: Disk): Promise<string[]> {
  const setAside = await logFoldersIn(disk, SET_ASIDE);
  // Release 0.8 moves the folder of a log that it cannot read directly into `set-aside/`.
  const folders = [...setAside];
  for (const root of [LOGS, TRASH, ...setAside.map((folder) => `${folder}/${LOGS}`)]) {
    for (const folder of await logFoldersIn(disk, root)) folders.push(folder);
  }
  return folders;
}

async function replayLog(
  disk: Disk,
  folder: string,
  contents: JournalContents,
  options: ReplayOptions,
  totals: Totals,
): Promise<void> {
  for (const path of await newestSegments(disk, folder)) {
    const plan = await replayInto(disk, path, contents, options);
    if (plan?.marks === null) totals.unknownEnds++;
    if (plan === null || plan.batches.length === 0) continue;
    totals.segments++;
    for (const { bytes } of plan.batches) totals.bytes += bytes.length;
  }
}

function reasonOf(error: unknown): string {
  if (!(error instanceof DiskError)) throw error;
  return messageOf(error);
}
