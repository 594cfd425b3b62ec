// `sidelog backup` and `sidelog restore`. A backup is a folder with `logs/` as in a data directory, and `backup.json`,
// which is written last and says where each log ends. It has no `node.json`, so no server starts on it.
//
// Invariants: both write only into a folder that was empty. A restored directory is a new node of a new cluster, and each
// log has a new log_uid, so nobody takes it for the original.
import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setImmediate as yieldTurn, setTimeout as sleep } from 'node:timers/promises';
import { replaceFile } from '../../index/disk.ts';
import type { Disk } from '../../index/disk.ts';
import { Catalog } from '../../catalog/catalog.ts';
import { STANDBY_FILE } from '../../features/bucket/standby/marker.ts';
import { ACTIVE_VERSION_MAX } from '../../node/active-version.ts';
import { backUp } from '../../node/backup/back-up.ts';
import { type BackupPart, type Combined, combineBackups } from '../../node/backup/combine.ts';
import { nameOf, tryCopy } from '../../node/backup/copy-logs.ts';
import type { CopiedLog } from '../../node/backup/copy-logs.ts';
import { LogFiles, LOGS } from '../../node/logs/files.ts';
import type { FoundLog } from '../../node/logs/files.ts';
import { IdentityError, NewerDirectoryError, readIdentity, versionOf } from '../../node/identity.ts';
import { previewLossOf, tryAcceptLossOf } from '../../node/offline.ts';
import { LogListing } from '../../node/remedy/listing.ts';
import { becomeRestored } from '../../node/recover.ts';
import { messageOf } from '../../segment/damage.ts';
import { NodeDisk } from '../../segment/disk/node-disk.ts';
import { count, id, listOf, oneOf, record } from '../../wire/json-shapes.ts';
import { makeDurableDirectory } from '../../start/durable-directory.ts';
import { readInputFileSync } from '../../files/input-file.ts';
import { isBucketUrl } from '../bucket/commands.ts';
import { CliError, Exit } from '../command.ts';
import type { Command, CommandInput, ExitCode } from '../command.ts';
import { counted, JSON_OPTION, printResult } from '../output/output.ts';
import { writeStderr } from '../output/stdout.ts';
import { DATA_DIR_OPTION, dataDirOf, existingDataDir, newId } from './data-directory.ts';

const MANIFEST = 'backup.json';
/** In the backup of a cluster node. */
const CATALOG = 'catalog.json';
const MANIFEST_SIZE_MAX = 64 * 1024 * 1024;
const FORMAT = 1;
/** Of a manifest that has `activeVersion`. Builds that would pass over that field refuse this format. */
const FORMAT_WITH_VERSION = 2;
/** With less free space a replica may not have been able to write. */
const FULL_BYTES = 4 * 1024 * 1024;

interface Manifest {
  readonly format: number;
  /** When it began: what the node had by then is in it. */
  readonly time: string;
  readonly ofCluster: boolean;
  /** Missing = 1. */
  readonly activeVersion?: number | undefined;
  readonly logs: CopiedLog[];
  /** What is missing or damaged, a line each. */
  readonly faults: string[];
  /** What could not be checked, a line each. Missing in the backups of earlier releases. */
  readonly warnings?: string[];
  /** Why the node may have lacked acknowledged records. Such a backup is still consistent. */
  readonly stale?: string;
  /** What `restore` needs to combine this backup with those of other nodes. Missing in the backups of release 0.10. */
  readonly part?: Pick<BackupPart, 'catalogIndex' | 'damagedUids' | 'isOrdered' | 'endedMs'>;
}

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
Also exits 1 if the data is stale, because the node is cut off from its cluster, was replaced, or is a bucket's standby.`,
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
If no node has all logs, give the backups of all nodes of the cluster, and the command combines them.`,
  },
];

async function backup({ values, operands: [folder] }: CommandInput): Promise<ExitCode> {
  const source = new NodeDisk(existingDataDir(values), 'heap');
  const time = new Date().toISOString();
  let advice = 'keep the one before, and try again or on another node';
  const made = await fillNew(folder!, [source], async (target) => {
    const onWait = (reason: string): void => void process.stderr.write(`sidelog: waiting for up to 30 s: ${reason}\n`);
    const wasStandby = await source.exists(STANDBY_FILE);
    const ports = { source, target, yieldTurn, sleep, monotonicMs: () => performance.now(), wallMs: Date.now, onWait };
    const { catalog, catalogIndex, damagedUids, isOrdered, isPartial, staleness, ...copied } = await backUp(ports);
    const isStandby = wasStandby || (await source.exists(STANDBY_FILE));
    const stale = isStandby ? 'this node is a standby, and another node has taken over its bucket' : staleness;
    const part = { catalogIndex, damagedUids, isOrdered, endedMs: Date.now() };
    const manifest: Manifest = { format: FORMAT, time, ...copied, ...(stale !== '' && { stale }), ...(catalog !== null && { part }) };
    if (catalog !== null) await replaceFile(target, CATALOG, catalog.encode());
    if (isPartial) advice = 'back up the other nodes too, and give all of these backups to "sidelog restore"';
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
  for (const warning of made.warnings ?? []) process.stderr.write(`sidelog: warning: ${warning}\n`);
  if (made.faults.length > 0) throw new CliError(`the backup is not whole: ${made.stale ?? made.faults[0]}; ${advice}`);
  if (made.stale !== undefined) throw new CliError(`the backup may lack acknowledged records: ${made.stale}; ${advice}`);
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

async function restore({ values, operands: folders }: CommandInput): Promise<ExitCode> {
  const manifests = folders.map(readManifest);
  const parts = folders.length > 1 ? readParts(folders, manifests) : null;
  const time = manifests.map((manifest) => manifest.time).sort()[0]!;
  const sources = folders.map((folder) => new NodeDisk(folder, 'heap'));
  const effects: string[] = [];
  const { restored, faults, warnings } = await fillNew(dataDirOf(values), sources, async (target) => {
    const copied = parts === null
      ? await copyBackup(manifests[0]!, sources[0]!, target)
      : { ...(await combineBackups({ target, yieldTurn, sleep }, parts)), version: Math.max(...manifests.map((one) => one.activeVersion ?? 1)) };
    const { faults, version } = copied;
    const acceptsLoss = values['accept-loss'] === true;
    const listing = new LogListing(target);
    for (const found of faults.length > 0 ? await listing.logs() : []) {
      const lines = acceptsLoss
        ? await tryAcceptLossOf(found, target, yieldTurn, true, listing)
        : await previewLossOf(found, target, yieldTurn, listing);
      effects.push(...lines.map((line) => `${nameOf(found)}: ${line}`));
    }
    if (faults.length > 0 && !acceptsLoss) {
      for (const line of effects) writeStderr(`EFFECT ${line}\n`);
      throw new CliError(`nothing was restored: ${faults[0]}; take another backup, or the rest of this one with --accept-loss`);
    }
    await becomeRestored(target, manifests[0]!.ofCluster, newId, version, Date.now());
    return copied;
  });
  const stale = manifests.flatMap((one, i) => (one.stale === undefined ? [] : `${folders[i]} may lack acknowledged records: ${one.stale}`));
  for (const warning of [...stale, ...warnings]) writeStderr(`sidelog: warning: ${warning}\n`);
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
  return actions.restore(input, (fill) => fillNew(dataDirOf(input.values), [{ root: 'the bucket' }], fill));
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

/** Runs `fill` on a folder that is new or empty, and removes the copied logs when that fails. Throws CliError. */
async function fillNew<T>(path: string, sources: readonly Pick<NodeDisk, 'root'>[], fill: (target: Disk) => Promise<T>): Promise<T> {
  const outer = sources.find(({ root }) => `${resolve(path)}/`.startsWith(`${resolve(root)}/`));
  if (outer !== undefined) throw new CliError(`${path} lies in ${outer.root}: give a folder elsewhere`, Exit.usage);
  try {
    makeDurableDirectory(path);
    if (readdirSync(path).some((name) => name !== 'lost+found')) throw new CliError(`${path} is not empty, and nothing is overwritten: give a new folder`, Exit.usage);
    // Of two commands at once, one fails here.
    mkdirSync(join(path, LOGS), 0o700);
    const target = new NodeDisk(path, 'heap');
    return await fill(target).catch(async (error: unknown) => {
      await target.removeTree(LOGS);
      throw error;
    });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === undefined) throw error;
    throw new CliError(`nothing was copied from ${sources.map(({ root }) => root).join(', ')} to ${path}: ${messageOf(error)}`, Exit.failed, { cause: error });
  }
}
