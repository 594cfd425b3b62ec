// `sidelog verify`: reads every byte of a data directory and checks every checksum and index entry. Each
// finding is one line with file, position and offsets; the exit code tells whether there was any.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as yieldTurn } from 'node:timers/promises';
import { type Disk, DiskError } from '../../index/disk.ts';
import { BUCKET_NOTE } from '../../node/bucket-note.ts';
import { IdentityError, raiseToMinimum, readIdentity } from '../../node/identity.ts';
import { checkLog, excuseUnbegun, findLogs, findMissing, giveUpMissing, tryAcceptLossOf } from '../../node/offline.ts';
import type { LogCheck, OfflineOptions } from '../../node/offline.ts';
import { LogListing } from '../../node/remedy/listing.ts';
import { readJournal } from '../../node/logs/unbegun.ts';
import { replayWriteJournal } from '../../node/write-journal/startup-replay.ts';
import { describeDamage, messageOf } from '../../segment/damage.ts';
import { JOURNAL_PATHS } from '../../segment/raft-state/journal.ts';
import { NodeDisk } from '../../segment/disk/node-disk.ts';
import { JournalOverlay } from '../../segment/write-journal/overlay.ts';
import { printable } from '../../text/printable.ts';
import { formatSize } from '../../text/units.ts';
import { CliError, Exit } from '../command.ts';
import type { Command, ExitCode, OptionValues } from '../command.ts';
import { DATA_DIR_OPTION, dataDirOf, withDataDirectory } from './data-directory.ts';
import { alternativeTo, MANIFEST, type Manifest, readManifest } from './manifest.ts';
import { isStdoutGone, printJson, writeStdout, writeWarning } from '../output/stdout.ts';
import { Progress } from '../output/terminal.ts';
import { faultsOfBackup } from './verify-backup.ts';
import type { DirectoryBucket } from './verify-bucket.ts';

export const verifyCommand: Command = {
  name: 'verify',
  summary: 'check every checksum and index entry of a data directory or a backup',
  options: {
    'data-dir': DATA_DIR_OPTION,
    'repair-index': { type: 'boolean', help: 'rebuild index files that disagree with their segment' },
    'accept-loss': { type: 'boolean', help: 'let logs that were stopped by damage accept records again' },
    json: { type: 'boolean', help: 'the full report as one JSON object' },
  },
  details: `Stop the server first. Exits 0 if everything is valid, was repaired, or had its loss
accepted, and 1 otherwise. Each finding names the file, the position in it and the offsets concerned.
The command never truncates a log: damaged records stay unreadable, and later ones stay readable.
Without --accept-loss, lines that begin with EFFECT say what accepting would lose or repeat.
If the directory has a bucket, --accept-loss first fetches the damaged records from there. It needs the
node's credentials for that, and accepts only the loss of records that the bucket lacks too.
If --data-dir is a backup, the command also checks that every log is complete, and changes nothing.`,
  run: ({ values }) => (isBackup(dataDirOf(values)) ? verifyBackup(values) : withDataDirectory(values, async (disk) => {
    const needsBucket = values['accept-loss'] === true && (await disk.exists(BUCKET_NOTE));
    const bucket = needsBucket ? new (await import('./verify-bucket.ts')).DirectoryBucket(disk) : null;
    return verify(disk, values, bucket, null).finally(() => bucket?.close());
  })),
};

const NOT_ACCEPTED = 'the loss is not accepted, because';
const FETCHED = 'damaged entries were replaced with those of the bucket';

interface Finding {
  readonly log: string;
  readonly kind: 'damage' | 'index' | 'file';
  readonly message: string;
  readonly file?: string;
  readonly position?: number;
  readonly firstOffset?: number;
  /** -1: not known. */
  readonly lastOffset?: number;
  /** Nothing has to be done about it. */
  readonly settled: boolean;
  readonly repaired?: boolean;
}

function isBackup(path: string): boolean {
  return existsSync(join(path, MANIFEST)) && !existsSync(join(path, 'node.json'));
}

/** Writes nothing, not even a lock, because no server runs on a backup. */
async function verifyBackup(values: OptionValues): Promise<ExitCode> {
  const path = dataDirOf(values);
  if (values['accept-loss'] === true || values['repair-index'] === true) {
    const advice = '"sidelog restore" rebuilds its indexes, and with --accept-loss it restores a damaged backup';
    throw new CliError(`${path} is a backup, which verify does not change: ${advice}`, Exit.usage);
  }
  const manifest = readManifest(path);
  if (manifest.stale !== undefined) writeWarning(`${path} may lack acknowledged records: ${manifest.stale}`);
  return verify(new NodeDisk(path, 'heap'), values, null, manifest).catch((error: unknown) => {
    throw error instanceof DiskError ? new CliError(`--data-dir ${path}: ${messageOf(error)}`) : error;
  });
}

type Say = (line: string) => Promise<void> | null;

interface Checked {
  readonly findings: Finding[];
  readonly accepted: string[];
  readonly checks: LogCheck[];
}

/** `manifest` is that of a backup, or null for a data directory. */
async function verify(disk: NodeDisk, values: OptionValues, bucket: DirectoryBucket | null, manifest: Manifest | null): Promise<ExitCode> {
  const say: Say = (line) => (values['json'] === true ? null : writeStdout(`${line}\n`));
  const checked = await checkDirectory(disk, values, say, bucket, manifest !== null);
  if (checked === null) return Exit.failed;
  const { findings, accepted, checks } = checked;
  for (const fault of manifest === null ? [] : await faultsOfBackup(disk, manifest, checks)) {
    await say(`INCOMPLETE ${printable(fault.message)}`);
    findings.push({ ...fault, kind: 'file', settled: false });
  }
  const open = findings.filter(({ settled }) => !settled).length;
  if (values['json'] === true) printJson({ ok: open === 0, dataDir: disk.root, findings, accepted, logs: checks.map(summary) });
  else if (manifest === null) await say(open === 0 ? verdictOf(findings) : `findings: ${open}`);
  else if (open === 0) {
    const hasDamage = findings.some(({ kind }) => kind === 'damage');
    const verdict = hasDamage ? 'the damage above is a loss that was accepted before' : 'every checksum holds';
    await say(`the backup of ${manifest.time} is complete, and ${verdict}`);
  } else await say(`findings: ${open}; ${alternativeTo(manifest)}, or run "sidelog restore FOLDER --accept-loss"`);
  return open === 0 ? Exit.ok : Exit.failed;
}

/** Checks the files, and makes the repairs that `values` ask for. Resolves with null if nobody reads the output. */
export async function checkDirectory(
  disk: Disk, values: OptionValues, say: Say, bucket: DirectoryBucket | null = null, ofBackup = false,
): Promise<Checked | null> {
  const acceptsLoss = values['accept-loss'] === true;
  const mends = acceptsLoss || values['repair-index'] === true;
  const findings = ofBackup ? [] : await checkNodeFiles(disk, acceptsLoss);
  const accepted: string[] = [];
  const checks: LogCheck[] = [];
  for (const finding of findings) await say(`DAMAGE ${finding.message}`);
  const progress = new Progress();
  const replayed = new JournalOverlay(disk);
  const listing = new LogListing(disk);
  for (const found of await findLogs(disk)) {
    // Nobody reads the rest, and without it the result is unknown. Repairs are still done.
    if (isStdoutGone() && !mends) return null;
    const options: OfflineOptions = {
      disk: replayed, yieldTurn, listing, repairIndex: values['repair-index'] === true,
      progress: (log, done, total) => progress.update(`bytes of ${log} checked`, done, done, total === 0 ? 1 : done / total),
    };
    const { isRepaired = false, refusal = null } = (await bucket?.repair(found, { ...options, disk })) ?? {};
    const accepts = acceptsLoss && refusal === null;
    const given = accepts ? await tryAcceptLossOf(found, disk, yieldTurn, false, listing) : [];
    const checked = await checkLog(found, options);
    progress.end();
    const check = ofBackup ? asInBackup(checked) : await excuseUnbegun(checked, found, disk);
    const ofLog = findingsOf(check, accepts);
    const log = check.name || check.uid;
    if (isRepaired) ofLog.unshift({ log, kind: 'file', message: FETCHED, settled: true, repaired: true });
    if (refusal !== null) ofLog.push({ log, kind: 'file', message: `${NOT_ACCEPTED} ${refusal}`, settled: false });
    await say(`${title(check).padEnd(24)} ${figures(check)}`);
    for (const line of given) await say(`  ACCEPTED ${line}`);
    for (const finding of ofLog) await say(`  ${label(finding)} ${finding.message}`);
    for (const line of acceptsLoss ? [] : effectsOf(check)) await say(`  EFFECT ${line}`);
    findings.push(...ofLog);
    accepted.push(...given);
    checks.push(check);
  }
  // The journal was kept for the losses that are accepted now.
  if (acceptsLoss) await replayWriteJournal(disk, () => {}, { acceptsLoss });
  return { findings, accepted, checks };
}

/** No other replica repairs a backup, and a restore does not read its indexes. */
function asInBackup({ report, ...check }: LogCheck): LogCheck {
  return { ...check, hasPeers: false, report: report && { ...report, index: [] } };
}

/** The last line, if every finding is settled. */
function verdictOf(findings: readonly Finding[]): string {
  if (!findings.some(({ kind }) => kind === 'damage')) return 'every checksum and index entry holds';
  return 'the loss is accepted; the damaged ranges above stay unreadable until they are trimmed or repaired';
}

async function checkNodeFiles(disk: Disk, acceptsLoss: boolean): Promise<Finding[]> {
  const findings: Finding[] = [];
  const fault = (message: string, settled = false): void => void findings.push({ log: '', kind: 'file', message, settled });
  const identity = await readIdentity(disk).catch((error: unknown) => {
    if (!(error instanceof IdentityError || error instanceof DiskError)) throw error;
    fault(messageOf(error));
  });
  if (acceptsLoss && identity !== undefined) await raiseToMinimum(disk);
  const kept = acceptsLoss ? await replayWriteJournal(disk, () => {}, { acceptsLoss }) : null;
  if (kept?.isStillNeeded === null) fault(`the write journal could not be replayed: ${kept.reason}`);
  const merged = await readJournal(disk);
  // The next start repairs one bad copy. Only records that are bad in both are lost.
  if (merged.incomplete) fault(`${JOURNAL_PATHS.join(' and ')}: the same records are bad in both; what they said of terms and votes is lost`);
  const missing = await findMissing(disk, [...merged.entries.values()]);
  for (const folder of missing) fault(`${folder}: the folder of this log is missing, with everything that was in it`, acceptsLoss);
  if (acceptsLoss && missing.length > 0) await giveUpMissing(disk);
  return findings;
}

function findingsOf(check: LogCheck, acceptsLoss: boolean): Finding[] {
  const log = check.name || check.uid;
  const findings: Finding[] = check.faults.map((message) => ({ log, kind: 'file', message, settled: false }));
  for (const range of check.report?.damage ?? []) {
    const { file, position, firstOffset, lastOffset } = range;
    const settled = acceptsLoss || check.accepted.includes(range);
    findings.push({ log, kind: 'damage', message: describeDamage(range), file, position, firstOffset, lastOffset, settled });
  }
  if (acceptsLoss && check.lacksEnd && !check.hasPeers) {
    const advice = 'restore the file named above, or move it away and repeat this command';
    findings.push({ log, kind: 'file', message: `${check.folder}: the log stays stopped: ${advice}`, settled: false });
  }
  for (const { file, reason, unfinished, repaired } of check.report?.index ?? []) {
    const message = `${file}: ${reason}${unfinished && !repaired ? ': it is made again when it is needed' : ''}`;
    findings.push({ log, kind: 'index', message, file, settled: repaired || unfinished, repaired });
  }
  return findings;
}

/** Other replicas repair a damaged one, so accepting its loss affects no feature. */
function effectsOf({ hasPeers, effects }: LogCheck): readonly string[] {
  return hasPeers ? [] : effects;
}

function label({ kind, settled, repaired }: Finding): string {
  if (repaired === true) return 'REPAIRED';
  return kind !== 'index' ? 'DAMAGE' : settled ? 'NOTE' : 'INDEX';
}

function title({ name, uid, deleted }: LogCheck): string {
  return `${name || uid}${deleted ? ` (deleted, ${uid})` : ''}`;
}

function figures({ report }: LogCheck): string {
  if (report === null) return 'cannot be read';
  const { segments, batches, records, bytes, firstOffset, nextOffset, unsyncedBytes } = report;
  const tail = unsyncedBytes > 0 ? `, ${formatSize(unsyncedBytes)} that were never acked behind the end` : '';
  const offsets = nextOffset > firstOffset ? ` (offsets ${firstOffset} to ${nextOffset - 1})` : '';
  return `records: ${records}${offsets}, batches: ${batches}, segments: ${segments}, ${formatSize(bytes)}${tail}`;
}

function summary(check: LogCheck): object {
  const { name, uid, folder, deleted, report } = check;
  if (report === null) return { name, uid, folder, deleted };
  const { damage: _damage, index: _index, ...counts } = report;
  return { name, uid, folder, deleted, ...counts, effects: effectsOf(check) };
}
