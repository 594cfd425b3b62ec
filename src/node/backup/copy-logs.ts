// Copies the logs of a data directory, possibly while a server is running on it. A record that moves from one
// log to another during the backup ends up in at least one of the two copies. After `extendAll`, the copies
// also have every record that a consumer appended before it stored the progress that the backup contains.
import { DiskError, isShortage } from '../../index/disk.ts';
import type { Disk } from '../../index/disk.ts';
import { StateError } from '../../replica/control.ts';
import type { LogDescriptor } from '../../replica/settings.ts';
import type { ReplicaState } from '../../replica/state.ts';
import { DamageError, messageOf } from '../../segment/damage.ts';
import { lacksGrowth, servedNameOf } from '../../wire/partitions.ts';
import { type FoundLog, LOGS, LogFiles } from '../logs/files.ts';
import { RestoreError } from '../logs/restore.ts';
import { isUnbegun } from '../logs/unbegun.ts';
import type { CopyOutcomes } from './copies.ts';
import { type CopyFacts, factsOf } from './copy-facts.ts';
import { CopyOrder } from './copy-order.ts';
import { copyWithoutProgress, extendCopy } from './extend-copy.ts';
import { ExtensionOrder, Stage, stageOf } from './extension-order.ts';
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
/** How many times the copies are extended at most. Each log that must be copied again causes another pass. */
const PASSES_MAX = 8;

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
  /** This field and the next are absent in the backups of release 0.10. */
  readonly lastTerm?: number;
  /** The entry as of which the copy has its consumers' progress, or 0 without consumers. */
  readonly progressIndex?: number;
}

export interface CopiedLogs {
  readonly logs: CopiedLog[];
  /** One message for each log that is missing or damaged. */
  readonly faults: string[];
}

type NamedLog = FoundLog & { readonly name: string };

/** The latest attempt to copy one log. */
interface Attempt {
  /** Null if the backup has no copy of the log. */
  readonly copy: CopyFacts | null;
  readonly faults: readonly string[];
  readonly isDeleted: boolean;
}

export class LogCopier {
  readonly #ports: CopyPorts;
  readonly #exceptUid: string | undefined;
  readonly #order = new CopyOrder<NamedLog>();
  readonly #extensions = new ExtensionOrder();
  /** The logs that existed during a call of `copy`. They never lose the progress of their consumers. */
  readonly #earlyUids = new Set<string>();
  readonly #attempts = new Map<string, Attempt>();
  /** The latest listing of the source, by uid. */
  #listed = new Map<string, NamedLog>();
  /** True if `extendAll` has succeeded since the last call of `copy`. It also covers all moved records. */
  #isExtended = false;

  constructor(ports: CopyPorts, exceptUid?: string) {
    this.#ports = ports;
    this.#exceptUid = exceptUid;
  }

  /**
   * Copies the logs that have no copy yet, those in `againUids`, and the logs that these feed. Rejects with
   * DiskError.
   */
  async copy(againUids: readonly string[] = []): Promise<void> {
    const order = this.#order;
    this.#isExtended = false;
    for (const uid of againUids) order.repeat(uid);
    // A log that received records from another log may have been created after the listing, so list again.
    for (let listings = 0, mayLackLogs = true; mayLackLogs && listings < LISTINGS_MAX; listings++) {
      const here = await this.#list();
      order.add(here);
      for (const { uid } of here) this.#earlyUids.add(uid);
      mayLackLogs = false;
      for (let next = order.next(); next !== null; next = order.next()) {
        // The node may have replaced its replica since the log was first listed.
        const found = this.#listed.get(next.uid) ?? next;
        if (!(await this.#extend(found)) && (await this.#replace(found))) mayLackLogs = true;
      }
    }
    await this.#dropPredecessors();
  }

  /**
   * Extends the copies until each has the records that precede the progress in all others. `awaitOutput` resolves
   * once the source has those records. `oldUids` are logs that existed before the backup, perhaps on other nodes.
   * Resolves with a fault, or with '' on success. Rejects with DiskError.
   */
  async extendAll(
    awaitOutput: () => Promise<void> = async () => {},
    oldUids: readonly string[] = [],
  ): Promise<string> {
    for (const uid of oldUids) this.#earlyUids.add(uid);
    let recopied: string | null = null;
    for (let pass = 0; pass < PASSES_MAX && !this.#isExtended; pass++) {
      recopied = await this.#extendOnce(awaitOutput);
      this.#isExtended = recopied === null;
    }
    await this.#dropPredecessors();
    if (recopied === null) return '';
    const cause = `log "${recopied}" was trimmed faster than it was copied`;
    return `the backup may have the progress of consumers without their output, because ${cause}`;
  }

  /** Resolves with null if every copy was extended, or else with the log whose new copy has made all others due. */
  async #extendOnce(awaitOutput: () => Promise<void>): Promise<string | null> {
    const hasConsumers = ({ uid }: NamedLog): number =>
      Number(this.#attempts.get(uid)?.copy?.progress != null);
    for (const stage of Object.values(Stage)) {
      if (!this.#extensions.hasBegun(stage)) continue;
      await awaitOutput();
      const due = (await this.#list()).filter((found) => stageOf(found.name) === stage && this.#isDue(found));
      // Logs with consumers come first, because drop-read may soon delete the entries that their copies lack.
      for (const found of due.sort((a, b) => hasConsumers(b) - hasConsumers(a))) {
        if (!(await this.#catchUp(found))) return found.name;
      }
    }
    return null;
  }

  result(): CopiedLogs {
    const circling = (this.#isExtended ? [] : this.#order.unfinished()).map(({ name }) => {
      return `log "${name}" may lack records: it exchanges records with another log, and both were trimmed faster than they were copied`;
    });
    const faults = [...this.#attempts.values()].flatMap((attempt) => attempt.faults);
    return { logs: this.#copies.map(extentOf), faults: [...faults, ...circling] };
  }

  outcomes(): CopyOutcomes {
    const uidsWhere = (holds: (attempt: Attempt) => boolean): Set<string> =>
      new Set([...this.#attempts].flatMap(([uid, attempt]) => (holds(attempt) ? uid : [])));
    return {
      copied: this.#copies,
      deleted: uidsWhere(({ isDeleted }) => isDeleted),
      failed: uidsWhere(({ faults }) => faults.length > 0),
    };
  }

  get #copies(): CopyFacts[] {
    return [...this.#attempts.values()].flatMap(({ copy }) => copy ?? []);
  }

  async #list(): Promise<NamedLog[]> {
    const here = (await findReplicas(this.#ports.source)).filter(({ uid }) => uid !== this.#exceptUid);
    this.#listed = new Map(here.map((found) => [found.uid, { ...found, name: nameOf(found) }]));
    for (const found of here) this.#repeatIfGrown(found);
    return [...this.#listed.values()];
  }

  #isDue({ uid, name }: NamedLog): boolean {
    const attempt = this.#attempts.get(uid);
    if (attempt === undefined) return this.#earlyUids.has(uid) || this.#extensions.isDue(uid, name);
    return attempt.copy !== null && attempt.faults.length === 0 && this.#extensions.isDue(uid, name);
  }

  /** Brings a copy's records up to date. Resolves with false if that has made the copies of earlier stages due. */
  async #catchUp(found: NamedLog): Promise<boolean> {
    const { uid, name } = found;
    const earlier = this.#attempts.get(uid)?.copy ?? null;
    this.#order.add([found]);
    this.#extensions.extended(uid, name);
    if (earlier === null ? await this.#copyNew(found) : await this.#extendCopy(found, earlier)) return true;
    await this.#replace(found);
    return stageOf(name) !== Stage.OTHERS || !hasNewProgress(earlier, this.#attempts.get(uid)!.copy);
  }

  /** Resolves with false if the log must be copied with its progress. */
  async #copyNew(found: NamedLog): Promise<boolean> {
    const { uid, name, descriptor } = found;
    if (typeof descriptor === 'string' || this.#earlyUids.has(uid) || stageOf(name) !== Stage.OTHERS)
      return false;
    // An undeleted log has consumers that are older than the backup.
    if (descriptor.formerUid !== undefined || descriptor.deletedMs !== undefined) return false;
    const { source, target, yieldTurn } = this.#ports;
    const copy = await unlessFailed(copyWithoutProgress(source, target, descriptor, yieldTurn));
    if (copy === null || copy === 'unchanged') return false;
    this.#attempts.set(uid, { copy: factsOf(descriptor, copy.state), faults: [], isDeleted: false });
    this.#order.extended(found, []);
    return true;
  }

  /** The backup is about to get the new partitions, which the earlier copy of their head does not count. */
  #repeatIfGrown({ uid, descriptor }: FoundLog): void {
    const copied = this.#attempts.get(uid)?.copy?.descriptor.settings;
    if (copied === undefined || typeof descriptor === 'string' || !lacksGrowth(copied, descriptor.settings))
      return;
    this.#attempts.delete(uid);
    this.#earlyUids.add(uid);
    this.#order.repeat(uid);
  }

  /** Resolves with false if the log must be copied from its start. */
  async #extend(found: NamedLog): Promise<boolean> {
    const order = this.#order;
    const earlier = this.#attempts.get(found.uid);
    if (earlier?.copy == null || earlier.faults.length > 0) return false;
    // The copy of a replica that was still being filled would keep the consumers' progress of long ago.
    const mayExtend = earlier.copy.configuredNodeId !== null && order.hasHandedOff(found);
    return mayExtend && this.#extendCopy(found, earlier.copy);
  }

  async #extendCopy(found: NamedLog, earlier: CopyFacts): Promise<boolean> {
    const { source, target, yieldTurn } = this.#ports;
    const { descriptor, lastIndex } = earlier;
    const extended = await unlessFailed(extendCopy(source, target, descriptor, lastIndex, yieldTurn));
    if (extended === null) return false;
    if (extended === 'unchanged') {
      this.#order.extended(found, []);
      return true;
    }
    const copy = extendedFactsOf(earlier, extended.state);
    this.#noteProgress(found, copy);
    this.#attempts.set(found.uid, { copy, faults: [], isDeleted: false });
    this.#order.extended(found, linksOf(found.name, extended.state).incoming);
    return true;
  }

  /** Call this before `copy` replaces the log's earlier copy. */
  #noteProgress({ uid, name }: NamedLog, copy: CopyFacts | null): void {
    const isNew = hasNewProgress(this.#attempts.get(uid)?.copy ?? null, copy);
    if (isNew || stageOf(name) === Stage.SCHEDULES) this.#extensions.progressed(uid, name);
  }

  /** Copies a log from its start. Resolves with true if it has handed off records that no earlier copy showed. */
  async #replace(found: NamedLog): Promise<boolean> {
    const { uid, name, descriptor } = found;
    const faults: string[] = [];
    const state = (await tryCopy(this.#ports, found, faults, ATTEMPTS))?.state;
    const isKept = state !== undefined && !state.isSealed && typeof descriptor !== 'string';
    if (!isKept) await new LogFiles(this.#ports.target).discard(uid);
    const copy = isKept ? factsOf(descriptor, state) : null;
    this.#noteProgress(found, copy);
    this.#attempts.set(uid, { copy, faults, isDeleted: state?.isSealed === true });
    return this.#order.copied(found, isKept ? linksOf(name, state) : null);
  }

  /** A log may be deleted and created again during the backup. Only the newest log of each name is kept. */
  async #dropPredecessors(): Promise<void> {
    const isListed = ({ uid }: LogDescriptor): number => Number(this.#listed.has(uid));
    const descriptors = this.#copies.map(({ descriptor }) => descriptor);
    const names = new Set<string>();
    descriptors.sort((a, b) => isListed(b) - isListed(a) || b.createdMs - a.createdMs);
    for (const { uid, name } of descriptors) {
      if (names.has(name)) {
        await new LogFiles(this.#ports.target).discard(uid);
        this.#attempts.set(uid, { copy: null, faults: [], isDeleted: true });
      }
      names.add(name);
    }
  }
}

function hasNewProgress(earlier: CopyFacts | null, copy: CopyFacts | null): boolean {
  const progress = copy?.progress ?? null;
  return (
    progress !== null &&
    (progress.index !== earlier?.progress?.index || progress.timeMs !== earlier.progress.timeMs)
  );
}

/** An extension adds no progress, except to a journal log. */
function extendedFactsOf(earlier: CopyFacts, state: ReplicaState): CopyFacts {
  const facts = factsOf(earlier.descriptor, state);
  return stageOf(earlier.descriptor.name) === Stage.JOURNALS
    ? facts
    : { ...facts, progress: earlier.progress };
}

/** Resolves with null if the log must be copied again, which also reports any error that persists. */
export async function unlessFailed(extension: ReturnType<typeof extendCopy>): ReturnType<typeof extendCopy> {
  try {
    const copy = await extension;
    return copy !== 'unchanged' && copy?.state.isSealed ? null : copy;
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

function extentOf({ descriptor, logStart, nextOffset, lastIndex, lastTerm, progress }: CopyFacts): CopiedLog {
  const progressIndex = progress?.index ?? 0;
  return {
    log: descriptor.name,
    logUid: descriptor.uid,
    logStart,
    nextOffset,
    lastIndex,
    lastTerm,
    progressIndex,
  };
}

export function nameOf({ descriptor, folder }: FoundLog): string {
  return typeof descriptor === 'string' ? folder : servedNameOf(descriptor);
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
