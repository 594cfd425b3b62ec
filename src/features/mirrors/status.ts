// The state of a node's mirrors. It also covers a marked log that the node's settings do not name.
import type { Node } from '../../node/node.ts';
import { MIRROR, NO_PROGRESS } from '../../replica/modules/mirror.ts';
import { currentOf } from '../../replica/modules/whole-state.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { NONE } from '../../wire/limits.ts';
import { MirrorRole } from '../../wire/operations/mirrors.ts';
import type { MirrorStatus } from '../../wire/statistics.ts';
import type { Mirrors } from './mirrors.ts';

const UNKNOWN = {
  state: 'starting',
  sourceOffset: 0,
  behind: null,
  staleMs: null,
  lost: 0,
  lostAgoMs: null,
  lastError: '',
} as const;
const NOT_CONFIGURED =
  'this node leads the log, but has no --mirror for it: add that setting, or promote the log';

export function mirrorStatus(node: Node, mirrors: Mirrors | null): MirrorStatus[] {
  const missing = [...(mirrors?.creators ?? [])]
    .filter(([log]) => node.directory.find(log) === null)
    .map(([log, { failure }]) => ({ log, ...UNKNOWN, ...failure }));
  const open = node.replicas.slots().flatMap(({ replica }) => (replica && statusOf(replica, mirrors)) ?? []);
  return [...missing, ...open].sort((a, b) => (a.log < b.log ? -1 : 1));
}

function statusOf(replica: LogReplica, mirrors: Mirrors | null): MirrorStatus | null {
  const { name: log, context, descriptor, group, condition } = replica;
  const stored = currentOf(replica.state.modules, MIRROR);
  const isConfigured = context.isNamedByMirror?.(descriptor) === true;
  if (!isConfigured && stored?.role !== MirrorRole.MIRROR) return null;
  const { role, next, lost, lostMs, currentMs, loadEnd } = stored ?? NO_PROGRESS;
  const task = mirrors?.tasks.get(replica);
  if (descriptor.settings.partitionCount !== undefined && !task?.loop.failure) return null;
  const ageOf = (ms: number): number | null => (ms === 0 ? null : Math.max(0, context.clock.latestMs() - ms));
  const status = { log, ...UNKNOWN, sourceOffset: next, lost, lostAgoMs: ageOf(lostMs) };
  if (role === MirrorRole.PROMOTED) return { ...status, state: 'promoted' };
  if (group.office !== 'leading' && !group.core.isSoleVoter) return { ...status, state: 'standby' };
  const staleMs = ageOf(Math.max(currentMs, task?.currentMs ?? 0));
  if (!isConfigured) return { ...status, staleMs, state: 'held', lastError: NOT_CONFIGURED };
  if (condition.writes !== 0) return { ...status, staleMs, state: 'retrying', lastError: condition.message };
  if (task === undefined || task.loop.isStopped) return { ...status, staleMs };
  const state = loadEnd !== NONE ? 'loading' : task.behind === null ? 'starting' : 'following';
  return { ...status, staleMs, state, behind: task.behind, ...task.loop.failure };
}
