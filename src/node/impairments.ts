// The flags with which a node tells its peers, in every beat, that it is a poor choice as a leader. They only
// influence where leaders are and which nodes are ready. Safety never depends on them.

/** These bits go over the wire, so their meaning must not change. */
export const Impairment = {
  /** The disk has failed, or has taken seconds for an operation, now or moments ago. */
  DISK_STUCK: 1,
  /** The disk was stuck or slow, and has not yet been prompt for a minute. */
  DISK_SUSPECT: 2,
  /** No entries pass between this node and a live member. */
  PATH_BROKEN: 4,
  /** A path was broken, and has not yet worked for a minute. */
  PATH_SUSPECT: 8,
} as const;

/** How long a disk or a path must work before its node is trusted again. */
export const RECOVERY_MS = 60_000;
