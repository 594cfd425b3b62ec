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
