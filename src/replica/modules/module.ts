// The interface that each kind of replicated per-log state implements. Types only; states.ts lists the
// modules.
//
// Invariant: a state depends only on its changes, the log's trims and the names of updated positions, in log order. It
// sees no index, record or clock, so a leader can apply a change before the change has an entry.
import type { Codec, Reader, Writer } from '../../wire/bytes.ts';

export interface ModuleState<Change> {
  /** An empty state has no section in a snapshot, so it must equal a new one. */
  readonly isEmpty: boolean;
  /** The lowest offset that is still needed, or NONE. Like a position, it holds back drop-read. */
  readonly lowestOffset?: number;
  /**
   * The state may keep the change, but must not modify it. @throws StateError BAD_ENTRY if the change is
   * invalid
   */
  apply(change: Change): void;
  /** Called when the records below `logStart` have been trimmed. */
  trimmed?(logStart: number): void;
  /** Called when an entry has set or deleted these named positions. */
  positionsUpdated?(updates: readonly { readonly name: string; readonly offset: number }[]): void;
  /** Equal states write equal bytes. */
  write(w: Writer): void;
  /** The bytes that follow those of `write`, for a state that is too large to copy. They must never change. */
  sharedBytes?(): Buffer[];
  /** Fills a new state from what `write` wrote. It must copy the bytes that it keeps. */
  read(r: Reader): void;
}

export interface StateModule<State extends ModuleState<Change>, Change> {
  /** Identifies the module's changes in entries and its section in snapshots. Never reused. */
  readonly id: number;
  /** The active version that introduced the module. A leader must check it if startup does not raise data to it. */
  readonly activeVersion: number;
  /** `read` must copy the bytes that it keeps. */
  readonly codec: Codec<Change>;
  create(): State;
  /** Creates the leader's view of a state that is too large to copy. */
  fork?(committed: State): State;
  /**
   * Returns a change that a new leader makes before it accepts any record, or null. Called only if the state
   * is not empty. A module uses this to record where the log ended when a restore gave it a new log_uid.
   */
  onLead?(state: State, log: LogAtElection): Change | null;
}

interface LogAtElection {
  readonly logUid: Buffer;
  readonly nextOffset: number;
  readonly lastIndex: number;
  /** The leader's wall clock, including a forward jump that is not confirmed yet. */
  readonly wallMs: number;
  /** Whether this replica's log_uid comes from an undelete. */
  readonly isUndeleted: boolean;
}

export type AnyModule = StateModule<ModuleState<unknown>, unknown>;
