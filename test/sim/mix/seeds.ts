// Which seeds of the combined simulation reach the backup of a cluster.

/** The multiples of this run on three nodes (`DEPLOYMENTS` in world.ts). */
export const CLUSTER_EVERY = 5;

/**
 * The multiples of this open with a backup during a handoff, and its restore. Random faults seldom line up a node
 * that is in sync, a lagging target, a source that keeps up, and a record that moves just then.
 */
export const OPENING_EVERY = 2 * CLUSTER_EVERY;
