// The interface to an offsite copy of all logs, such as a bucket. Only a node without peers has one.
//
// Invariant: if `holdsAcks` is set, nothing is committed, and therefore acked or read, before the copy has
// it.
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import type { LogDescriptor } from './settings.ts';

export interface Offsite {
  /** True if commits and linearizable reads wait for the copy. */
  readonly holdsAcks: boolean;
  /** Why writes are refused now, or '' if they are accepted. */
  readonly refusal: string;
  /** True if the copy's store keeps old versions that may have erased values, and they cannot be deleted. */
  readonly keepsErasedValues: boolean;
  /** Reports that a compacted log has erased a value. May be called repeatedly. */
  noteErasure(): void;
  /** The time on the clock of the copy's store, in Unix milliseconds, or null if it is unknown. */
  dateMs(): number | null;
  /**
   * Reports a log's new descriptor, which has `deletedMs` if the log is in the trash. Null means that the log
   * cannot be undeleted. A new descriptor is already on disk.
   */
  changed(uid: string, descriptor: LogDescriptor | null): void;
  /** The first entry of a log that an upload is reading, or Infinity if no upload needs the log's files. */
  neededFromIndex(uid: string): number;
  /** Reports that a deleted log is being removed from the trash. */
  purged(uid: string): void;
  /**
   * Resolves once the copy has everything that is on disk now, and this node is confirmed to have owned the
   * copy after the call. Rejects with ProtocolError if replication has ended. Callers that are served by the
   * same request get the same promise.
   */
  confirm(): Promise<void>;
  /**
   * Called before a log is served. With `holdsAcks`, waits until the copy has the log's entries, and may
   * reject.
   */
  open(uid: string, log: LocalEntries): Promise<OffsiteLog>;
  /** Returns a view of the copy for one repair. The view may lack entries that are uploaded after its first read. */
  readCopy(): OffsiteCopy;
  /**
   * Called before a log is undeleted. Rejects if its files remain too damaged to replace the copy. `yieldTurn` may
   * reject to cancel the work.
   */
  repairDeleted(descriptor: LogDescriptor, yieldTurn: () => Promise<void>): Promise<void>;
}

export interface OffsiteCopy {
  /**
   * Resolves with the first consecutive entries that the copy has in an inclusive range of indexes, or with no bytes.
   * They end after about `bytesMax`, but include at least one entry. Rejects with OffsiteUnavailableError.
   */
  read(uid: string, firstIndex: number, lastIndex: number, bytesMax: number): Promise<Buffer>;
}

/** The copy cannot be read, or was not written by this node. It may still have the requested entries. */
export class OffsiteUnavailableError extends Error {
  override name = 'OffsiteUnavailableError';
}

export interface LocalEntries {
  readonly firstIndex: number;
  readonly durableIndex: number;
  /** The log is read-only, because acknowledged entries may follow `durableIndex`. */
  readonly isEndUnknown: boolean;
  sync(): Promise<void>;
}

/** The interface between the Raft group of one open log and the offsite copy. */
export interface OffsiteLog {
  readonly offsite: Offsite;
  /** Entries from this index onward are being read, so their files must be kept. */
  readonly neededFromIndex: number;
  /** The oldest segments were missing at startup. The copy keeps their entries until `trimmed` is called. */
  readonly lacksStart: boolean;
  /** Registers the watcher, and immediately reports any events that it has missed. */
  watch(watcher: OffsiteWatcher): void;
  close(): void;
  /** Reports that the entries up to `index` are in the files and will not be truncated. */
  written(index: number, term: number): void;
  /** Reports that the files of the entries before `firstIndex` are being deleted. `logStart` is an offset. */
  trimmed(firstIndex: number, logStart: number): void;
}

export interface OffsiteWatcher {
  /** Called when the copy has the entries up to `index`. Only used with `holdsAcks`. */
  stored(index: number, term: number): void;
  /** Called when nothing more will be stored: another node has taken over, or this node is shutting down. */
  ended(): void;
}

/**
 * Makes a change that is not a log entry, and so has no commit to wait for the copy. With `holdsAcks`, waits
 * for the copy afterwards. Rejects with ProtocolError.
 */
export function withOffsite<T>(offsite: Offsite | undefined, change: () => Promise<T>): Promise<T> {
  if (offsite === undefined) return change();
  const message = offsite.refusal;
  if (message !== '') return Promise.reject(new ProtocolError(ErrorCode.OVERLOADED, { message }));
  return change().then(async (result) => {
    if (offsite.holdsAcks) await offsite.confirm();
    return result;
  });
}
