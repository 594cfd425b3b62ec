// Combines the backups of several nodes of one cluster into the logs of one data directory.
//
// Invariant: without a fault, the result has every log of the newest catalog, and keeps the same rules between logs as
// the backup of a single node (back-up.ts).
import type { Catalog } from '../../catalog/catalog.ts';
import type { Disk } from '../../index/disk.ts';
import { type FoundLog, LogFiles, LOGS } from '../logs/files.ts';
import {
  type Choice,
  CLOCK_SKEW_MS,
  chooseCopies,
  type DiscardedEnd,
  findDiscardedEnds,
  type NodeBackup,
} from './choose-copies.ts';
import { Copies } from './copies.ts';
import { type CopyFacts, factsOf } from './copy-facts.ts';
import { type CopyPorts, tryCopy, unlessFailed } from './copy-logs.ts';
import { extendCopy } from './extend-copy.ts';
import { findGaps } from './gaps.ts';

export interface BackupPart extends NodeBackup {
  readonly disk: Disk;
  readonly catalog: Catalog;
  /** The index of the catalog's last entry. */
  readonly catalogIndex: number;
}

export interface Combined {
  /** The names of the logs that were copied. */
  readonly restored: string[];
  readonly faults: string[];
  readonly warnings: string[];
}

type Ports = Omit<CopyPorts, 'source'>;
type Listings = ReadonlyMap<BackupPart, ReadonlyMap<string, FoundLog>>;

/** Rejects with DiskError. */
export async function combineBackups(ports: Ports, parts: readonly BackupPart[]): Promise<Combined> {
  const { catalog, catalogIndex } = parts.reduce((a, b) => (b.catalogIndex > a.catalogIndex ? b : a));
  const logs = [...catalog.logs.values()].filter((log) => log !== catalog.own);
  const existing = logs.filter(({ phase }) => phase === 'live' || phase === 'founding');
  const uids = new Set(existing.map(({ uid }) => uid));
  const choices = chooseCopies(parts, uids);
  const chosenUids = new Set(choices.map(({ records }) => records.copy.logUid));
  const missing = existing.filter(({ uid, phase }) => phase === 'live' && !chosenUids.has(uid));
  const faults = missing.map(({ name }) => `log "${name}" is in none of these backups`);
  faults.push(...findDiscardedEnds(parts, uids).map(describeDiscardedEnd));

  const listings = new Map<BackupPart, Map<string, FoundLog>>();
  for (const part of parts) {
    const folders = await new LogFiles(part.disk).look();
    listings.set(part, new Map(folders.map((found) => [found.uid, withSettingsOf(catalog, found)])));
  }
  const copied: CopyFacts[] = [];
  const restored: string[] = [];
  const failed = new Set(missing.map(({ uid }) => uid));
  for (const choice of choices) {
    const facts = await copyChoice(ports, listings, choice, faults);
    if (facts === null) failed.add(choice.records.copy.logUid);
    else {
      copied.push(facts);
      restored.push(choice.records.copy.log);
    }
  }

  const catalogCopy = { catalog, facts: { lastIndex: catalogIndex, configuredNodeId: undefined } };
  const gaps = findGaps(new Copies({ copied, deleted: new Set(), failed }, catalogCopy, null), []);
  const warnings: string[] = [];
  for (const { kind, message } of gaps) {
    (kind === 'lag' || kind === 'absent' ? faults : warnings).push(`even in the newest backup, ${message}`);
  }
  return { restored, faults: [...new Set(faults)], warnings: [...new Set(warnings)] };
}

function describeDiscardedEnd({ damaged, intact }: DiscardedEnd): string {
  return (
    `the newest copy of log "${damaged.log}" is damaged and ends at offset ${damaged.nextOffset}, ` +
    `so the restore uses an older copy that ends at offset ${intact.nextOffset}`
  );
}

/** A change of settings adds no entry to its log, so the copy with the newest records may have outdated settings. */
function withSettingsOf(catalog: Catalog, found: FoundLog): FoundLog {
  const { uid, descriptor } = found;
  const settings = catalog.logs.get(uid)?.settings;
  if (settings === undefined || typeof descriptor === 'string') return found;
  return { ...found, descriptor: { ...descriptor, settings } };
}

/** Copies the chosen progress, and extends it with the chosen records. */
async function copyChoice(
  ports: Ports,
  listings: Listings,
  { records, progress, isOrdered }: Choice<BackupPart>,
  faults: string[],
): Promise<CopyFacts | null> {
  const { log, logUid, lastIndex } = records.copy;
  const { target, yieldTurn } = ports;
  const newest = listings.get(records.backup)!.get(logUid);
  const older = progress === records ? undefined : listings.get(progress.backup)!.get(logUid);
  if (older !== undefined && typeof newest?.descriptor === 'object') {
    const { descriptor } = newest;
    const baseFaults: string[] = [];
    const base = await tryCopy({ ...ports, source: progress.backup.disk }, older, baseFaults, 1);
    if (base !== null && baseFaults.length === 0) {
      await new LogFiles(target).writeDescriptor(`${LOGS}/${logUid}`, descriptor);
      const extension = extendCopy(
        records.backup.disk,
        target,
        descriptor,
        base.state.appliedIndex,
        yieldTurn,
      );
      const extended = await unlessFailed(extension);
      const state = extended === 'unchanged' ? base.state : extended?.state;
      if (state?.appliedIndex === lastIndex) return factsOf(descriptor, state);
    }
  }
  if (!isOrdered || progress !== records) {
    const remedy = records.backup.isStopped
      ? 'they stored progress just before the node stopped, and that work will not be repeated'
      : `add a second backup of each node, taken at least ${CLOCK_SKEW_MS / 1000} s after the first ones`;
    faults.push(`the consumers of log "${log}" may be ahead of their output in other logs (${remedy})`);
  }
  const copy = newest && (await tryCopy({ ...ports, source: records.backup.disk }, newest, faults, 1));
  if (copy?.state.appliedIndex !== lastIndex) faults.push(`log "${log}" does not end where its backup says`);
  return copy && typeof newest.descriptor === 'object' ? factsOf(newest.descriptor, copy.state) : null;
}
