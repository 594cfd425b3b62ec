// The interface between the salvage of a damaged log (salvage.ts) and the rules of each feature. Types only.
//
// Invariant: a rule gives up only what the damage destroyed, and announces it. In doubt, it repeats work and keeps data.
import type { AcceptedRange } from '../modules/accepted-loss.ts';
import type { AnyModule } from '../modules/module.ts';
import type { ReplicaState } from '../state.ts';

/** The features that a remedy can affect. Each line of its announcement starts with one of them. */
export type Feature =
  | 'records'
  | 'producers'
  | 'positions'
  | 'fence'
  | 'trims'
  | 'stream'
  | 'definitions'
  | 'groups'
  | 'forwards'
  | 'origin cursors'
  | 'idempotency keys'
  | 'scheduled records'
  | 'crons'
  | 'compaction'
  | 'keys'
  | 'key streams'
  | 'Kafka'
  | 'mirror';

export interface LostRange extends AcceptedRange {
  /** The log continues at the start of this range, and reuses its offsets. The range may be longer than it says. */
  readonly isEnd: boolean;
  /** The range may have held control entries. Otherwise it held only batches of records. */
  readonly mayHaveControl: boolean;
}

/** Another log in the same data directory. */
export interface SiblingLog {
  readonly name: string;
  readonly createdMs: number;
}

/** What is known about a log apart from its entries and snapshots. */
export interface LogFacts {
  readonly name: string;
  readonly createdMs: number;
  /** According to `log.json`. */
  readonly isCompacted: boolean;
  /** The first offset of the oldest segment file. */
  readonly firstOffset: number;
  /** The offset at which the log continues after the remedy. */
  readonly nextOffset: number;
  readonly siblings: readonly SiblingLog[];
}

export interface SalvageContext {
  readonly log: LogFacts;
  /** The state being rebuilt, which rules may change. It starts as the newest valid snapshot within the log. */
  readonly state: ReplicaState;
  /** The index of that snapshot, or 0. */
  readonly baseIndex: number;
  /** The newest snapshot of an entry beyond the log's end. Rules may move its parts into `state`. */
  readonly ahead: ReplicaState | null;
  /** All losses that no earlier remedy has accepted, in log order, including those below `baseIndex`. */
  readonly losses: readonly LostRange[];
  /** Whether `state` may have missed a control entry so far. */
  readonly isInDoubt: boolean;
  /** Tells the operator what the remedy loses or repeats. `text` starts in lower case, and has no final period. */
  announce(feature: Feature, text: string): void;
}

/** Asks for the intact entries of this log or of a sibling, in log order. */
export interface ScanRequest {
  readonly name: string;
  visit(buffer: Buffer, at: number): void;
}

/** One feature's part in the salvage of one log. */
export interface FeatureSalvage {
  /** Sees each intact entry, also below `baseIndex`, before it is applied. It must copy the bytes that it keeps. */
  observe?(buffer: Buffer, at: number): void;
  /** Called when the replay reaches a loss after `baseIndex`, before `state` moves past it. */
  skip?(range: LostRange): void;
  /**
   * Applies each change of the rule's modules in place of `ModuleState.apply`, whether or not the state is in doubt.
   * A change that throws StateError is dropped.
   */
  apply?(module: AnyModule, change: unknown): void;
  /** Called after the replay. The scans are performed before any rule finishes. */
  requestScans?(): ScanRequest[];
  /** Called at the end of the log. It corrects the state, and announces the effects. */
  finish(): void;
}

export interface SalvageRule {
  /** The modules whose state this rule is responsible for. */
  readonly modules: readonly AnyModule[];
  start(context: SalvageContext): FeatureSalvage;
}
