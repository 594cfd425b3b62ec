// Replays the write journal that a crash has left, before anything else reads the logs, and then removes it. The
// journal does not name its segments, so the replay looks at the newest segment of every log.
//
// Invariant: the journal is removed only after every segment that names it was replayed, or was left with an unknown
// end because the journal is damaged.
import { type Disk, DiskError } from '../../index/disk.ts';
import { SET_ASIDE } from '../../replica/catch-up/set-aside.ts';
import { GENERATION } from '../../replica/catch-up/staging.ts';
import type { LogEvent } from '../../replica/context.ts';
import { messageOf } from '../../segment/damage.ts';
import { segmentName } from '../../segment/head.ts';
import { listSegments } from '../../segment/recovery/heads-read.ts';
import { type JournalContents, readWriteJournal } from '../../segment/write-journal/contents.ts';
import { removeWriteJournal } from '../../segment/write-journal/files.ts';
import { replayInto } from '../../segment/write-journal/replay.ts';
import { LOGS, TRASH } from '../logs/files.ts';

const LOGS_AT_ONCE = 16;
/** Also matches the folders of logs that are being restored or were set aside. */
const LOG_FOLDER = /[0-9a-f]{32}/;

interface Totals {
  segments: number;
  bytes: number;
  unknownEnds: number;
  /** Why a log could not be replayed, or ''. */
  failure: string;
}

/**
 * Resolves with '' if the directory has no journal afterwards. Otherwise it resolves with the reason, and the logs that
 * need the journal replay it when they are opened. The directory must be locked, and no log may be open.
 */
export async function replayWriteJournal(disk: Disk, logEvent: LogEvent): Promise<string> {
  try {
    const contents = await readWriteJournal(disk);
    if (contents === null) return '';
    const { segments, bytes, unknownEnds, failure } = await replayAll(disk, contents);
    if (segments > 0) logEvent('info', 'write journal replayed', { logs: segments, bytes });
    if (unknownEnds > 0)
      logEvent('error', 'write journal is corrupt', { reason: contents.damage, logs: unknownEnds });
    if (failure === '') await removeWriteJournal(disk);
    return failure;
  } catch (error) {
    return reasonOf(error);
  }
}

async function replayAll(disk: Disk, contents: JournalContents): Promise<Totals> {
  const totals: Totals = { segments: 0, bytes: 0, unknownEnds: 0, failure: '' };
  const folders = (await logFolders(disk)).values();
  const replayInTurn = async (): Promise<void> => {
    for (const folder of folders) {
      await replayLog(disk, folder, contents, totals).catch((error: unknown) => {
        totals.failure = reasonOf(error);
      });
    }
  };
  await Promise.all(Array.from({ length: LOGS_AT_ONCE }, replayInTurn));
  return totals;
}

/** A log whose sync has failed may have been deleted, replaced or set aside since. */
async function logFolders(disk: Disk): Promise<string[]> {
  const setAside = await foldersIn(disk, SET_ASIDE, LOG_FOLDER);
  // The takeover of a bucket moves the folder of a log that it cannot read directly into `set-aside/`.
  const folders = [...setAside];
  for (const root of [LOGS, TRASH, ...setAside.map((folder) => `${folder}/${LOGS}`)]) {
    for (const folder of await foldersIn(disk, root, LOG_FOLDER)) folders.push(folder);
  }
  return folders;
}

async function replayLog(
  disk: Disk,
  folder: string,
  contents: JournalContents,
  totals: Totals,
): Promise<void> {
  for (const generation of await foldersIn(disk, folder, GENERATION)) {
    const newest = listSegments(await namesIn(disk, generation)).at(-1);
    if (newest === undefined) continue;
    const plan = await replayInto(disk, `${generation}/${segmentName(newest)}`, contents);
    if (plan?.marks === null) totals.unknownEnds++;
    if (plan === null || plan.batches.length === 0) continue;
    totals.segments++;
    for (const { bytes } of plan.batches) totals.bytes += bytes.length;
  }
}

async function foldersIn(disk: Disk, parent: string, pattern: RegExp): Promise<string[]> {
  return (await namesIn(disk, parent))
    .filter((name) => pattern.test(name))
    .map((name) => `${parent}/${name}`);
}

function namesIn(disk: Disk, folder: string): Promise<string[]> {
  return disk.list(folder).catch((error: unknown) => {
    if (error instanceof DiskError && (error.code === 'ENOENT' || error.code === 'ENOTDIR')) return [];
    throw error;
  });
}

function reasonOf(error: unknown): string {
  if (!(error instanceof DiskError)) throw error;
  return messageOf(error);
}
