// Which codec reads the payload of which frame: for tests that go over every op.
import type { Reader } from '../../src/wire/bytes.ts';
import * as budget from '../../src/wire/budget.ts';
import * as cron from '../../src/wire/schedules/cron.ts';
import { goAway } from '../../src/wire/error-body.ts';
import { alterGroupRequest, defineGroupRequest } from '../../src/wire/groups/group-settings.ts';
import * as status from '../../src/wire/groups/job-status.ts';
import * as search from '../../src/wire/groups/job-search/messages.ts';
import * as jobs from '../../src/wire/groups/jobs.ts';
import * as groups from '../../src/wire/groups/groups.ts';
import * as keys from '../../src/wire/keys.ts';
import { appendOnceRequest, setKeyWindowRequest } from '../../src/wire/idempotency.ts';
import type { Layout } from '../../src/wire/layout.ts';
import { Op } from '../../src/wire/ops.ts';
import { DESCRIBE_COMPACTION, ENABLE_COMPACTION } from '../../src/wire/operations/compaction.ts';
import { appendOriginRequest, appendOriginResponse } from '../../src/wire/forwards/origin.ts';
import * as schedules from '../../src/wire/schedules/schedules.ts';
import * as wire from '../../src/wire/messages.ts';

export type AnyCodec = { write: Layout<any>['write']; read(r: Reader): any };

/** The vectors have the fields of the part `name` beside all others. */
function flattened(codec: AnyCodec, name: string): AnyCodec {
  const read = (r: Reader): object => {
    const value = codec.read(r);
    return { ...value, ...value[name] };
  };
  return { write: codec.write, read };
}

export const REQUEST_CODECS: Record<number, AnyCodec> = {
  [Op.HELLO]: wire.helloRequest,
  [Op.AUTH]: wire.authRequest,
  [Op.PING]: wire.ping,
  [Op.GOAWAY]: goAway,
  [Op.CANCEL]: wire.cancelRequest,
  [Op.CREDIT]: wire.creditRequest,
  [Op.DESCRIBE_CLUSTER]: wire.describeClusterRequest,
  [Op.CREATE_LOG]: wire.createLogRequest,
  [Op.DELETE_LOG]: wire.deleteLogRequest,
  [Op.DESCRIBE_LOG]: wire.describeLogRequest,
  [Op.LIST_LOGS]: wire.listLogsRequest,
  [Op.TRIM]: wire.trimRequest,
  [Op.ALTER_LOG]: wire.alterLogRequest,
  [Op.TRANSFER_LEADER]: wire.transferLeaderRequest,
  [Op.REMOVE_NODE]: wire.removeNodeRequest,
  [Op.PRODUCE]: wire.produceRequest,
  [Op.INIT_PRODUCER]: wire.initProducerRequest,
  [Op.FENCE]: wire.fenceRequest,
  [Op.FETCH]: wire.fetchRequest,
  [Op.SUBSCRIBE]: wire.subscribeRequest,
  [Op.FIND_OFFSET]: wire.findOffsetRequest,
  [Op.PUT_POSITION]: wire.putPositionRequest,
  [Op.GET_POSITION]: wire.getPositionRequest,
  [Op.LIST_POSITIONS]: wire.listPositionsRequest,
  [Op.APPEND_ORIGIN]: appendOriginRequest,
  [Op.SCHEDULE]: schedules.scheduleRequest,
  [Op.CANCEL_SCHEDULED]: schedules.cancelScheduledRequest,
  [Op.RUN_SCHEDULED]: schedules.runScheduledRequest,
  [Op.LIST_SCHEDULED]: schedules.listScheduledRequest,
  [Op.CANCEL_SCHEDULED_KEY]: schedules.cancelScheduledKeyRequest,
  [Op.DESCRIBE_SCHEDULED]: schedules.describeScheduledRequest,
  [Op.SET_CRON]: cron.setCronRequest,
  [Op.DELETE_CRON]: cron.namedCronRequest,
  [Op.RUN_CRON]: cron.namedCronRequest,
  [Op.LIST_CRONS]: cron.listCronsRequest,
  [Op.APPEND_ONCE]: appendOnceRequest,
  [Op.SET_KEY_WINDOW]: setKeyWindowRequest,
  [Op.APPEND_IF]: keys.appendIfRequest,
  [Op.SET_BUDGET]: budget.setBudgetRequest,
  [Op.DESCRIBE_BUDGET]: budget.describeBudgetRequest,
  [Op.ENABLE_COMPACTION]: ENABLE_COMPACTION.request,
  [Op.DESCRIBE_COMPACTION]: DESCRIBE_COMPACTION.request,
  [Op.SET_KEY_INDEX]: keys.setKeyIndexRequest,
  [Op.DESCRIBE_KEY_INDEX]: keys.describeKeyIndexRequest,
  [Op.FETCH_KEY]: keys.fetchKeyRequest,
  [Op.CREATE_GROUP]: groups.createGroupRequest,
  [Op.DELETE_GROUP]: groups.deleteGroupRequest,
  [Op.DESCRIBE_GROUPS]: groups.describeGroupsRequest,
  [Op.CLAIM]: groups.claimRequest,
  [Op.SETTLE]: groups.settleRequest,
  [Op.EXTEND]: groups.extendRequest,
  [Op.RETRY_DEAD]: groups.retryDeadRequest,
  [Op.DEFINE_GROUP]: flattened(defineGroupRequest, 'changes'),
  [Op.ALTER_GROUP]: flattened(alterGroupRequest, 'changes'),
  [Op.INSPECT_GROUPS]: groups.describeGroupsRequest,
  [Op.PURGE_GROUP]: jobs.purgeGroupRequest,
  [Op.LIST_JOBS]: jobs.listJobsRequest,
  [Op.FIND_JOBS]: search.findJobsRequest,
  [Op.SUMMARIZE_JOBS]: search.summarizeJobsRequest,
  [Op.CHANGE_JOBS]: search.changeJobsRequest,
  [Op.DESCRIBE_JOB]: jobs.describeJobRequest,
  [Op.CHANGE_JOB]: jobs.changeJobRequest,
  [Op.JOB_STATUS]: status.jobStatusRequest,
  [Op.COMPLETE]: status.completeRequest,
  [Op.DISCARD_DEAD]: groups.retryDeadRequest,
};

export const RESPONSE_CODECS: Record<number, AnyCodec> = {
  [Op.HELLO]: wire.helloResponse,
  [Op.AUTH]: wire.authResponse,
  [Op.PING]: wire.ping,
  [Op.DESCRIBE_CLUSTER]: wire.describeClusterResponse,
  [Op.CREATE_LOG]: wire.createLogResponse,
  [Op.DELETE_LOG]: wire.emptyResponse,
  [Op.DESCRIBE_LOG]: wire.describeLogResponse,
  [Op.LIST_LOGS]: wire.listLogsResponse,
  [Op.TRIM]: wire.trimResponse,
  [Op.ALTER_LOG]: wire.emptyResponse,
  [Op.TRANSFER_LEADER]: wire.transferLeaderResponse,
  [Op.REMOVE_NODE]: wire.emptyResponse,
  [Op.PRODUCE]: wire.produceResponse,
  [Op.INIT_PRODUCER]: wire.initProducerResponse,
  [Op.FENCE]: wire.fenceResponse,
  [Op.FETCH]: wire.fetchResponse,
  [Op.SUBSCRIBE]: wire.subscribeResponse,
  [Op.DELIVER]: wire.deliver,
  [Op.FIND_OFFSET]: wire.findOffsetResponse,
  [Op.PUT_POSITION]: wire.putPositionResponse,
  [Op.GET_POSITION]: wire.getPositionResponse,
  [Op.LIST_POSITIONS]: wire.listPositionsResponse,
  [Op.APPEND_ORIGIN]: appendOriginResponse,
  [Op.SCHEDULE]: schedules.scheduleResponse,
  [Op.CANCEL_SCHEDULED]: schedules.scheduledOutcomesResponse,
  [Op.RUN_SCHEDULED]: schedules.scheduledOutcomesResponse,
  [Op.LIST_SCHEDULED]: schedules.listScheduledResponse,
  [Op.CANCEL_SCHEDULED_KEY]: schedules.scheduledOutcomesResponse,
  [Op.DESCRIBE_SCHEDULED]: schedules.describeScheduledResponse,
  [Op.SET_CRON]: cron.setCronResponse,
  [Op.DELETE_CRON]: wire.emptyResponse,
  [Op.RUN_CRON]: cron.runCronResponse,
  [Op.LIST_CRONS]: cron.listCronsResponse,
  [Op.APPEND_ONCE]: wire.produceResponse,
  [Op.SET_KEY_WINDOW]: wire.emptyResponse,
  [Op.APPEND_IF]: wire.produceResponse,
  [Op.SET_BUDGET]: wire.emptyResponse,
  [Op.DESCRIBE_BUDGET]: budget.describeBudgetResponse,
  [Op.ENABLE_COMPACTION]: ENABLE_COMPACTION.response,
  [Op.DESCRIBE_COMPACTION]: DESCRIBE_COMPACTION.response,
  [Op.SET_KEY_INDEX]: wire.emptyResponse,
  [Op.DESCRIBE_KEY_INDEX]: keys.describeKeyIndexResponse,
  [Op.FETCH_KEY]: keys.fetchKeyResponse,
  [Op.CREATE_GROUP]: groups.createGroupResponse,
  [Op.DELETE_GROUP]: groups.deleteGroupResponse,
  [Op.DESCRIBE_GROUPS]: groups.describeGroupsResponse,
  [Op.CLAIM]: groups.claimResponse,
  [Op.SETTLE]: groups.outcomesResponse,
  [Op.EXTEND]: groups.outcomesResponse,
  [Op.RETRY_DEAD]: groups.retryDeadResponse,
  [Op.DEFINE_GROUP]: groups.createGroupResponse,
  [Op.ALTER_GROUP]: wire.emptyResponse,
  [Op.INSPECT_GROUPS]: jobs.inspectGroupsResponse,
  [Op.PURGE_GROUP]: jobs.purgeGroupResponse,
  [Op.LIST_JOBS]: jobs.listJobsResponse,
  [Op.FIND_JOBS]: search.findJobsResponse,
  [Op.SUMMARIZE_JOBS]: search.summarizeJobsResponse,
  [Op.CHANGE_JOBS]: search.changeJobsResponse,
  [Op.DESCRIBE_JOB]: flattened(jobs.describeJobResponse, 'job'),
  [Op.CHANGE_JOB]: wire.emptyResponse,
  [Op.JOB_STATUS]: flattened(status.jobStatusResponse, 'job'),
  [Op.COMPLETE]: groups.outcomesResponse,
  [Op.DISCARD_DEAD]: jobs.discardDeadResponse,
};
