// The states that a forward reports. Both the server and `sidelog status` load this file.

export const FORWARD_STATES = [
  /** The log or the position is being set up. */
  'starting',
  /** The upstream has everything. */
  'idle',
  'sending',
  /** The last attempt failed and will be retried. */
  'retrying',
  /** Nothing is sent until an operator intervenes. `lastError` says what to do. */
  'held',
  /** The position exists, but the log's leader has no such forward in its settings. */
  'unconfigured',
  /**
   * The log's leader did not respond. The lag is NaN, and the other fields are this node's last known values,
   * or 0.
   */
  'unknown',
] as const;

/** This many consecutive refusals suggest a problem with the settings rather than with the records. */
export const REFUSALS_IN_A_ROW = 10;

interface Undelivered {
  readonly name: string;
  readonly log: string;
  readonly compactedTarget?: string | undefined;
  readonly deadWaiting: number;
  readonly lost: number;
}

/** Explains that the forward's compacted target lacks records, and what to do. Returns '' if it lacks none. */
export function compactedTargetAlert({ name, log, compactedTarget, deadWaiting, lost }: Undelivered): string {
  if (compactedTarget === undefined || deadWaiting + lost === 0) return '';
  const problem = `the compacted log ${compactedTarget} lacks records of ${log} (${deadWaiting} dead, ${lost} lost)`;
  const rewrite = `write the current value or a tombstone of each affected key to ${log} again`;
  const discard =
    deadWaiting === 0
      ? ''
      : `, then run "sidelog forward discard-dead ${name} --all". Retrying a dead letter can overwrite a newer value`;
  return `${problem}, so its table may be wrong: ${rewrite}${discard}`;
}

/** The statistics of a forward that release 0.10 does not send. */
export const LATER_STATISTICS = { possiblyRepeated: 0, retimed: 0 } as const;
