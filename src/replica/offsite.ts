// The port to a copy of all logs away from this host, such as a bucket. Only a node without peers has one.
//
// Invariant: where `holdsAcks` is set, nothing is committed, and so acked or read, before that copy has it.
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import type { LogDescriptor } from './settings.ts';

export interface Offsite {
  /** Commits and linearizable reads wait for the copy. */
  readonly holdsAcks: boolean;
  /** Why no write is taken now; '' = they are. */
  readonly refusal: string;
  /** A log exists with this descriptor, or with null no longer. That is on disk. */
  changed(uid: string, descriptor: LogDescriptor | null): void;
  /**
   * Resolves once the copy has all that is on disk now, and was this node's after the call. Rejects with
   * ProtocolError when it has ended. Callers that one request will serve get the same promise.
   */
  confirm(): Promise<void>;
  /** Before a log is served. With `holdsAcks` it waits until the copy has its entries, and may reject. */
  open(uid: string, log: LocalEntries): Promise<OffsiteLog>;
}

export interface LocalEntries {
  readonly firstIndex: number;
  readonly durableIndex: number;
  sync(): Promise<void>;
}

/** What the group of one open log tells and asks. */
export interface OffsiteLog {
  readonly offsite: Offsite;
  /** Entries from here on are being read, so their files stay. */
  readonly neededFromIndex: number;
  /** The watcher is told at once what it has missed. */
  watch(watcher: OffsiteWatcher): void;
  close(): void;
  /** The entries up to this one are in the files, and will not be truncated. */
  written(index: number, term: number): void;
  /** The files of the entries before this one are being deleted. */
  trimmed(firstIndex: number): void;
}

export interface OffsiteWatcher {
  /** The copy has the entries up to this one. Only with `holdsAcks`. */
  stored(index: number, term: number): void;
  /** Nothing will be stored any more: another node has taken over, or this one stops. */
  ended(): void;
}

/** Makes a change that is no entry of a log, so that no commit waits for it. Rejects with ProtocolError. */
export function withOffsite<T>(offsite: Offsite | undefined, change: () => Promise<T>): Promise<T> {
  if (offsite === undefined) return change();
  const message = offsite.refusal;
  if (message !== '') return Promise.reject(new ProtocolError(ErrorCode.OVERLOADED, { message }));
  return change().then(async (result) => {
    if (offsite.holdsAcks) await offsite.confirm();
    return result;
  });
}
