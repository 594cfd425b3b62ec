// `sidelog verify`: reads every byte of a data directory and checks every checksum and index entry. Each
// finding is one line with file, position and offsets; the exit code tells whether there was any.
import { setImmediate as yieldTurn } from 'node:timers/promises';
import { DiskError } from '../../index/disk.ts';
import { BUCKET_NOTE } from '../../node/bucket-note.ts';
import { IdentityError, raiseToMinimum, readIdentity } from '../../node/identity.ts';
import { checkLog, excuseUnbegun, findLogs, findMissing, giveUpMissing, tryAcceptLossOf } from '../../node/offline.ts';
import type { LogCheck, OfflineOptions } from '../../node/offline.ts';
import { LogListing } from '../../node/remedy/listing.ts';
import { readJournal } from '../../node/logs/unbegun.ts';
import { replayWriteJournal } from '../../node/write-journal/startup-replay.ts';
import { describeDamage, messageOf } from '../../segment/damage.ts';
import { JOURNAL_PATHS } from '../../segment/raft-state/journal.ts';
import type { NodeDisk } from '../../segment/disk/node-disk.ts';
import { JournalOverlay } from '../../segment/write-journal/overlay.ts';
import { formatSize } from '../../text/units.ts';
import { Exit } from '../command.ts';
import type { Command, ExitCode, OptionValues } from '../command.ts';
import { DATA_DIR_OPTION, withDataDirectory } from './data-directory.ts';
import { isStdoutGone, printJson, writeStdout } from '../output/stdout.ts';
import { Progress } from '../output/terminal.ts';
import type { DirectoryBucket } from './verify-bucket.ts';

export const verifyCommand: Command = {
  name: 'verify',
  summary: 'check every checksum and index entry of a data directory',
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
node's credentials for that, and accepts only the loss of records that the bucket lacks too.`,
  run: ({ values }) => withDataDirectory(values, async (disk) => {
    const needsBucket = values['accept-loss'] === true && (await disk.exists(BUCKET_NOTE));
    const bucket = needsBucket ? new (await import('./verify-bucket.ts')).DirectoryBucket(disk) : null;
    return verify(disk, values, bucket).finally(() => bucket?.close());
  }),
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

async function verify(disk: NodeDisk, values: OptionValues, bucket: DirectoryBucket | null): Promise<ExitCode> {
  const acceptsLoss = values['accept-loss'] === true;
  const mends = acceptsLoss || values['repair-index'] === true;
  const say = (line: string): Promise<void> | null => (values['json'] === true ? null : writeStdout(`${line}\n`));
  const findings = await checkNodeFiles(disk, acceptsLoss);
  const accepted: string[] = [];
  const checks: LogCheck[] = [];
  for (const finding of findings) await say(`DAMAGE ${finding.message}`);
  const progress = new Progress();
  const replayed = new JournalOverlay(disk);
  const listing = new LogListing(disk);
  for (const found of await findLogs(disk)) {
    // Nobody reads the rest, and without it the result is unknown. Repairs are still done.
    if (isStdoutGone() && !mends) return Exit.failed;
    const options: OfflineOptions = {
      disk: replayed, yieldTurn, listing, repairIndex: values['repair-index'] === true,
      progress: (log, done, total) => progress.update(`bytes of ${log} checked`, done, done, total === 0 ? 1 : done / total),
    };
    const { isRepaired = false, refusal = null } = (await bucket?.repair(found, { ...options, disk })) ?? {};
    const accepts = acceptsLoss && refusal === null;
    const given = accepts ? await tryAcceptLossOf(found, disk, yieldTurn, false, listing) : [];
    const checked = await checkLog(found, options);
    progress.end();
    const check = await excuseUnbegun(checked, found, disk);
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
  const open = findings.filter(({ settled }) => !settled).length;
  if (values['json'] === true) printJson({ ok: open === 0, dataDir: disk.root, findings, accepted, logs: checks.map(summary) });
  else await say(open === 0 ? verdictOf(findings) : `findings: ${open}`);
  return open === 0 ? Exit.ok : Exit.failed;
}

/** The last line, if every finding is settled. */
function verdictOf(findings: readonly Finding[]): string {
  if (!findings.some(({ kind }) => kind === 'damage')) return 'every checksum and index entry holds';
  return 'the loss is accepted; the damaged ranges above stay unreadable until they are trimmed or repaired';
}

async function checkNodeFiles(disk: NodeDisk, acceptsLoss: boolean): Promise<Finding[]> {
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
