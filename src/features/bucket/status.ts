// The bucket status that a node reports. This file has only types, so a node without a bucket loads no bucket
// code.
import type { AckKind } from './ports.ts';
import type { RequestKind } from './requests.ts';

export interface BucketStatus {
  readonly url: string;
  readonly ack: AckKind;
  /**
   * `away`: a change or a confirmation has waited ten seconds for the bucket. `fenced`: another node owns the
   * bucket.
   */
  readonly state: 'ok' | 'away' | 'fenced';
  /** Null unless the node is a standby. `blocked`: the owner is silent, but only an operator may replace it. */
  readonly standby: 'waiting' | 'blocked' | null;
  /** How long the oldest pending write has waited for the bucket. */
  readonly lagSeconds: number;
  readonly lastPack: number;
  readonly lastBase: number;
  readonly requests: Readonly<Record<RequestKind, number>>;
  readonly errors: number;
  readonly sentBytes: number;
  /** Objects that a startup would need and that are gone. 0 again after the repair. */
  readonly missingObjects: number;
  /** How often the node has uploaded its data again because objects were missing. */
  readonly repairs: number;
  /** Obsolete objects that the last cleanup could not delete. */
  readonly undeletedObjects: number;
  /** The current error message, or '' if there is none. */
  readonly problem: string;
}

export interface UnshippedLog {
  readonly log: string;
  /** The offset at which the bucket's copy ends. Null if the bucket has no copy, or if that is unknown. */
  readonly fromOffset: number | null;
}
