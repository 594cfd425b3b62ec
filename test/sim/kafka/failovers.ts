// Faults that are aimed at a log's leader. The random faults of ../nemesis.ts seldom fall between the parts of a batch.
import type { LogReplica } from '../../../src/replica/replica.ts';
import { Reader } from '../../../src/wire/bytes.ts';
import { Op } from '../../../src/wire/ops.ts';
import type { Stage } from '../delivery/stage.ts';
import type { SimNode } from '../node/sim-node.ts';
import { replicaOn } from '../story.ts';

const TRANSFER_MS = 200;
const COMMIT_DELAY_US_MAX = 8_000_000;

export function leaderOf(nodes: readonly SimNode[], log: string): LogReplica | null {
  return nodes.map((node) => replicaOn(node, log)).find((replica) => replica?.condition.writes === 0) ?? null;
}

/** Crashes or isolates the leader's node. With `mayTransfer`, it may instead move the leadership. */
export function failOver(
  stage: Stage,
  nodes: readonly SimNode[],
  leader: LogReplica,
  mayTransfer: boolean,
): void {
  const { prng, network, scheduler, counters } = stage;
  const node = nodes.find((candidate) => replicaOn(candidate, leader.name) === leader);
  if (node?.process?.awake !== true) return;
  const { voters } = leader.group.core.config.config;
  const clusterKinds = mayTransfer ? ['crash', 'partition', 'transfer', 'transfer'] : ['crash', 'partition'];
  const kind = voters.length === 1 ? 'crash' : prng.pick(clusterKinds);
  counters.ended(`leader ${kind}`, 0);
  stage.say(`kafka: ${kind} of ${node.name}, which leads ${leader.name}`);
  if (kind === 'crash') {
    node.crash({ mode: prng.pick(['power', 'process'] as const) });
  } else if (kind === 'transfer') {
    leader.group.transferLeadership(prng.pick(voters).replicaId);
  } else {
    const others = nodes.filter((other) => other !== node).map(({ name }) => name);
    network.partition([node.name], others, 'both');
    scheduler.after(prng.between(1_000_000, 2_500_000), () => {
      for (const other of others) {
        network.open(node.name, other);
        network.open(other, node.name);
      }
    });
  }
}

/** Moves the leadership of each log to another voter, if it has one. */
export async function transferLeaders(
  stage: Stage,
  nodes: readonly SimNode[],
  logs: readonly string[],
): Promise<void> {
  for (const log of logs) {
    const leader = leaderOf(nodes, log);
    if (leader === null) continue;
    const { group, descriptor } = leader;
    const others = group.core.config.config.voters.filter(
      ({ replicaId }) => replicaId !== descriptor.replicaId,
    );
    if (others.length > 0) group.transferLeadership(stage.prng.pick(others).replicaId);
  }
  await stage.sleep(TRANSFER_MS);
}

/** Holds back some commits on their way to a log's leader, for long enough that the log can get another reader. */
export function delayCommits({ prng, counters }: Stage, node: SimNode, isActive: () => boolean): void {
  const [service, process] = [node.service!, node.process!];
  const request = service.request.bind(service);
  service.request = (session, op, id, payload) => {
    if (op !== Op.KAFKA_COMMIT || !isActive() || !prng.chance(0.1)) return request(session, op, id, payload);
    const copy = new Reader(Buffer.from(payload.rest()));
    counters.ended('commit delayed', 0);
    process.later(prng.next(COMMIT_DELAY_US_MAX), () => request(session, op, id, copy));
  };
}
