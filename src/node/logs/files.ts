// The folders of logs on disk: `logs/<uid>/` with log.json, CURRENT and a generation folder, and `trash/<uid>/` with
// the same. This file knows their names, and the order of syncs that makes creating, altering and deleting a log
// atomic. It opens no segment and keeps nothing in memory.
//
//   logs/tmp-<uid>       being created: removed at the next start
//   logs/restore-<uid>   being restored from the trash under that uid: finished at the next start
//
// Invariant: a folder named by a uid is complete; nothing is removed because a file in it is damaged.
import { baseName, DiskError, isUnreadable, parentPath, readWholeFile, replaceFile, unlinkIfThere } from '../../index/disk.ts';
import type { Disk } from '../../index/disk.ts';
import { CURRENT, FIRST_GENERATION, GENERATION } from '../../replica/catch-up/staging.ts';
import { decodeDescriptor, encodeDescriptor, isIntactDescriptor } from '../../replica/settings.ts';
import type { LogDescriptor } from '../../replica/settings.ts';
import { SNAPSHOT_BYTES_MAX } from '../../replica/snapshot-store.ts';
import { messageOf } from '../../segment/damage.ts';
import { SharedSync } from '../../segment/gates.ts';
import type { RaftStateRecord } from '../../segment/raft-state/journal-format.ts';
import { ignoreError } from '../../wire/errors.ts';
import { RestoreError } from './restore.ts';

export const LOGS = 'logs';
export const TRASH = 'trash';
const DESCRIPTOR = 'log.json';
const PROBE = 'probe.tmp';
const TEMPORARY = 'tmp-';
const RESTORING = 'restore-';
const UID = /^[0-9a-f]{32}$/;

/** log.json and CURRENT have some hundred bytes. */
const FILE_BYTES_MAX = 64 * 1024;
/** Up to this size, CRC-32 distinguishes every single flipped bit from all other errors of one or two bits. */
const CORRECTED_BYTES_MAX = 8 * 1024;

/** Folders read at once at start: enough to keep a disk busy, few enough for the descriptors. */
const READS_AT_ONCE = 16;

export interface FoundLog {
  readonly folder: string;
  readonly uid: string;
  /** What its log.json says, or why it cannot be read. */
  readonly descriptor: LogDescriptor | string;
  /** Its log.json is missing or fails its checksum. Unlike an I/O error, that will not change on another attempt. */
  readonly isCorrupt?: boolean;
  /** Reading its log.json has failed with EIO. */
  readonly isUnreadable?: boolean;
}

export interface FoundFolders {
  readonly logs: FoundLog[];
  /** Restores that a crash interrupted. */
  readonly restoring: FoundLog[];
}

export class LogFiles {
  readonly #disk: Disk;
  /** Logs that are made at the same time share the sync of their names. */
  readonly #logsSync: SharedSync;

  constructor(disk: Disk) {
    this.#disk = disk;
    this.#logsSync = new SharedSync(() => disk.syncDirectory(LOGS));
  }

  /** Creates the two folders, or syncs them: a killed process may have left names that a power cut would undo. */
  async prepare(): Promise<void> {
    for (const folder of [LOGS, TRASH]) {
      if (await this.#disk.exists(folder)) await this.#disk.syncDirectory(folder);
      else await this.#disk.makeDirectory(folder);
    }
    await this.#disk.syncDirectory('');
  }

  /** Finds all logs that are not deleted, and removes what a crash left half-made. */
  async findLogs(): Promise<FoundFolders> {
    const uids: string[] = [];
    const restoring: FoundLog[] = [];
    for (const name of await this.#disk.list(LOGS)) {
      if (UID.test(name)) uids.push(name);
      else if (name.startsWith(TEMPORARY)) await this.#disk.removeTree(`${LOGS}/${name}`);
      else if (name.startsWith(RESTORING)) restoring.push(await this.#read(`${LOGS}/${name}`, name.slice(RESTORING.length)));
    }
    return { logs: await this.#readAll(LOGS, uids), restoring };
  }

  /** Finds all logs that are not deleted, and those that are being restored. Changes nothing. */
  async look(): Promise<FoundLog[]> {
    const names = (await this.#disk.exists(LOGS)) ? await this.#disk.list(LOGS) : [];
    const restoring = names.filter((name) => name.startsWith(RESTORING));
    const found = await this.#readAll(LOGS, names.filter((name) => UID.test(name)));
    for (const name of restoring) found.push(await this.#read(`${LOGS}/${name}`, name.slice(RESTORING.length)));
    return found;
  }

  async findTrash(): Promise<FoundLog[]> {
    const names = (await this.#disk.exists(TRASH)) ? await this.#disk.list(TRASH) : [];
    return this.#readAll(TRASH, names.filter((name) => UID.test(name)));
  }

  async #readAll(root: string, uids: readonly string[]): Promise<FoundLog[]> {
    const found: FoundLog[] = [];
    for (let i = 0; i < uids.length; i += READS_AT_ONCE) {
      found.push(...(await Promise.all(uids.slice(i, i + READS_AT_ONCE).map((uid) => this.#read(`${root}/${uid}`, uid)))));
    }
    return found;
  }

  async #read(folder: string, uid: string): Promise<FoundLog> {
    try {
      const bytes = await readWholeFile(this.#disk, `${folder}/${DESCRIPTOR}`, FILE_BYTES_MAX);
      const descriptor = decodeDescriptor(bytes);
      return { folder, uid, descriptor, isCorrupt: typeof descriptor === 'string' && !isIntactDescriptor(bytes) };
    } catch (error) {
      return { folder, uid, descriptor: messageOf(error), isCorrupt: isMissingOrOversized(error), isUnreadable: isUnreadable(error) };
    }
  }

  /** Reads the log.json of a folder again. Never rejects. */
  reread({ folder, uid }: Pick<FoundLog, 'folder' | 'uid'>): Promise<FoundLog> {
    return this.#read(folder, uid);
  }

  /**
   * Whether a file stays unreadable while its folder accepts a synced write. A detached volume also returns EIO, but
   * accepts no write. Never rejects.
   */
  async hasBadBlock(path: string): Promise<boolean> {
    const probe = `${parentPath(path)}/${PROBE}`;
    try {
      await unlinkIfThere(this.#disk, probe);
      await writeNew(this.#disk, probe, Buffer.alloc(1));
      await this.#disk.unlink(probe);
      await readWholeFile(this.#disk, path, SNAPSHOT_BYTES_MAX);
      return false;
    } catch (error) {
      return isUnreadable(error);
    }
  }

  /** Reads an unreadable log.json again. If it has a bad block, it counts as corrupt. Never rejects. */
  async examine(found: FoundLog): Promise<FoundLog> {
    if (found.isUnreadable !== true) return found;
    return (await this.hasBadBlock(`${found.folder}/${DESCRIPTOR}`)) ? { ...found, isCorrupt: true } : this.reread(found);
  }

  /**
   * Rewrites a log.json that differs from its checksum by exactly one bit. The file is so short that CRC-32 identifies
   * that bit. Returns false if the corruption is of another kind. Rejects with DiskError.
   */
  async correctDescriptor(folder: string): Promise<boolean> {
    const bytes = await this.#correctedBytes(folder);
    if (bytes !== null) await replaceFile(this.#disk, `${folder}/${DESCRIPTOR}`, bytes);
    return bytes !== null;
  }

  /** Returns the log as it would be found after `correctDescriptor`, and changes nothing. Never rejects. */
  async asCorrected(found: FoundLog): Promise<FoundLog> {
    if (found.isCorrupt !== true) return found;
    const bytes = await this.#correctedBytes(found.folder).catch(ignoreError(DiskError, null));
    return bytes === null ? found : { ...found, descriptor: decodeDescriptor(bytes), isCorrupt: false };
  }

  async #correctedBytes(folder: string): Promise<Buffer | null> {
    const bytes = await readWholeFile(this.#disk, `${folder}/${DESCRIPTOR}`, CORRECTED_BYTES_MAX);
    for (let bit = 0; bit < 8 * bytes.length; bit++) {
      const candidate = Buffer.from(bytes);
      candidate[bit >> 3]! ^= 1 << (bit & 7);
      if (isIntactDescriptor(candidate)) return candidate;
    }
    return null;
  }

  /** Makes the folder of a new log, which is complete and durable when this resolves. Rejects with DiskError. */
  async create(descriptor: LogDescriptor): Promise<void> {
    const disk = this.#disk;
    const folder = `${LOGS}/${TEMPORARY}${descriptor.uid}`;
    await disk.makeDirectory(folder);
    await disk.makeDirectory(`${folder}/${FIRST_GENERATION}`);
    await writeNew(disk, `${folder}/${DESCRIPTOR}`, encodeDescriptor(descriptor));
    await writeNew(disk, `${folder}/${CURRENT}`, Buffer.from(`${FIRST_GENERATION}\n`));
    await disk.syncDirectory(folder);
    await disk.rename(folder, `${LOGS}/${descriptor.uid}`);
    await this.#logsSync.run();
  }

  /**
   * Removes a log without records, such as what a failed `create` of this uid left. Rejects with DiskError when the next start may still find the log.
   */
  async discard(uid: string): Promise<void> {
    const disk = this.#disk;
    const temporary = `${LOGS}/${TEMPORARY}${uid}`;
    if (await disk.exists(`${LOGS}/${uid}`)) await disk.rename(`${LOGS}/${uid}`, temporary);
    // Synced even if another attempt has moved it, because the sync of that attempt may have failed.
    await disk.syncDirectory(LOGS);
    await disk.removeTree(temporary).catch(() => {});
  }

  /**
   * Creates the removed folder of a replica again, and the generation folder that it has open, if any. Until the
   * segments are back, the folder counts as corrupt. Rejects with DiskError.
   */
  async recreate(descriptor: LogDescriptor, generation: string | null): Promise<void> {
    const disk = this.#disk;
    const folder = `${LOGS}/${descriptor.uid}`;
    for (const path of generation === null ? [folder] : [folder, generation]) {
      if (!(await disk.exists(path))) await disk.makeDirectory(path);
    }
    if (generation !== null) await replaceFile(disk, `${folder}/${CURRENT}`, Buffer.from(`${baseName(generation)}\n`));
    await this.writeDescriptor(folder, descriptor);
    await this.#logsSync.run();
  }

  async writeDescriptor(folder: string, descriptor: LogDescriptor): Promise<void> {
    await replaceFile(this.#disk, `${folder}/${DESCRIPTOR}`, encodeDescriptor(descriptor));
  }

  /** The generation folder that counts. Rejects with DiskError, or with RestoreError when it cannot be determined. */
  async generationFolder(folder: string): Promise<string> {
    const found = (await this.#disk.list(folder)).filter((name) => GENERATION.test(name));
    // The only one counts whatever CURRENT says.
    if (found.length === 1) return `${folder}/${found[0]!}`;
    const text = await readWholeFile(this.#disk, `${folder}/${CURRENT}`, FILE_BYTES_MAX).then(
      (bytes) => bytes.toString('latin1').trim(),
      (error: unknown) => (isMissingOrOversized(error) ? '' : Promise.reject(error)),
    );
    if (found.includes(text)) return `${folder}/${text}`;
    throw new RestoreError(`${folder}/${CURRENT} is damaged, and ${found.length} generations are there`);
  }

  /** Moves a log whose descriptor has `deletedMs` to the trash, durably. An earlier replica of it there is removed. */
  async moveToTrash(uid: string): Promise<void> {
    // An earlier attempt may have moved it and failed only at a sync.
    if (await this.#disk.exists(`${LOGS}/${uid}`)) {
      if (await this.#disk.exists(`${TRASH}/${uid}`)) await this.removeTrash(uid);
      await this.#disk.rename(`${LOGS}/${uid}`, `${TRASH}/${uid}`);
    }
    await this.#disk.syncDirectory(TRASH);
    await this.#disk.syncDirectory(LOGS);
  }

  /**
   * Takes a log out of the trash to restore it under another uid; returns its folder. `again`: an earlier attempt with
   * the same uid failed, and may have moved the folder.
   */
  async beginRestore(trashUid: string, descriptor: LogDescriptor, again = false): Promise<string> {
    const folder = `${LOGS}/${RESTORING}${descriptor.uid}`;
    for (const moved of again ? [folder, `${LOGS}/${descriptor.uid}`] : []) {
      if (!(await this.#disk.exists(moved))) continue;
      await this.writeDescriptor(moved, descriptor);
      await this.syncRestoring();
      return moved;
    }
    // The new descriptor is written first, so that a start after a crash knows what the folder is to become.
    await this.writeDescriptor(`${TRASH}/${trashUid}`, descriptor);
    await this.#disk.rename(`${TRASH}/${trashUid}`, folder);
    await this.syncRestoring();
    return folder;
  }

  /** Makes moves out of the trash durable on both sides. Else a power cut may leave a folder in both places. */
  async syncRestoring(): Promise<void> {
    await this.#disk.syncDirectory(LOGS);
    await this.#disk.syncDirectory(TRASH);
  }

  /** The same for a log that is not deleted, while no server runs. Can be repeated with the same descriptor. */
  async beginTakeOver(uid: string, descriptor: LogDescriptor): Promise<void> {
    await this.writeDescriptor(`${LOGS}/${uid}`, descriptor);
    await this.#disk.rename(`${LOGS}/${uid}`, `${LOGS}/${RESTORING}${descriptor.uid}`);
    await this.#disk.syncDirectory(LOGS);
  }

  async endRestore(folder: string, uid: string): Promise<void> {
    if (folder !== `${LOGS}/${uid}`) await this.#disk.rename(folder, `${LOGS}/${uid}`);
    await this.#disk.syncDirectory(LOGS);
  }

  /** Removes a deleted log for ever. */
  async removeTrash(uid: string): Promise<void> {
    await this.#disk.removeTree(`${TRASH}/${uid}`);
    await this.#disk.syncDirectory(TRASH);
  }
}

/** Uids of replicas that the journal has and the disk has not: their folders were lost. */
export function missingFolders(entries: readonly RaftStateRecord[], found: readonly FoundLog[]): string[] {
  // If this node has had several replicas of a log, the last one counts.
  const newest = new Map<string, RaftStateRecord>();
  for (const entry of entries) {
    const uid = entry.logUid.toString('hex');
    if (entry.replicaId > (newest.get(uid)?.replicaId ?? 0)) newest.set(uid, entry);
  }
  for (const { folder, uid, descriptor } of found) {
    const mayBeOlder = folder.startsWith(`${TRASH}/`) && typeof descriptor !== 'string';
    if (!mayBeOlder || descriptor.replicaId >= (newest.get(uid)?.replicaId ?? 0)) newest.delete(uid);
    // Until a restore is finished, the journal has the replica that the files were.
    if (typeof descriptor !== 'string' && descriptor.formerUid !== undefined) newest.delete(descriptor.formerUid);
  }
  return [...newest].filter(([, { state }]) => state !== 'removed').map(([uid]) => uid);
}

function isMissingOrOversized(error: unknown): boolean {
  return error instanceof DiskError && (error.code === 'ENOENT' || error.code === 'EFBIG');
}

/** Writes a file into a folder that is not in use yet. The caller syncs the folder. */
async function writeNew(disk: Disk, path: string, bytes: Buffer): Promise<void> {
  const file = await disk.open(path, 'create');
  try {
    await file.write(bytes, 0, bytes.length, 0);
    await file.sync();
  } finally {
    await file.close();
  }
}
