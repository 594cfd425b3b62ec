// The limits of one search. No limit applies to the number of messages, syncs, crashes or timeouts in a run.

export interface Bounds {
  /** The highest term. The search starts in term 1. */
  readonly terms: number;
  /** The number of proposals that all leaders together accept. */
  readonly proposals: number;
  /** The replicas that may crash. */
  readonly crashes: readonly number[];
  /** The replicas whose unsynced entries a full disk may truncate. */
  readonly fullDisks: readonly number[];
  /** The replicas whose election timer may start a campaign. The others only lose the connection to their leader. */
  readonly campaigns: readonly number[];
  /** Whether time passes for a leader, so that it sends heartbeats, repeats Appends, and steps down without a quorum. */
  readonly leaderTicks: boolean;
}

export function describeBounds(bounds: Bounds): string {
  return Object.entries(bounds)
    .map(([name, value]) => `${name} ${JSON.stringify(value)}`)
    .join(', ');
}
