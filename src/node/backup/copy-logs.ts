// Copies the logs of a data directory, possibly while a server is running on it. A record that moves from one
// log to another during the backup ends up in at least one of the two copies.
import { DiskError, isShortage } from '../../index/disk.ts';
import type { Disk } from '../../index/disk.ts';
import { StateError } from '../../replica/control.ts';
import { DamageError, messageOf } from '../../segment/damage.ts';
import { type FoundLog, LOGS, LogFiles } from '../files.ts';
import { RestoreError } from '../restore.ts';
import { isUnbegun } from '../unbegun.ts';
import { CopyOrder } from './copy-order.ts';
import { extendCopy } from './extend-copy.ts';
import { linksOf } from './feeds.ts';
import { copyLog, type LogCopy } from './log-copy.ts';

/** The number of attempts to copy a log. A copy can fail merely because of a concurrent trim. */
export const ATTEMPTS = 6;
const PAUSE_MS = 70;
/**
 * How many times the directory's logs are listed at most. Without a limit, new logs could keep a backup
 * running forever.
 */
const LISTINGS_MAX = 8;

export interface CopyPorts {
  readonly source: Disk;
  readonly target: Disk;
  readonly yieldTurn: () => Promise<void>;
  readonly sleep: (ms: number) => Promise<unknown>;
}

/** The range that the copy of a log covers. */
export interface CopiedLog {
  readonly log: string;
  readonly logUid: string;
  readonly logStart: number;
  readonly nextOffset: number;
  readonly lastIndex: number;
}

export interface CopiedLogs {
  readonly logs: CopiedLog[];
  /** The uids of all logs that were found, including those that were not copied. */
  readonly uids: ReadonlySet<string>;
  /** One message for each log that is missing or damaged. */
  readonly faults: string[];
}

/** Copies all logs except `exceptUid`. Rejects with DiskError. */
export async function copyLogs(ports: CopyPorts, exceptUid?: string): Promise<CopiedLogs> {
  const order = new CopyOrder<FoundLog & { name: string }>();
  const results = new Map<string, { logs: CopiedLog[]; faults: string[] }>();
  // A log that received records from another log may have been created after the listing, so list again.
  for (let listings = 0, mayLackLogs = true; mayLackLogs && listings < LISTINGS_MAX; listings++) {
    const here = (await findReplicas(ports.source)).filter(({ uid }) => uid !== exceptUid);
    order.add(here.map((found) => ({ ...found, name: nameOf(found) })));
    mayLackLogs = false;
    for (let found = order.next(); found !== null; found = order.next()) {
      const earlier = results.get(found.uid);
      const mayExtend = earlier?.faults.length === 0 && order.hasHandedOff(found);
      const extended = mayExtend ? await tryExtend(ports, found, earlier.logs[0]!) : null;
      if (extended !== null) {
        results.set(found.uid, { logs: [extended.extent], faults: [] });
        order.extended(found, extended.incoming);
        continue;
      }
      const faults: string[] = [];
      const state = (await tryCopy(ports, found, faults, ATTEMPTS))?.state;
      const isKept = state !== undefined && !state.isSealed;
      if (!isKept) await new LogFiles(ports.target).discard(found.uid);
      results.set(found.uid, { logs: isKept ? [extentOf(found, state)] : [], faults });
      if (order.copied(found, isKept ? linksOf(found.name, state) : null)) mayLackLogs = true;
    }
  }
  const circling = order.unfinished().map(({ name }) => {
    return `log "${name}" may lack records: it exchanges records with another log, and both were trimmed faster than they were copied`;
  });
  const all = [...results.values()];
  return {
    logs: all.flatMap(({ logs }) => logs),
    uids: new Set(results.keys()),
    faults: [...all.flatMap(({ faults }) => faults), ...circling],
  };
}

/** Resolves with null if the log must be copied again, which also reports any error that persists. */
async function tryExtend(
  { source, target, yieldTurn }: CopyPorts,
  found: FoundLog,
  extent: CopiedLog,
): Promise<{ extent: CopiedLog; incoming: readonly string[] } | null> {
  if (typeof found.descriptor === 'string') return null;
  try {
    const copy = await extendCopy(source, target, found.descriptor, extent.lastIndex, yieldTurn);
    if (copy === 'unchanged') return { extent, incoming: [] };
    if (copy === null || copy.state.isSealed) return null;
    return { extent: extentOf(found, copy.state), incoming: linksOf(extent.log, copy.state).incoming };
  } catch (error) {
    if (isFileError(error) || error instanceof StateError) return null;
    throw error;
  }
}

function isFileError(error: unknown): boolean {
  return error instanceof DiskError || error instanceof DamageError || error instanceof RestoreError;
}

/**
 * Lists the logs to back up. Omits cluster replicas that have no files and never took part in Raft. The
 * catalog shows whether the backup lacks a log as a result.
 */
async function findReplicas(source: Disk): Promise<FoundLog[]> {
  const replicas: FoundLog[] = [];
  for (const found of await new LogFiles(source).look()) {
    const isOfCluster = typeof found.descriptor !== 'string' && found.descriptor.voters !== undefined;
    // Keep a log whose directory cannot be read, so that `tryCopy` reports the error later.
    if (!isOfCluster || !(await isUnbegun(source, found).catch(() => false))) replicas.push(found);
  }
  return replicas;
}

function extentOf(found: FoundLog, { logStart, nextOffset, appliedIndex }: LogCopy['state']): CopiedLog {
  return { log: nameOf(found), logUid: found.uid, logStart, nextOffset, lastIndex: appliedIndex };
}

export function nameOf({ descriptor, folder }: FoundLog): string {
  return typeof descriptor === 'string' ? folder : descriptor.name;
}

/**
 * Copies one log, with retries. Resolves with null if no copy was made. Adds a message to `faults` unless the
 * copy is valid or the log was deleted. Rejects if the disk is full.
 */
export async function tryCopy(
  ports: CopyPorts,
  found: FoundLog,
  faults: string[],
  attempts: number,
): Promise<LogCopy | null> {
  const { source, target } = ports;
  const { descriptor, folder, uid } = found;
  let copy: LogCopy | null = null;
  let fault: string;
  try {
    if (typeof descriptor === 'string') throw new RestoreError(descriptor);
    if (descriptor.deletedMs !== undefined) return null;
    copy = await copyLog(source, target, descriptor, ports.yieldTurn);
    fault = copy.fault;
  } catch (error) {
    if (!isFileError(error) || isShortage(error)) throw error;
    await new LogFiles(target).discard(uid);
    const isRestoring = folder !== `${LOGS}/${uid}`;
    if (!isRestoring && !(await source.exists(folder))) return null;
    fault = isRestoring ? 'its restore ends when the server starts' : messageOf(error);
  }
  if (fault === '') return copy;
  if (attempts > 1) return ports.sleep(PAUSE_MS).then(() => tryCopy(ports, found, faults, attempts - 1));
  faults.push(`log "${nameOf(found)}": ${fault}`);
  return copy;
}
