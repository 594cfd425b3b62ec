// What a kind of replicated per-log state must provide. Types only; states.ts has the list of modules.
//
// Invariant: a state depends on nothing but its changes and the log's trims, in the order of the log. It sees
// no index, record or clock, so a leader can apply a change before the change has an entry.
import type { Codec, Reader, Writer } from '../../wire/bytes.ts';

export interface ModuleState<Change> {
  /** An empty state has no section in a snapshot, so it must equal a new one. */
  readonly isEmpty: boolean;
  /** The lowest offset that is still needed. It holds back drop-read as a position does; NONE = none. */
  readonly lowestOffset?: number;
  /** The change may be kept, but not modified. @throws StateError BAD_ENTRY when it does not fit */
  apply(change: Change): void;
  /** The records below `logStart` are gone. */
  trimmed?(logStart: number): void;
  /** Equal states write equal bytes. */
  write(w: Writer): void;
  /** Fills a new state from what `write` wrote. It must copy the bytes that it keeps. */
  read(r: Reader): void;
}

export interface StateModule<State extends ModuleState<Change>, Change> {
  /** Names its changes in entries and its section in snapshots. Never reused. */
  readonly id: number;
  /** Its changes may be staged once the cluster has this active version. */
  readonly activeVersion: number;
  /** `read` must copy the bytes that it keeps. */
  readonly codec: Codec<Change>;
  create(): State;
  /**
   * A change that a new leader makes before it takes any record, or null; asked only if the state is not
   * empty. This is how a module notes where the log ended when a restore gave it another log_uid.
   */
  onLead?(state: State, log: { readonly logUid: Buffer; readonly nextOffset: number }): Change | null;
}

export type AnyModule = StateModule<ModuleState<unknown>, unknown>;
