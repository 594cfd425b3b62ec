// The state of a node's mirrors. It also covers a marked log that the node's settings do not name.
import type { Node } from '../../node/node.ts';
import { COPIED_POSITIONS, MIRROR, NO_PROGRESS } from '../../replica/modules/mirror.ts';
import { MIRROR_HISTORY } from '../../replica/modules/mirror-history.ts';
import { currentOf } from '../../replica/modules/whole-state.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { explainSourceReaders } from '../../serve/mirrors.ts';
import { NONE } from '../../wire/limits.ts';
import { MirrorRole, SOURCE_READERS } from '../../wire/operations/mirrors.ts';
import { isScheduleLog } from '../../wire/schedules/schedule-log.ts';
import type { MirrorStatus } from '../../wire/statistics.ts';
import { agesOf, storedAges } from './ages.ts';
import { limitsOf, optionsToKeepAsMuch, ownLimits } from './limits.ts';
import type { Mirrors } from './mirrors.ts';
import { warnOfRefusal, warnOfUnfinishedPromotion } from './readers/warnings.ts';
import type { MirrorSettings, MirrorTask } from './task.ts';

const UNKNOWN = {
  state: 'starting',
  sourceOffset: 0,
  behind: null,
  staleMs: null,
  lost: 0,
  lostAgoMs: null,
  lastError: '',
  source: '',
  extra: 0,
  passedOver: null,
  deletedKeys: 0,
  replacedAgoMs: null,
  warning: '',
} as const;
const NOT_CONFIGURED =
  'this node leads the log, but has no --mirror for it: add that setting, or promote the log';
/** An idle mirror hears from its source once a minute. */
const SILENT_MS_MIN = 90_000;

export function mirrorStatus(node: Node, mirrors: Mirrors | null): MirrorStatus[] {
  const missing = [...(mirrors?.creators ?? [])]
    .filter(([log]) => node.directory.find(log) === null)
    .map(([log, { loop, source }]) => ({ log, ...UNKNOWN, source, ...loop.failure }));
  const open = node.replicas.slots().flatMap(({ replica }) => (replica && statusOf(replica, mirrors)) ?? []);
  return [...missing, ...open].sort((a, b) => (a.log < b.log ? -1 : 1));
}

/** Says why a mirror may lack records that its source has now, or returns ''. The text follows the log's name. */
export function troubleOf({ descriptor }: LogReplica, task: MirrorTask | undefined): string {
  if (task?.loop.failure) {
    const since =
      task.staleMs === null ? '' : ` and last had every record ${Math.ceil(task.staleMs / 1000)} s ago`;
    return `was ${task.loop.failure.state}${since}`;
  }
  if (descriptor.settings.partitionCount !== undefined) return '';
  if (task === undefined || task.behind === null) return 'was not connected';
  if (task.behind > 0) return `was behind by ${task.behind} ${task.behind === 1 ? 'record' : 'records'}`;
  if (task.standby.scheduleTrouble !== '') return 'could not copy the scheduled records';
  const staleMs = task.staleMs ?? 0;
  return staleMs < SILENT_MS_MIN ? '' : `had no response for ${Math.floor(staleMs / 1000)} s`;
}

function statusOf(replica: LogReplica, mirrors: Mirrors | null): MirrorStatus | null {
  const { name: log, descriptor, group, condition } = replica;
  if (isScheduleLog(log)) return null;
  const stored = currentOf(replica.state.modules, MIRROR);
  const settings = mirrors?.mirrorOf(descriptor);
  const keptWarning =
    stored?.role === MirrorRole.PROMOTED
      ? warnOfUnfinishedPromotion(replica) || warnOfKeptRecords(replica)
      : '';
  if (settings === undefined && stored?.role !== MirrorRole.MIRROR && keptWarning === '') return null;
  const { role, next, lost, loadEnd } = stored ?? NO_PROGRESS;
  const task = mirrors?.tasks.get(replica);
  if (descriptor.settings.partitionCount !== undefined && !task?.loop.failure) return null;
  const ages = storedAges(replica);
  const source = mirrors?.sourceOf(descriptor) ?? '';
  const progress = { sourceOffset: next, lost, lostAgoMs: ages.lostMs, ...replacementOf(replica, task) };
  const status = { log, ...UNKNOWN, source, ...progress };
  if (role === MirrorRole.PROMOTED) return { ...status, state: 'promoted', warning: keptWarning };
  if (group.office !== 'leading' && !group.core.isSoleVoter) return { ...status, state: 'standby' };
  const staleMs = task?.staleMs ?? ages.currentMs;
  if (settings === undefined) return { ...status, staleMs, state: 'held', lastError: NOT_CONFIGURED };
  if (condition.writes !== 0) return { ...status, staleMs, state: 'retrying', lastError: condition.message };
  if (task === undefined || task.loop.isStopped) return { ...status, staleMs };
  const state = loadEnd !== NONE ? 'loading' : task.behind === null ? 'starting' : 'following';
  const warning =
    warnOfSchedule(log, task) || warnOfLimits(settings, task) || warnOfRefusal(settings.log, task);
  return { ...status, staleMs, state, behind: task.behind, warning, ...task.loop.failure };
}

function replacementOf(replica: LogReplica, task: MirrorTask | undefined): Partial<MirrorStatus> {
  const replacement = currentOf(replica.state.modules, MIRROR_HISTORY)?.replacement ?? task?.copy.replacement;
  if (!replacement) return {};
  const { atMs, isExact, records } = replacement;
  const replacedAgoMs = agesOf(replica).ageMs(atMs);
  if (currentOf(replica.state.modules, MIRROR)?.isTable)
    return records === 0 ? {} : { replacedAgoMs, deletedKeys: records };
  return { replacedAgoMs, ...(isExact ? { extra: records } : { passedOver: records }) };
}

function warnOfKeptRecords({ name, state: { modules, positions } }: LogReplica): string {
  const isKept = modules.has(COPIED_POSITIONS) && modules.of(COPIED_POSITIONS).names.has(SOURCE_READERS);
  const position = isKept ? positions.get(SOURCE_READERS) : undefined;
  return position ? `the promoted log ${explainSourceReaders(name, position.offset)}` : '';
}

function warnOfSchedule(log: string, { standby: { scheduleTrouble } }: MirrorTask): string {
  return (
    scheduleTrouble && `the mirror ${log} cannot copy its source's scheduled records: ${scheduleTrouble}`
  );
}

/** A mirror with `copyPositions=true` must keep what its source keeps. Any other may have lower limits on purpose. */
function warnOfLimits({ log, copiesPositions }: MirrorSettings, { copy }: MirrorTask): string {
  if (!copiesPositions || copy.sourceSettings === null) return '';
  const options = optionsToKeepAsMuch(ownLimits(copy.replica), limitsOf(copy.sourceSettings));
  const remedy = `run "sidelog log alter ${log} ${options.join(' ')}"`;
  return options.length === 0 ? '' : `the mirror ${log} keeps less than its source: ${remedy}`;
}
