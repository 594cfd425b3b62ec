// Copies the logs of a data directory, on which a server may run, so that no record falls between two of them.
import { DiskError, isShortage } from '../../index/disk.ts';
import type { Disk } from '../../index/disk.ts';
import { DamageError, messageOf } from '../../segment/damage.ts';
import { type FoundLog, LOGS, LogFiles } from '../files.ts';
import { RestoreError } from '../restore.ts';
import { CopyOrder } from './copy-order.ts';
import { linksOf } from './feeds.ts';
import { copyLog, type LogCopy } from './log-copy.ts';

/** A copy that fails may only have met a trim, so it is made again. */
export const ATTEMPTS = 6;
const PAUSE_MS = 70;
/** Of the directory's logs. New ones may keep coming. */
const LISTINGS_MAX = 8;

export interface CopyPorts {
  readonly source: Disk;
  readonly target: Disk;
  readonly yieldTurn: () => Promise<void>;
  readonly sleep: (ms: number) => Promise<unknown>;
}

/** Where a log's copy begins and ends. */
export interface CopiedLog {
  readonly log: string;
  readonly logUid: string;
  readonly logStart: number;
  readonly nextOffset: number;
  readonly lastIndex: number;
}

export interface CopiedLogs {
  readonly logs: CopiedLog[];
  /** Of all that were found, also those without a copy. */
  readonly uids: ReadonlySet<string>;
  /** What is missing or damaged, a line each. */
  readonly faults: string[];
}

/** All logs but `exceptUid`. Rejects with DiskError. */
export async function copyLogs(ports: CopyPorts, exceptUid?: string): Promise<CopiedLogs> {
  const order = new CopyOrder<FoundLog & { name: string }>();
  const results = new Map<string, { logs: CopiedLog[]; faults: string[] }>();
  // A log that was fed may be younger than the list.
  for (let listings = 0, mayLackLogs = true; mayLackLogs && listings < LISTINGS_MAX; listings++) {
    const here = (await new LogFiles(ports.source).look()).filter(({ uid }) => uid !== exceptUid);
    order.add(here.map((found) => ({ ...found, name: nameOf(found) })));
    mayLackLogs = false;
    for (let found = order.next(); found !== null; found = order.next()) {
      const faults: string[] = [];
      const state = (await tryCopy(ports, found, faults, ATTEMPTS))?.state;
      const isKept = state !== undefined && !state.isSealed;
      if (!isKept) await new LogFiles(ports.target).discard(found.uid);
      results.set(found.uid, { logs: isKept ? [extentOf(found, state)] : [], faults });
      if (order.copied(found, isKept ? linksOf(found.name, state) : null)) mayLackLogs = true;
    }
  }
  const circling = order.unfinished().map(({ name }) => {
    return `log "${name}" may lack records: it and another log keep feeding each other`;
  });
  const all = [...results.values()];
  return {
    logs: all.flatMap(({ logs }) => logs),
    uids: new Set(results.keys()),
    faults: [...all.flatMap(({ faults }) => faults), ...circling],
  };
}

function extentOf(found: FoundLog, { logStart, nextOffset, appliedIndex }: LogCopy['state']): CopiedLog {
  return { log: nameOf(found), logUid: found.uid, logStart, nextOffset, lastIndex: appliedIndex };
}

export function nameOf({ descriptor, folder }: FoundLog): string {
  return typeof descriptor === 'string' ? folder : descriptor.name;
}

/**
 * Null when there is no copy. Adds a line to `faults` unless the copy holds or the log was deleted. Rejects on a
 * full disk.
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
    const isOfFiles =
      error instanceof DiskError || error instanceof DamageError || error instanceof RestoreError;
    if (!isOfFiles || isShortage(error)) throw error;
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
