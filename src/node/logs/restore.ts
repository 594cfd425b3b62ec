// Gives the files of a deleted log a new log_uid, to restore it: the heads of its segments and its snapshots are
// rewritten one by one, each in one synced step.
//
// Invariant: it can go on after a crash at any point. A file names the old uid or the new one, never anything else, and
// the folder gets its place among the other logs only when all files name the new one.
import { readWholeFile, replaceFile, withOpen } from '../../index/disk.ts';
import type { Disk, DiskFile } from '../../index/disk.ts';
import { StateError } from '../../replica/control.ts';
import { decodeSnapshot, encodeSnapshot } from '../../replica/snapshot.ts';
import { isSnapshotName, SNAPSHOT_BYTES_MAX } from '../../replica/snapshot-store.ts';
import { decodeHead, relabelHead, SEGMENT_HEAD_SIZE, segmentFirstIndex } from '../../segment/head.ts';
import { listSegments } from '../../segment/recovery/heads-read.ts';

/** The sector with uid and checksum, which the disk writes whole or not at all. */
const SECTOR_SIZE = 512;

/** A head is damaged or belongs to another log: the log cannot be given a new uid. */
export class RestoreError extends Error {
  override name = 'RestoreError';
}

/**
 * Rejects with RestoreError if a head belongs to another log, or the newest one is damaged; also with DiskError. It
 * changes nothing. Other damaged heads lose no record, and are handled when the log is opened.
 */
export async function checkRelabel(disk: Disk, directory: string, from: Buffer): Promise<void> {
  const names = await disk.list(directory);
  const newest = listSegments(names).at(-1);
  for (const name of names) {
    const firstIndex = segmentFirstIndex(name);
    if (firstIndex <= 0) continue;
    await withOpen(disk.open(`${directory}/${name}`, 'read'), async (file) => {
      const fault = await readHead(file, firstIndex, from, from);
      if (typeof fault === 'string' && firstIndex === newest) throw new RestoreError(fault);
    });
  }
}

/** Gives every file of a generation folder the uid `to`. Rejects with DiskError or RestoreError. */
export async function relabel(disk: Disk, directory: string, from: Buffer, to: Buffer): Promise<void> {
  for (const name of await disk.list(directory)) {
    const path = `${directory}/${name}`;
    const firstIndex = segmentFirstIndex(name);
    if (firstIndex > 0) await relabelSegment(disk, path, firstIndex, from, to);
    else if (isSnapshotName(name)) await relabelSnapshot(disk, path, from, to);
  }
  // The name of a snapshot that was replaced before a crash may not be durable yet.
  await disk.syncDirectory(directory);
}

async function relabelSegment(disk: Disk, path: string, firstIndex: number, from: Buffer, to: Buffer): Promise<void> {
  await withOpen(disk.open(path, 'write'), async (file) => {
    // A head that has the new uid already is written again, because it may not have been synced.
    const bytes = await readHead(file, firstIndex, from, to);
    // A damaged head names no log, and is handled when the log is opened.
    if (typeof bytes === 'string') return;
    relabelHead(bytes, to);
    await file.write(bytes, 0, SECTOR_SIZE, 0);
    await file.sync();
  });
}

/** Resolves with the head's bytes, or with a message if it is damaged. */
async function readHead(file: DiskFile, firstIndex: number, from: Buffer, to: Buffer): Promise<Buffer | string> {
  const bytes = Buffer.alloc(SEGMENT_HEAD_SIZE);
  const size = await file.read(bytes, 0, SEGMENT_HEAD_SIZE, 0);
  const { head, fault } = decodeHead(bytes, size, firstIndex);
  if (head === null) return `${file.path}: ${fault}`;
  const { logUid } = head;
  if (!logUid.equals(from) && !logUid.equals(to)) {
    throw new RestoreError(`${file.path} belongs to log ${logUid.toString('hex')}`);
  }
  return bytes;
}

async function relabelSnapshot(disk: Disk, path: string, from: Buffer, to: Buffer): Promise<void> {
  const bytes = await readWholeFile(disk, path, SNAPSHOT_BYTES_MAX);
  try {
    const state = decodeSnapshot(bytes, from);
    state.become(to);
    await replaceFile(disk, path, encodeSnapshot(state));
  } catch (error) {
    // A snapshot with the new uid was rewritten before a crash. A damaged one is handled when the log is opened.
    if (!(error instanceof StateError)) throw error;
  }
}
