// Handles ALTER_GROUP on the log's leader.
import { RoomFor } from '../../replica/context.ts';
import { GroupChangeType } from '../../replica/modules/groups/group-changes.ts';
import type { GroupRows } from '../../replica/modules/groups/group-rows.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import type { AlterGroupRequest, GroupConfig } from '../../wire/groups/group-settings.ts';
import { changedConfig } from '../../wire/groups/group-settings.ts';
import { isDefaultDeadLog } from '../../wire/groups/log-names.ts';
import { prepareDeadLog, prepareDefaultDeadLog } from './dead-letters/dead-log.ts';
import type { LedGroup, LogGroups } from './log-groups.ts';
import type { GroupRequest } from './requests.ts';
import { prepareResultsLog } from './results/results-log.ts';
import { wrongState } from './dead-letters/waiting-letters.ts';

type Request = GroupRequest<AlterGroupRequest>;

export function alterGroup(request: Request): void {
  request.atGroup(request.fields.group, RoomFor.MAINTENANCE, async (led, log) => {
    const { group } = led.dispatcher;
    const { replica } = log.leader;
    let fields = keepingDefault(request.fields, group);
    const config = changedConfig(group.config, fields);
    const hasNewDeadLog = config.settings.deadLog !== group.settings.deadLog;
    // Only changes that involve the dead-letter log or the results log are serialized. Others, such as
    // pausing the group, must not wait behind a request to a log that is not responding.
    const concernsDeadLog =
      hasNewDeadLog || (config.controls.sharesDeadLog && !group.config.controls.sharesDeadLog);
    const { resultsMs = 0 } = request.fields.changes;
    if (!concernsDeadLog && resultsMs === 0) return stage(fields, led, log);
    return request.groups.inTurn(replica, async () => {
      const obstacle = obstacleOf(group, config);
      if (obstacle !== null) return log.leader.refuseByState(obstacle);
      if (fields.changes.deadLog === '') {
        fields = withDeadLog(fields, await prepareDefaultDeadLog(request, replica, config));
      } else if (concernsDeadLog) {
        await prepareDeadLog(request, replica, changedConfig(group.config, fields));
      }
      if (resultsMs > 0)
        await prepareResultsLog(request, replica, { resultsMs, deadLog: config.settings.deadLog });
      return stage(fields, led, log);
    });
  });
}

/** A request for the default dead-letter log does not change a group that has either of the default names. */
function keepingDefault(fields: AlterGroupRequest, { settings: { deadLog } }: GroupRows): AlterGroupRequest {
  const isKept = fields.changes.deadLog === '' && isDefaultDeadLog(deadLog, fields.log, fields.group);
  return isKept ? withDeadLog(fields, deadLog) : fields;
}

function withDeadLog(fields: AlterGroupRequest, deadLog: string): AlterGroupRequest {
  return { ...fields, changes: { ...fields.changes, deadLog } };
}

/** Applies the changes to the current settings, which may have changed since the request arrived. */
async function stage(fields: AlterGroupRequest, { dispatcher }: LedGroup, log: LogGroups): Promise<object> {
  const { leader } = log;
  const { group, schedule } = dispatcher;
  if (!leader.mayStage) throw leader.refusal;
  if (!leader.has(group)) return leader.refuseByState(new ProtocolError(ErrorCode.GROUP_NOT_FOUND));
  const config = changedConfig(group.config, fields);
  const obstacle = obstacleOf(group, config);
  if (obstacle !== null) return leader.refuseByState(obstacle);
  dispatcher.catchUp();
  schedule.alter(config);
  const { resultsMs = group.resultsMs } = fields.changes;
  if (resultsMs !== group.resultsMs) {
    leader.stage({ type: GroupChangeType.SET_RESULTS, groupId: group.id, resultsMs, isFirst: false });
  }
  const { fair = group.fairness.fair, maxHeldPerKey = group.fairness.maxHeldPerKey } = fields.changes;
  if (fair !== group.fairness.fair || maxHeldPerKey !== group.fairness.maxHeldPerKey) {
    schedule.setFairness({ fair, maxHeldPerKey });
  }
  log.dispatchSoon();
  await leader.replica.modules.committed(leader.service.deadline());
  return {};
}

function obstacleOf(group: GroupRows, { settings }: GroupConfig): ProtocolError | null {
  const { deadLog } = group.settings;
  const count = settings.deadLog === deadLog ? 0 : group.rowsWithLetters;
  if (count === 0) return null;
  const why = `${count} open jobs are being written to ${deadLog} or have come back from it`;
  return wrongState(
    `the dead-letter log cannot change now, because ${why}: try again when they are finished`,
  );
}
