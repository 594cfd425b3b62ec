// The identity of this node: `node.json`, made with the data directory and never guessed again. If a directory has logs
// but no `node.json`, it is not touched: an emptied or half-restored node must not come back under an old name, and
// nothing is deleted because metadata is missing.
//
// The file has a checksum, because a flipped digit of an id would make this another node. Fields that this version does
// not know are kept when it is written again, because a newer version may have stored a promise there.
import { DiskError, isShortage, readWholeFile, replaceFile, unlinkIfThere, withOpen } from '../index/disk.ts';
import type { Disk } from '../index/disk.ts';
import { crc32 } from '../wire/checksum.ts';
import { ACTIVE_VERSION_MAX, ACTIVE_VERSION_MIN } from '../catalog/types.ts';
import type { FoundingRecord } from '../catalog/founding.ts';
import type { PeerNode } from '../peers/peers.ts';
import { parseJson } from '../wire/json-shapes.ts';
import { BALLAST_PATH } from './disk/space.ts';
import { finish, whyUnfinished } from './unfinished.ts';

const PATH = 'node.json';
const FORMAT_VERSION = 1;
/** Of a file that has `activeVersion`. Builds that would pass over that field refuse this format. */
const FORMAT_WITH_VERSION = 2;
const FILE_SIZE_MAX = 64 * 1024;

/**
 * For starts on a full disk. The file has room for two starts, which are overwritten in turn, so that a crash during a
 * write leaves the other one. The highest number counts, here or in `node.json`.
 */
const STARTS_PATH = 'node.starts';
const PLACE_SIZE = 4096;

const STARTS_MAX = 64;

/** The data directory cannot be used; `message` says what to do. */
export class IdentityError extends Error {
  override name = 'IdentityError';
}

/** A newer build has written to it. What this one cannot read there is no damage, and must not be mended. */
export class NewerDirectoryError extends IdentityError {}

class CorruptIdentityError extends IdentityError {}

/** The fields of `node.json`; at run time also those that this version does not know. */
export interface NodeIdentity {
  /** 32 hex digits, random. */
  readonly nodeId: string;
  /** 32 hex digits, random; of the cluster that this node bootstrapped or joined. */
  readonly clusterId: string;
  /** The number of this start: higher than that of every start before it. */
  readonly startCount: number;
  /** The first log was never made: this is the first start, or the earlier ones failed before that. */
  readonly fresh: boolean;
  /**
   * Random ids of the last 64 starts, 32 hex digits each, this one last. A copy of the directory may reach a higher
   * number than the original, but it never has the ids of the original's later starts.
   */
  readonly starts: readonly string[];
  /** The active version of what the logs here may hold; missing = 1. */
  readonly activeVersion?: number | undefined;
  /** What it promised while it was in no cluster. */
  readonly founding?: FoundingRecord;
  /** When it founded its cluster, by the clocks of most founding nodes, in Unix milliseconds. */
  readonly foundedMs?: number;
  /** `sidelog recover` was interrupted. */
  readonly isRecovering?: boolean;
  /** The last start before `sidelog recover` was carried out here. */
  readonly recoveredAfterStart?: number;
  /** The ids that this directory had before each `sidelog recover`. */
  readonly formerNodeIds?: readonly string[];
  /** The ids of the clusters that it belonged to before each `sidelog recover`. Release 0.10 did not record them. */
  readonly formerClusterIds?: readonly string[];
  /** The node was discarding its unused cluster, in order to join another. */
  readonly isDiscarding?: boolean;
  /** What the cluster that it joined has told it: its replica of the catalog, and where the other nodes were. */
  readonly joined?: { readonly replicaId: number; readonly nodes: readonly PeerNode[] };
  /** The index of a catalog entry that lists it, as the cluster told when it joined. */
  readonly joinedIndex?: number | undefined;
}

/**
 * Loads or makes the identity, and stores a new start in it. If the disk is too full even for that, it calls `noRoom`
 * and the start goes on, because a node that cannot start cannot be trimmed either. Rejects with IdentityError or
 * DiskError.
 */
export async function openIdentity(
  disk: Disk, randomBytes: (size: number) => Buffer, mayBootstrap: boolean, noRoom: () => void,
): Promise<NodeIdentity> {
  const newId = (): string => randomBytes(16).toString('hex');
  const names = await disk.list('');
  const canNote = names.includes(STARTS_PATH);
  const stored = await startupIdentity(disk, names);
  if (stored === null) {
    if (!mayBootstrap) {
      throw new IdentityError('the data directory is new and --listen is not loopback: give --bootstrap-expect 1 to begin a new cluster of one node');
    }
    const made = await save(disk, { nodeId: newId(), clusterId: newId(), startCount: 1, fresh: true, starts: [newId()] });
    await hasRoom(() => makePlaces(disk));
    return made;
  }
  const last = canNote ? await lastStart(disk, stored) : stored;
  const identity = { ...last, startCount: last.startCount + 1, starts: [...last.starts, newId()].slice(-STARTS_MAX) };
  if (await hasRoom(() => save(disk, identity))) {
    if (!canNote) await hasRoom(() => makePlaces(disk));
  } else if (!(canNote && (await hasRoom(() => note(disk, identity))))) {
    // Some file systems need free space even to overwrite a file. On a full disk the ballast would be removed soon
    // anyway.
    await unlinkIfThere(disk, BALLAST_PATH);
    if (!(await hasRoom(() => save(disk, identity)))) noRoom();
  }
  return identity;
}

/**
 * Returns the identity with which a node would start, or null for a new directory. `names` lists the directory.
 * Changes nothing. Rejects with IdentityError or DiskError.
 */
export async function startupIdentity(disk: Disk, names: readonly string[]): Promise<NodeIdentity | null> {
  refuseUnfinished(names);
  if (!names.includes(PATH)) {
    if (names.includes('backup.json')) throw new IdentityError('the data directory is a backup: "sidelog restore" makes a new one of it');
    if (names.includes('logs')) {
      // Release 0.10 does not mark an unfinished restore.
      throw new IdentityError(
        `the data directory has logs but no ${PATH}: if "sidelog restore" was interrupted here, restore into an empty directory; ` +
        'if a server has run here, put the file back from a backup',
      );
    }
    return null;
  }
  const stored = await readIdentity(disk).catch((error: unknown) => {
    // The other nodes would reject an older copy of the file, because it lacks the latest startup.
    if (!(error instanceof CorruptIdentityError) || !names.includes('peers.json')) throw error;
    throw new IdentityError(
      `${PATH} is damaged: if the rest of its cluster is running, keep this directory and start the node with an empty --data-dir; ` +
      'otherwise put the file back from a backup',
    );
  });
  if (stored.isRecovering === true) throw new IdentityError('"sidelog recover" was interrupted here: run it again first');
  return stored;
}

/** `names` lists the directory. Throws IdentityError if a backup or a restore has not finished there. */
export function refuseUnfinished(names: readonly string[]): void {
  const problem = whyUnfinished(names);
  if (problem !== '') throw new IdentityError(problem);
}

/** False when `work` failed because something, like room on the disk, is short. Rejects with any other DiskError. */
async function hasRoom(work: () => Promise<unknown>): Promise<boolean> {
  try {
    await work();
    return true;
  } catch (error) {
    if (!isShortage(error)) throw error;
    return false;
  }
}

function makePlaces(disk: Disk): Promise<void> {
  return replaceFile(disk, STARTS_PATH, Buffer.alloc(2 * PLACE_SIZE, ' '));
}

async function note(disk: Disk, { nodeId, startCount, starts }: NodeIdentity): Promise<void> {
  const bytes = Buffer.alloc(PLACE_SIZE, ' ');
  bytes.write(withChecksum({ nodeId, startCount, starts }, 0));
  await withOpen(disk.open(STARTS_PATH, 'write'), async (file) => {
    await file.write(bytes, 0, PLACE_SIZE, (startCount % 2) * PLACE_SIZE);
    await file.sync();
  });
}

/** The identity with the number and ids of the last start, which may have found a full disk. */
async function lastStart(disk: Disk, stored: NodeIdentity): Promise<NodeIdentity> {
  const text = (await readWholeFile(disk, STARTS_PATH, FILE_SIZE_MAX)).toString('latin1');
  let last = stored;
  for (const place of [text.slice(0, PLACE_SIZE), text.slice(PLACE_SIZE)]) {
    const { nodeId, startCount, starts } = (fieldsOf(place) ?? {}) as Partial<NodeIdentity>;
    if (nodeId === stored.nodeId && startCount! > last.startCount) last = { ...stored, startCount: startCount!, starts: starts! };
  }
  return last;
}

/** Reads the identity and changes nothing. Rejects with IdentityError or DiskError. */
export async function readIdentity(disk: Disk): Promise<NodeIdentity> {
  if (!(await disk.exists(PATH))) throw new IdentityError(`${PATH} is missing: put it back from a backup`);
  return parse((await readWholeFile(disk, PATH, FILE_SIZE_MAX)).toString('utf8'));
}

/** Notes that the first log exists, so that a later start does not make it again after it was deleted. */
export async function settleIdentity(disk: Disk, identity: NodeIdentity): Promise<NodeIdentity> {
  // The node has stored its version since the start.
  const { activeVersion } = await readIdentity(disk);
  return save(disk, { ...identity, ...versionField(activeVersion ?? 1), fresh: false });
}

/** Null for a disk without `node.json`. Rejects with IdentityError or DiskError. */
export async function findIdentity(disk: Disk): Promise<NodeIdentity | null> {
  return (await disk.exists(PATH)) ? readIdentity(disk) : null;
}

/** Rejects with NewerDirectoryError. Any other fault of the file is left to those who need it. */
export async function refuseNewer(disk: Disk): Promise<void> {
  try {
    await readIdentity(disk);
  } catch (error) {
    const isFault = error instanceof IdentityError || error instanceof DiskError;
    if (!isFault || error instanceof NewerDirectoryError) throw error;
  }
}

export function versionOf({ activeVersion = 1 }: NodeIdentity): number {
  return activeVersion;
}

/** Version 1 is not written, so that the builds which know no other can read the file. */
export function versionField(version: number): Pick<NodeIdentity, 'activeVersion'> {
  return version > 1 ? { activeVersion: version } : {};
}

/** Raises the stored version, and never lowers it. Rejects with IdentityError or DiskError. */
export async function storeVersion(disk: Disk, activeVersion: number): Promise<void> {
  const identity = await readIdentity(disk);
  if (versionOf(identity) < activeVersion) await withBallast(disk, () => save(disk, { ...identity, activeVersion }));
}

/** Call this before anything is written to the logs of an existing directory. Rejects with IdentityError or DiskError. */
export async function raiseToMinimum(disk: Disk): Promise<void> {
  if (await hasRoom(() => storeVersion(disk, ACTIVE_VERSION_MIN))) return;
  const problem = `the disk is too full to store active version ${ACTIVE_VERSION_MIN} in ${PATH}`;
  throw new IdentityError(`${problem}: free 64 KiB, or delete records with the release that last ran here`);
}

/**
 * Runs `write`. If the disk is full, deletes the ballast file and retries, because a node that cannot start
 * cannot trim its logs either.
 */
export async function withBallast(disk: Disk, write: () => Promise<unknown>): Promise<void> {
  if (await hasRoom(write)) return;
  await unlinkIfThere(disk, BALLAST_PATH);
  await write();
}

/** Stores further fields. Rejects with DiskError. */
export function keepIdentity(disk: Disk, identity: NodeIdentity): Promise<NodeIdentity> {
  return save(disk, identity);
}

/** Stores the first identity of a restored directory, which completes the restore. Rejects with DiskError. */
export function finishRestore(disk: Disk, identity: NodeIdentity): Promise<void> {
  return finish(disk, 'restore', encode(identity));
}

async function save(disk: Disk, identity: NodeIdentity): Promise<NodeIdentity> {
  await replaceFile(disk, PATH, encode(identity));
  return identity;
}

function encode(identity: NodeIdentity): Buffer {
  const format = versionOf(identity) > 1 ? FORMAT_WITH_VERSION : FORMAT_VERSION;
  return Buffer.from(`${withChecksum({ format, ...identity }, 2)}\n`);
}

function withChecksum(fields: object, indent: number): string {
  return JSON.stringify({ ...fields, crc32: checksumOf(fields) }, null, indent);
}

/** The checksum of the fields as one line of JSON, because an editor may change spaces and line breaks. */
function checksumOf(fields: object): string {
  const line = Buffer.from(JSON.stringify(fields));
  return crc32(line, 0, line.length).toString(16).padStart(8, '0');
}

/** Files from before the checksum have exactly these fields, so a damaged `crc32` is not taken for a missing one. */
const FIELDS_WITHOUT_CHECKSUM = 'format,nodeId,clusterId,startCount,fresh';

/** Null when it is no JSON, or its checksum does not hold. */
function fieldsOf(text: string): Record<string, unknown> | null {
  const value = parseJson(text);
  if (typeof value !== 'object' || value === null) return null;
  const { crc32: stored, ...fields } = value as Record<string, unknown>;
  // A file of another format may have another kind of checksum. `parse` refuses it by its format.
  const { format } = fields;
  const isForeign = Number.isInteger(format) && !isKnownFormat(format);
  const isUnchecked = isForeign || Object.keys(fields).join() === FIELDS_WITHOUT_CHECKSUM;
  return (stored === undefined ? isUnchecked : stored === checksumOf(fields)) ? fields : null;
}

function parse(text: string): NodeIdentity {
  const fields = fieldsOf(text);
  if (fields === null) throw damaged();
  const { format, ...identity } = fields;
  if (!isKnownFormat(format)) {
    const known = `this version reads up to ${FORMAT_WITH_VERSION}`;
    throw new NewerDirectoryError(`${PATH} has format ${String(format)}; ${known}: use a newer sidelog`);
  }
  const { activeVersion = 1 } = identity;
  if (typeof activeVersion !== 'number' || activeVersion < 1) throw damaged();
  if (activeVersion > ACTIVE_VERSION_MAX) {
    const known = `this build understands up to ${ACTIVE_VERSION_MAX}`;
    throw new NewerDirectoryError(`${PATH} has active version ${activeVersion}; ${known}: use a newer sidelog`);
  }
  // The first versions stored no ids of starts.
  const { nodeId, clusterId, startCount, fresh, starts = [] } = identity;
  const isId = (value: unknown): boolean => typeof value === 'string' && /^[0-9a-f]{32}$/.test(value);
  const isWhole = isId(nodeId) && isId(clusterId) && Number.isSafeInteger(startCount) && typeof fresh === 'boolean';
  if (!isWhole || !Array.isArray(starts) || !starts.every(isId)) throw damaged();
  return { ...identity, starts } as unknown as NodeIdentity;
}

function isKnownFormat(format: unknown): boolean {
  return format === FORMAT_VERSION || format === FORMAT_WITH_VERSION;
}

function damaged(): IdentityError {
  return new CorruptIdentityError(`${PATH} is damaged: put it back from a backup`);
}
