// Marks a folder that `sidelog backup` or `sidelog restore` has not finished, so that no command or server treats a part
// of the logs as all of them, and so that the same command can be repeated there.
//
// Invariant: the marker is durable before any other file is written. It is renamed to the file that completes the
// folder, so sidelog never leaves a folder with both.
import { type Disk, replaceFile, TEMPORARY_SUFFIX, unlinkIfThere } from '../index/disk.ts';

const COMMANDS = {
  backup: {
    marker: 'backup.unfinished',
    lastFile: 'backup.json',
    entries: ['catalog.json', 'node.json.copy'],
  },
  restore: {
    marker: 'restore.unfinished',
    lastFile: 'node.json',
    entries: ['trash', 'incoming', 'standing.json'],
  },
} as const;

export type CopyCommand = keyof typeof COMMANDS;

/** `names` lists a folder. Returns the command that has begun to fill it and has not finished, or null. */
export function unfinishedCommand(names: readonly string[]): CopyCommand | null {
  return (['backup', 'restore'] as const).find((command) => names.includes(COMMANDS[command].marker)) ?? null;
}

/** Returns why the folder that `names` lists must not be used, or ''. */
export function whyUnfinished(names: readonly string[], folder = 'the data directory'): string {
  const command = unfinishedCommand(names);
  if (command === null) return '';
  const remedy = canRepeat(names, command)
    ? 'run that command again'
    : 'run that command with an empty directory';
  return `${folder} has only a part of its logs, because "sidelog ${command}" has not finished there: ${remedy}`;
}

/** False if somebody has added the last file by hand, because a release that ignores the marker may have run there. */
export function canRepeat(names: readonly string[], command: CopyCommand): boolean {
  return unfinishedCommand(names) === command && !names.includes(COMMANDS[command].lastFile);
}

/**
 * Runs `fill`, which must end with `finish`, on a folder that is empty or for which `canRepeat` is true. Removes what
 * an interrupted command has left, and what `fill` has written if it fails. Rejects like `fill`, or with DiskError.
 */
export async function fillFolder<T>(disk: Disk, command: CopyCommand, fill: () => Promise<T>): Promise<T> {
  const { marker } = COMMANDS[command];
  if (!(await disk.exists(marker))) await (await disk.open(marker, 'create')).close();
  try {
    await removeOutput(disk, command);
    await disk.makeDirectory('logs');
    return await fill();
  } catch (error) {
    // If this fails too, the marker stays, and the first error is the one to report.
    await abandon(disk, command).catch(() => {});
    throw error;
  }
}

/** Writes the file that completes the folder. Rejects with DiskError. */
export async function finish(disk: Disk, command: CopyCommand, bytes: Buffer): Promise<void> {
  const { marker, lastFile } = COMMANDS[command];
  await replaceFile(disk, marker, bytes);
  await disk.rename(marker, lastFile);
  await disk.syncDirectory('');
}

async function abandon(disk: Disk, command: CopyCommand): Promise<void> {
  const { marker } = COMMANDS[command];
  // Without the marker, the folder is complete, and only its last sync has failed.
  if (!(await disk.exists(marker))) return;
  await removeOutput(disk, command);
  await unlinkIfThere(disk, marker);
}

/** Removes only what the command itself writes, because the operator may have put other files there. */
async function removeOutput(disk: Disk, command: CopyCommand): Promise<void> {
  const { marker, entries } = COMMANDS[command];
  const own = new Set(['logs', ...entries, ...[marker, ...entries].map((name) => name + TEMPORARY_SUFFIX)]);
  for (const name of await disk.list('')) if (own.has(name)) await disk.removeTree(name);
  await disk.syncDirectory('');
}
