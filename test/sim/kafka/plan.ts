// The choices that a seed makes for a simulation run with Kafka's clients.
import type { Prng } from '../../support/prng.ts';
import type { GroupProtocol } from './member.ts';

/** Consecutive seeds take turns, so that a short batch covers every size. */
const NODE_COUNTS = [3, 3, 5, 1];

export interface TopicPlan {
  readonly log: string;
  /** An `interval` log has one replica, and acknowledges plain batches before it syncs them. */
  readonly isInterval: boolean;
  /** 0 keeps all records. */
  readonly retainMs: number;
  /** A native producer fills the log's budget, and the operator trims it now and then. */
  readonly fillsUp: boolean;
  /** The operator deletes the log and creates it again. */
  readonly isReplaced: boolean;
}

export interface Plan {
  readonly nodeCount: number;
  readonly topics: readonly TopicPlan[];
  /** The chance that a leader fails when it has committed only the first parts of a batch. */
  readonly cutChance: number;
  /** The longest pause between two leader failures at other moments. */
  readonly failoverMsMax: number;
  readonly sessionMs: number;
  readonly protocol: GroupProtocol;
  readonly brokers: 'self' | 'cluster';
}

export function drawPlan(seed: number, prng: Prng): Plan {
  const topic = (log: string, isInterval: boolean): TopicPlan => ({
    log,
    isInterval,
    retainMs: prng.pick([0, 0, 3_000]),
    fillsUp: prng.chance(0.2),
    isReplaced: prng.chance(0.2),
  });
  return {
    nodeCount: NODE_COUNTS[seed % NODE_COUNTS.length]!,
    topics: [topic('orders', false), topic('events', prng.chance(0.5))],
    cutChance: prng.pick([0.01, 0.04]),
    failoverMsMax: prng.pick([3_000, 10_000, 60_000]),
    sessionMs: prng.pick([1_000, 3_000, 3_000]),
    protocol: prng.pick<GroupProtocol>(['classic', 'ranges', 'heartbeat']),
    brokers: prng.chance(0.5) ? 'cluster' : 'self',
  };
}
