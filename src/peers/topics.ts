// What questions between nodes are about (link.ts).

/** Append only: the numbers go over the wire. */
export const Topic = {
  /** A client's request, for the leader of its log. */
  FORWARD: 1,
  /** A change of the catalog, for its leader. */
  CATALOG: 2,
  /** About one log, for its leader. */
  LOG: 3,
  /** To found a cluster or to join one. Nodes outside of the cluster may ask only about this and REVOCATIONS. */
  JOIN: 4,
  /** What a node knows of the logs that it leads, for the page about the cluster. */
  STATUS: 5,
  /** What members tell each other where datagrams are too small, or do not arrive. */
  GOSSIP: 6,
  /** An operator has placed a lead on the node that is told. */
  KEEP_LEAD: 7,
  /** The settings of a log have changed; answered when the node's replica has them. */
  SETTINGS: 8,
  /** A log with a time to live was used at a follower; for its leader. */
  USED: 9,
  /** Asks a node to check its replica of a log before `sidelog cluster recover` continues from it. */
  CHECK_SOURCE: 10,
  /** Asks a node to refuse writes to a log that `sidelog cluster recover` is about to replace. */
  PAUSE_WRITES: 11,
  /** Asks for the revoked certificates and tokens that a node knows. A node asks before it connects as a member, too. */
  REVOCATIONS: 12,
} as const;
export type Topic = (typeof Topic)[keyof typeof Topic];
