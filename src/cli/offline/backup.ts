// `sidelog backup` and `sidelog restore`. A backup is a folder with `logs/` as in a data directory, and `backup.json`,
// which is written last and says where each log ends. It has no `node.json`, so no server starts on it.
//
// Invariants: both write only into a folder that was empty. A restored directory is a new node of a new cluster, and each
// log has a new log_uid, so nobody takes it for the original.
import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Catalog } from '../../catalog/catalog.ts';
import { CLUSTER_LOG } from '../../catalog/types.ts';
import { DiskError, isShortage, replaceFile } from '../../index/disk.ts';
import type { Disk } from '../../index/disk.ts';
import { ACTIVE_VERSION_MAX } from '../../node/active-version.ts';
import { LogFiles, LOGS } from '../../node/files.ts';
import type { FoundLog } from '../../node/files.ts';
import { IdentityError, NewerDirectoryError, readIdentity, versionOf } from '../../node/identity.ts';
import { becomeRestored } from '../../node/recover.ts';
import { RestoreError } from '../../node/restore.ts';
import { DamageError, messageOf } from '../../segment/damage.ts';
import { NodeDisk } from '../../segment/node-disk.ts';
import { readInputFileSync } from '../../start/input-file.ts';
import { CliError, Exit } from '../command.ts';
import type { Command, CommandInput, ExitCode } from '../command.ts';
import { counted, JSON_OPTION, printResult } from '../output.ts';
import { DATA_DIR_OPTION, dataDirOf, existingDataDir, newId } from './data-directory.ts';
import { copyLog } from './log-copy.ts';
import type { LogCopy } from './log-copy.ts';

const MANIFEST = 'backup.json';
const MANIFEST_SIZE_MAX = 64 * 1024 * 1024;
const FORMAT = 1;
/** Of a manifest that has `activeVersion`. Builds that would pass over that field refuse this format. */
const FORMAT_WITH_VERSION = 2;
/** A copy that fails may only have met a trim, so it is made again. */
const ATTEMPTS = 6;
const PAUSE_MS = 70;
/** With less free space a replica may not have been able to write. */
const FULL_BYTES = 4 * 1024 * 1024;

interface Manifest {
  readonly format: number;
  /** When it began: what the node had by then is in it. */
  readonly time: string;
  readonly ofCluster: boolean;
  /** Missing = 1. */
  readonly activeVersion?: number | undefined;
  readonly logs: { readonly log: string; readonly logUid: string; readonly logStart: number; readonly nextOffset: number; readonly lastIndex: number }[];
  /** What is missing or damaged, a line each. */
  readonly faults: string[];
}

export const backupCommands: readonly Command[] = [
  {
    name: 'backup', operands: 'FOLDER', arity: [1, 1], run: backup,
    summary: 'copy the logs of a data directory into a new folder, also while its server runs',
    options: { 'data-dir': DATA_DIR_OPTION, ...JSON_OPTION },
    details: `Each log is copied as of one moment, with its positions, producers and settings, and every checksum of the copy is checked.
Exits 1 when a log is damaged, or lies only on other nodes; all else is in the backup then.`,
  },
  {
    name: 'restore', operands: 'FOLDER', arity: [1, 1], run: restore,
    summary: 'create a data directory from a backup',
    options: {
      'data-dir': DATA_DIR_OPTION,
      'accept-loss': { type: 'boolean', help: 'even if the backup is incomplete or damaged' },
      ...JSON_OPTION,
    },
    details: `The directory must be new or empty. It becomes a node of its own, which others may join. Each log gets a new log_uid, by which
clients notice. A node of a running cluster needs no backup: start it with an empty directory.`,
  },
];

async function backup({ values, operands: [folder] }: CommandInput): Promise<ExitCode> {
  const source = new NodeDisk(existingDataDir(values), 'mirror');
  const time = new Date().toISOString();
  const made = await fillNew(folder!, source, async (target) => {
    // The catalog first: a log that it names is older than the list below.
    const own = (await new LogFiles(source).look()).find((found) => nameOf(found) === CLUSTER_LOG);
    const manifest: Manifest = { format: FORMAT, time, ofCluster: own !== undefined, logs: [], faults: [] };
    const catalog = own && ((await tryCopy(source, target, own, manifest.faults, ATTEMPTS))?.state.machine as Catalog | undefined);
    const here = await new LogFiles(source).look();
    for (const found of here) {
      const state = found.uid === own?.uid ? undefined : (await tryCopy(source, target, found, manifest.faults, ATTEMPTS))?.state;
      if (state === undefined || state.isSealed) await new LogFiles(target).discard(found.uid);
      else manifest.logs.push({ log: nameOf(found), logUid: found.uid, logStart: state.logStart, nextOffset: state.nextOffset, lastIndex: state.appliedIndex });
    }
    for (const { uid, name, phase } of catalog?.logs.values() ?? []) {
      if (phase === 'live' && !here.some((found) => found.uid === uid)) manifest.faults.push(`log "${name}" lies only on other nodes`);
    }
    // A replica without room falls behind, while the others go on.
    if ((catalog?.nodes.size ?? 0) > 1 && (await source.space()).freeBytes < FULL_BYTES) {
      manifest.faults.push('the disk of this node is full, so its replicas may lack records that the others have');
    }
    // For a directory that loses only this file.
    if (await source.exists('node.json')) await replaceFile(target, 'node.json.copy', readFileSync(join(source.root, 'node.json')));
    const finished = withVersion(manifest, Math.max(catalog?.activeVersion ?? 1, await storedVersion(source)));
    await replaceFile(target, MANIFEST, Buffer.from(`${JSON.stringify(finished)}\n`));
    return finished;
  });
  const records = made.logs.reduce((sum, { logStart, nextOffset }) => sum + nextOffset - logStart, 0);
  const copied = `${counted(made.logs.length, 'log')} with ${counted(records, 'record')}`;
  printResult(values, made, `Copied ${copied} to ${folder}.`, ...made.faults.map(missing));
  if (made.faults.length > 0) throw new CliError(`the backup is not whole: ${made.faults[0]}; keep the one before, and try again or on another node`);
  return Exit.ok;
}

/** Read after the logs, since it may rise meanwhile. If it cannot be read, only the newest one is safe. */
async function storedVersion(source: Disk): Promise<number> {
  try {
    return versionOf(await readIdentity(source));
  } catch (error) {
    if (error instanceof NewerDirectoryError) throw new CliError(error.message);
    if (error instanceof IdentityError) return ACTIVE_VERSION_MAX;
    throw error;
  }
}

function withVersion(manifest: Manifest, activeVersion: number): Manifest {
  return activeVersion > 1 ? { ...manifest, format: FORMAT_WITH_VERSION, activeVersion } : manifest;
}

async function restore({ values, operands: [folder] }: CommandInput): Promise<ExitCode> {
  const { time, ofCluster, activeVersion, logs, faults } = readManifest(folder!);
  // The manifest of a replica that was set aside has no version. For its modules only the newest one is safe.
  let hasModules = false;
  const source = new NodeDisk(folder!, 'mirror');
  const restored: string[] = [];
  await fillNew(dataDirOf(values), source, async (target) => {
    const there = await new LogFiles(source).look();
    for (const { log, logUid, lastIndex } of logs) {
      const found = there.find(({ uid }) => uid === logUid);
      const copy = found && (await tryCopy(source, target, found, faults, 1));
      if (copy?.state.appliedIndex !== lastIndex) faults.push(`log "${log}" does not end where ${MANIFEST} says`);
      if (copy) restored.push(log);
      hasModules ||= copy?.state.modules.isEmpty === false;
    }
    if (faults.length > 0 && values['accept-loss'] !== true) throw new CliError(`nothing was restored: ${faults[0]}; take another backup, or the rest of this one with --accept-loss`);
    await becomeRestored(target, ofCluster, newId, activeVersion ?? (hasModules ? ACTIVE_VERSION_MAX : 1));
  });
  const done = `Restored ${counted(restored.length, 'log')} as of ${time} into ${dataDirOf(values)}.`;
  printResult(values, { restored, time, faults }, done, ...faults.map(missing));
  return Exit.ok;
}

function missing(fault: string): string {
  return `Not complete: ${fault}.`;
}

function readManifest(folder: string): Manifest {
  try {
    const manifest = JSON.parse(readInputFileSync(join(folder, MANIFEST), MANIFEST_SIZE_MAX).toString()) as Manifest;
    const { format, activeVersion = 1 } = manifest;
    const isKnownVersion = Number.isInteger(activeVersion) && activeVersion <= ACTIVE_VERSION_MAX;
    const isKnown = (format === FORMAT || format === FORMAT_WITH_VERSION) && isKnownVersion;
    if (isKnown && Array.isArray(manifest.faults) && manifest.logs.every(({ logUid }) => logUid)) return manifest;
    throw new Error(`${MANIFEST} is of another version`);
  } catch (error) {
    throw new CliError(`${folder} is no finished backup (${messageOf(error)}): give a folder that "sidelog backup" has made`, Exit.usage);
  }
}

function nameOf({ descriptor, folder }: FoundLog): string {
  return typeof descriptor === 'string' ? folder : descriptor.name;
}

/** Null when there is no copy. Adds a line to `faults` unless the copy holds or the log was deleted. Rejects on a full disk. */
async function tryCopy(source: Disk, target: Disk, found: FoundLog, faults: string[], attempts: number): Promise<LogCopy | null> {
  const { descriptor, folder, uid } = found;
  let copy: LogCopy | null = null;
  let fault: string;
  try {
    if (typeof descriptor === 'string') throw new RestoreError(descriptor);
    if (descriptor.deletedMs !== undefined) return null;
    copy = await copyLog(source, target, descriptor);
    fault = copy.fault;
  } catch (error) {
    if (!(error instanceof DiskError || error instanceof DamageError || error instanceof RestoreError) || isShortage(error)) throw error;
    await new LogFiles(target).discard(uid);
    const isRestoring = folder !== `${LOGS}/${uid}`;
    if (!isRestoring && !(await source.exists(folder))) return null;
    fault = isRestoring ? 'its restore ends when the server starts' : messageOf(error);
  }
  if (fault !== '' && attempts > 1) return sleep(PAUSE_MS).then(() => tryCopy(source, target, found, faults, attempts - 1));
  if (fault !== '') faults.push(`log "${nameOf(found)}": ${fault}`);
  return copy;
}

/** Runs `fill` on a folder that is new or empty, and removes the copied logs when that fails. Throws CliError. */
async function fillNew<T>(path: string, source: NodeDisk, fill: (target: Disk) => Promise<T>): Promise<T> {
  if (`${resolve(path)}/`.startsWith(`${resolve(source.root)}/`)) throw new CliError(`${path} lies in ${source.root}: give a folder elsewhere`, Exit.usage);
  try {
    mkdirSync(path, { recursive: true, mode: 0o700 });
    if (readdirSync(path).some((name) => name !== 'lost+found')) throw new CliError(`${path} is not empty, and nothing is overwritten: give a new folder`, Exit.usage);
    // Of two commands at once, one fails here.
    mkdirSync(join(path, LOGS), 0o700);
    const target = new NodeDisk(path, 'mirror');
    return await fill(target).catch(async (error: unknown) => {
      await target.removeTree(LOGS);
      throw error;
    });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === undefined) throw error;
    throw new CliError(`nothing was copied from ${source.root} to ${path}: ${messageOf(error)}`, Exit.failed, { cause: error });
  }
}
