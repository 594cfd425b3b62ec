// The groups and crons that this node's replica of a log contains. The dashboard lists them while the log has no
// leader that could report their statistics.
import { statsOf } from '../features/cron/stats.ts';
import type { Node } from '../node/node.ts';
import { CRONS } from '../replica/modules/schedules/crons.ts';
import { GROUPS } from '../replica/modules/groups/groups.ts';
import type { ReplicatedWork } from './remote.ts';

export function replicatedWork(node: Node, log: string): ReplicatedWork {
  const modules = [...node.replicas.slots()].find(({ name }) => name === log)?.replica?.state.modules;
  const nowMs = node.context.dueClock.nowMs();
  return {
    groups: modules?.has(GROUPS) ? Array.from(modules.of(GROUPS).groups(), ({ name }) => name) : [],
    crons: modules?.has(CRONS) ? Array.from(modules.of(CRONS).rows(), (row) => statsOf(row, nowMs)) : [],
  };
}
