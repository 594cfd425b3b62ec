// `sidelog backup` and `sidelog restore`. A backup is a folder with `logs/` as in a data directory, and `backup.json`,
// which is written last and says where each log ends. It has no `node.json`, so no server starts on it.
//
// Invariants: both write only into a new folder (new-folder.ts). A restored directory is a new node of a new cluster, and
// each log has a new log_uid, so nobody takes it for the original.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as yieldTurn, setTimeout as sleep } from 'node:timers/promises';
import { replaceFile } from '../../index/disk.ts';
import type { Disk } from '../../index/disk.ts';
import { Catalog } from '../../catalog/catalog.ts';
import { STANDBY_FILE } from '../../features/bucket/standby/marker.ts';
import { ACTIVE_VERSION_MAX } from '../../node/active-version.ts';
import { backUp } from '../../node/backup/back-up.ts';
import { type BackupPart, type Combined, combineBackups } from '../../node/backup/combine.ts';
import { nameOf, tryCopy } from '../../node/backup/copy-logs.ts';
import { LogFiles } from '../../node/logs/files.ts';
import type { FoundLog } from '../../node/logs/files.ts';
import { IdentityError, NewerDirectoryError, readIdentity, versionOf } from '../../node/identity.ts';
import { previewLossOf, tryAcceptLossOf } from '../../node/offline.ts';
import { LogListing } from '../../node/remedy/listing.ts';
import { becomeRestored } from '../../node/recover.ts';
import { finish } from '../../node/unfinished.ts';
import { messageOf } from '../../segment/damage.ts';
import { NodeDisk } from '../../segment/disk/node-disk.ts';
import { mayBeHeld } from '../../segment/lock/lock.ts';
import { count, id, listOf, oneOf, record } from '../../wire/json-shapes.ts';
import { printable } from '../../text/printable.ts';
import { readInputFileSync } from '../../files/input-file.ts';
import { isBucketUrl } from '../bucket/commands.ts';
import { CliError, Exit } from '../command.ts';
import type { Command, CommandInput, ExitCode } from '../command.ts';
import { counted, JSON_OPTION, printResult } from '../output/output.ts';
import { writeStderr, writeWarning } from '../output/stdout.ts';
import { DATA_DIR_OPTION, dataDirOf, existingDataDir, newId } from './data-directory.ts';
import {
  alternativeTo, CATALOG, FORMAT, FORMAT_WITH_VERSION, type Manifest, MANIFEST, MANIFEST_SIZE_MAX, readManifest,
} from './manifest.ts';
import { fillNew } from './new-folder.ts';

/** With less free space a replica may not have been able to write. */
const FULL_BYTES = 4 * 1024 * 1024;

const isPart = record({ catalogIndex: count, damagedUids: listOf(id), isOrdered: oneOf(true, false), endedMs: count });

export const backupCommands: readonly Command[] = [
  {
    name: 'backup', operands: 'FOLDER', arity: [1, 1], run: backup,
    summary: 'copy the logs of a data directory into a new folder; the server may be running',
    options: { 'data-dir': DATA_DIR_OPTION, ...JSON_OPTION },
    details: `Each log is copied as a consistent snapshot, with its positions, producers and settings, and every checksum of the copy is checked.
A record that moves between logs during the backup, as a dead letter or in a redrive, is kept, possibly twice.
Positions, job states and checkpoints are never newer than the records that their consumers appended to other logs.
In a cluster, the command waits up to 30 s for a replica that lags.
Exits 1 if a log is damaged, still lags, or is stored only on other nodes; the backup then contains all other logs.
Also exits 1 if the data is stale, because the node is cut off from its cluster, was replaced, or is a bucket's standby.
If the command is interrupted, run it again. "sidelog verify --data-dir FOLDER" checks a backup.`,
  },
  {
    name: 'restore', operands: 'FOLDER...', arity: [1, Infinity],
    run: (input) => (input.operands.some(isBucketUrl) ? restoreFromBucket(input) : restore(input)),
    summary: 'create a data directory from a backup, or from a bucket (s3://, gs:// or az://)',
    options: {
      'data-dir': DATA_DIR_OPTION,
      'accept-loss': { type: 'boolean', help: 'even if the backup is incomplete or damaged' },
      ...JSON_OPTION,
    },
    details: `The directory must be new or empty. It becomes a single node, which others may join. Each log gets a new log_uid, so that
clients notice. A node of a running cluster needs no backup: start it with an empty directory.
If no node has all logs, give the backups of all nodes of the cluster, and the command combines them.
If the command is interrupted, run it again. Run as root, it gives the files to the owner of the empty directory.`,
  },
];

async function backup({ values, operands: [folder] }: CommandInput): Promise<ExitCode> {
  const source = new NodeDisk(existingDataDir(values), 'heap');
  const { made, isPartial } = await fillNew('backup', folder!, [source], (target) => writeBackup(source, target));
  // Another attempt on a stopped node gives the same result.
  const advice = isPartial || made.part?.isStopped === true
    ? 'back up the other nodes too, and give all of these backups to "sidelog restore"'
    : 'keep the one before, and try again or on another node';
  const records = made.logs.reduce((sum, { logStart, nextOffset }) => sum + nextOffset - logStart, 0);
  const copied = `${counted(made.logs.length, 'log')} with ${counted(records, 'record')}`;
  printResult(values, made, `Copied ${copied} to ${folder}.`, ...made.faults.map(missing));
  for (const warning of made.warnings ?? []) writeWarning(warning);
  if (made.faults.length > 0) throw new CliError(`the backup is not whole: ${made.stale ?? made.faults[0]}; ${advice}`);
  if (made.stale !== undefined) throw new CliError(`the backup may lack acknowledged records: ${made.stale}; ${advice}`);
  return Exit.ok;
}

/** The part of `backup` that writes. `isPartial` means that some logs have no replica on this node. */
export async function writeBackup(source: NodeDisk, target: Disk): Promise<{ made: Manifest; isPartial: boolean }> {
  const time = new Date().toISOString();
  const onWait = (reason: string): void => void process.stderr.write(`sidelog: waiting for up to 30 s: ${reason}\n`);
  const wasStandby = await source.exists(STANDBY_FILE);
  const isStopped = !(await mayBeHeld(source.root));
  const ports = { source, target, yieldTurn, sleep, monotonicMs: () => performance.now(), wallMs: Date.now, onWait, isStopped };
  const { catalog, catalogIndex, damagedUids, isOrdered, isPartial, staleness, ...copied } = await backUp(ports);
  const isStandby = wasStandby || (await source.exists(STANDBY_FILE));
  const stale = isStandby ? 'this node is a standby, and another node has taken over its bucket' : staleness;
  const part = { catalogIndex, damagedUids, isOrdered, isStopped, endedMs: Date.now() };
  const manifest: Manifest = { format: FORMAT, time, ...copied, ...(stale !== '' && { stale }), ...(catalog !== null && { part }) };
  if (catalog !== null) await replaceFile(target, CATALOG, catalog.encode());
  // A replica without room falls behind, while the others go on.
  if ((catalog?.nodes.size ?? 0) > 1 && (await source.space()).freeBytes < FULL_BYTES) {
    manifest.faults.push('the disk of this node is full, so its replicas may lack records that the others have');
  }
  // For a directory that loses only this file.
  if (await source.exists('node.json')) await replaceFile(target, 'node.json.copy', readFileSync(join(source.root, 'node.json')));
  const made = withVersion(manifest, Math.max(catalog?.activeVersion ?? 1, await storedVersion(source)));
  await finish(target, 'backup', Buffer.from(`${JSON.stringify(made)}\n`));
  return { made, isPartial };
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

interface Backups {
  readonly manifests: readonly Manifest[];
  readonly sources: readonly NodeDisk[];
  /** Null for a single backup. */
  readonly parts: readonly BackupPart[] | null;
}

/** Throws CliError. */
export function openBackups(folders: readonly string[]): Backups {
  const manifests = folders.map(readManifest);
  const parts = folders.length > 1 ? readParts(folders, manifests) : null;
  return { manifests, parts, sources: folders.map((folder) => new NodeDisk(folder, 'heap')) };
}

/** The part of `restore` that writes. `effects` says what the accepted loss has cost. */
export async function writeRestored(
  { manifests, sources, parts }: Backups, target: Disk, acceptsLoss: boolean,
): Promise<Combined & { effects: string[] }> {
  const copied = parts === null
    ? await copyBackup(manifests[0]!, sources[0]!, target)
    : { ...(await combineBackups({ target, yieldTurn, sleep }, parts)), version: Math.max(...manifests.map((one) => one.activeVersion ?? 1)) };
  const { faults, version } = copied;
  const effects: string[] = [];
  const listing = new LogListing(target);
  for (const found of faults.length > 0 ? await listing.logs() : []) {
    const lines = acceptsLoss
      ? await tryAcceptLossOf(found, target, yieldTurn, true, listing)
      : await previewLossOf(found, target, yieldTurn, listing);
    effects.push(...lines.map((line) => `${nameOf(found)}: ${line}`));
  }
  if (faults.length > 0 && !acceptsLoss) {
    // The error names the first fault, and --accept-loss would accept the others too.
    for (const fault of faults.slice(1)) writeStderr(`${printable(missing(fault))}\n`);
    for (const line of effects) writeStderr(`EFFECT ${line}\n`);
    const alternative = parts === null ? alternativeTo(manifests[0]!) : 'use other backups';
    throw new CliError(`nothing was restored: ${faults[0]}; ${alternative}, or add --accept-loss to restore this data as it is`);
  }
  await becomeRestored(target, manifests[0]!.ofCluster, newId, version, Date.now());
  return { ...copied, effects };
}

async function restore({ values, operands: folders }: CommandInput): Promise<ExitCode> {
  const backups = openBackups(folders);
  const { manifests, sources } = backups;
  const time = manifests.map((manifest) => manifest.time).sort()[0]!;
  const fill = (target: Disk): ReturnType<typeof writeRestored> => writeRestored(backups, target, values['accept-loss'] === true);
  const { restored, faults, warnings, effects } = await fillNew('restore', dataDirOf(values), sources, fill);
  const stale = manifests.flatMap((one, i) => (one.stale === undefined ? [] : `${folders[i]} may lack acknowledged records: ${one.stale}`));
  for (const warning of [...stale, ...warnings]) writeWarning(warning);
  const done = `Restored ${counted(restored.length, 'log')} as of ${time} into ${dataDirOf(values)}.`;
  const accepted = effects.map((line) => `ACCEPTED ${line}`);
  printResult(values, { restored, time, faults, accepted: effects }, done, ...faults.map(missing), ...accepted);
  return Exit.ok;
}

/** Copies the logs of a single backup, and determines their active version. */
async function copyBackup({ activeVersion, logs, faults }: Manifest, source: Disk, target: Disk): Promise<Combined & { version: number }> {
  // The manifest of a replica that was set aside has no version. For its modules only the newest one is safe.
  let hasModules = false;
  const restored: string[] = [];
  const there = await new LogFiles(source).look();
  for (const { log, logUid, lastIndex } of logs) {
    const found = there.find(({ uid }) => uid === logUid);
    const copy = found && (await tryCopy({ source, target, yieldTurn, sleep }, undeleted(found), faults, 1));
    // The manifest of a damaged replica that was set aside has no end.
    const isComplete = copy && copy.state.appliedIndex === (lastIndex ?? copy.state.appliedIndex);
    if (!isComplete) faults.push(`log "${log}" does not end where ${MANIFEST} says`);
    if (copy) restored.push(log);
    hasModules ||= copy?.state.modules.isEmpty === false;
  }
  return { restored, faults, warnings: [], version: activeVersion ?? (hasModules ? ACTIVE_VERSION_MAX : 1) };
}

/** Throws CliError unless the backups are of one cluster. */
function readParts(folders: readonly string[], manifests: readonly Manifest[]): BackupPart[] {
  const parts = manifests.map(({ part, logs, time, stale }, i): BackupPart => {
    const folder = folders[i]!;
    try {
      if (!isPart(part)) throw new Error('it must be the backup of a cluster node, taken with a release after 0.10');
      const catalog = Catalog.decode(readInputFileSync(join(folder, CATALOG), MANIFEST_SIZE_MAX));
      return { ...part!, logs, catalog, disk: new NodeDisk(folder, 'heap'), isStale: stale !== undefined, beganMs: Date.parse(time) };
    } catch (error) {
      throw new CliError(`${folder} cannot be combined with other backups: ${messageOf(error)}`, Exit.usage);
    }
  });
  const stranger = parts.findIndex(({ catalog }) => catalog.clusterId !== parts[0]!.catalog.clusterId);
  if (stranger < 0) return parts;
  throw new CliError(`${folders[0]} and ${folders[stranger]} are backups of different clusters: give the backups of one cluster`, Exit.usage);
}

/** A replica may have been set aside from the trash. */
function undeleted(found: FoundLog): FoundLog {
  const { descriptor } = found;
  return typeof descriptor === 'string' ? found : { ...found, descriptor: { ...descriptor, deletedMs: undefined } };
}

async function restoreFromBucket(input: CommandInput): Promise<ExitCode> {
  if (input.operands.length > 1) throw new CliError('a bucket cannot be combined with another backup: give only its URL', Exit.usage);
  const actions = await import('../bucket/actions.ts');
  return actions.restore(input, (fill) => fillNew('restore', dataDirOf(input.values), [{ root: 'the bucket' }], fill));
}

function missing(fault: string): string {
  return `Not complete: ${fault}.`;
}
