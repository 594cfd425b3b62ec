// The ops about consumer groups and their jobs.
import { FEATURE } from '../features.ts';
import * as settings from '../groups/group-settings.ts';
import * as groups from '../groups/groups.ts';
import * as jobs from '../groups/jobs.ts';
import { emptyResponse } from '../messages.ts';
import { type AuditFields, actionName, logOperation, type Permission } from '../operation.ts';
import { Op } from '../ops.ts';

function featureOfSettings({ changes }: settings.AlterGroupRequest): number {
  return changes.fair === undefined && changes.maxHeldPerKey === undefined ? FEATURE.jobs : FEATURE.fair;
}

function groupName({ group }: { group: string }): AuditFields {
  return { group: group || undefined };
}

/** Discarding needs `manage`, because it removes the only way to retry a job. */
export function permissionOfJobAction({ action }: { action: jobs.JobAction }): Permission {
  return action === jobs.JobAction.DISCARD ? 'manage' : 'jobs';
}

function snoozes({ settlements }: groups.SettleRequest): boolean {
  return settlements.some(({ action }) => action === groups.Settle.SNOOZE);
}

/** Only the names of the settings are logged, because labels can be long. */
function changedSettings({ group, changes }: settings.AlterGroupRequest): AuditFields {
  const names = Object.entries(changes).flatMap(([name, value]) => (value === undefined ? [] : name));
  const action = changes.paused === undefined ? 'alter' : changes.paused ? 'pause' : 'resume';
  return { group, action, settings: names.join(',') };
}

export const CREATE_GROUP = logOperation({
  op: Op.CREATE_GROUP,
  request: groups.createGroupRequest,
  response: groups.createGroupResponse,
  permission: 'manage',
  version: null,
  retry: 'always',
  audit: groupName,
});

/** Creates a group with settings that CREATE_GROUP cannot express. */
export const DEFINE_GROUP = logOperation({
  op: Op.DEFINE_GROUP,
  request: settings.defineGroupRequest,
  response: groups.createGroupResponse,
  permission: 'manage',
  version: null,
  feature: featureOfSettings,
  retry: 'always',
  audit: groupName,
});

export const ALTER_GROUP = logOperation({
  op: Op.ALTER_GROUP,
  request: settings.alterGroupRequest,
  response: emptyResponse,
  permission: 'manage',
  version: null,
  feature: featureOfSettings,
  retry: 'always',
  audit: changedSettings,
});

export const DELETE_GROUP = logOperation({
  op: Op.DELETE_GROUP,
  request: groups.deleteGroupRequest,
  response: groups.deleteGroupResponse,
  permission: 'manage',
  version: null,
  retry: 'certain',
  audit: groupName,
});

export const PURGE_GROUP = logOperation({
  op: Op.PURGE_GROUP,
  request: jobs.purgeGroupRequest,
  response: jobs.purgeGroupResponse,
  permission: 'manage',
  version: null,
  retry: 'certain',
  audit: groupName,
});

export const DESCRIBE_GROUPS = logOperation({
  op: Op.DESCRIBE_GROUPS,
  request: groups.describeGroupsRequest,
  response: groups.describeGroupsResponse,
  permission: 'describe',
  version: null,
  retry: 'always',
  audit: groupName,
});

/** An empty `group` selects all groups of the log. A named group comes with its jobs, workers and labels. */
export const INSPECT_GROUPS = logOperation({
  op: Op.INSPECT_GROUPS,
  request: groups.describeGroupsRequest,
  response: jobs.inspectGroupsResponse,
  permission: 'describe',
  version: null,
  retry: 'always',
  audit: groupName,
});

/** The leader responds without asking its followers, so a deposed leader may return stale settings. */
export const GET_GROUP_CONFIG = logOperation({
  op: Op.GET_GROUP_CONFIG,
  request: settings.groupConfigRequest,
  response: settings.groupConfigResponse,
  permission: 'describe',
  version: null,
  retry: 'always',
  audit: groupName,
});

export const LIST_JOBS = logOperation({
  op: Op.LIST_JOBS,
  request: jobs.listJobsRequest,
  response: jobs.listJobsResponse,
  permission: 'describe',
  version: null,
  retry: 'always',
  audit: groupName,
});

export const DESCRIBE_JOB = logOperation({
  op: Op.DESCRIBE_JOB,
  request: jobs.describeJobRequest,
  response: jobs.describeJobResponse,
  permission: 'describe',
  version: null,
  retry: 'always',
  audit: ({ group, offset }) => ({ group, job: offset }),
});

export const CHANGE_JOB = logOperation({
  op: Op.CHANGE_JOB,
  request: jobs.changeJobRequest,
  response: emptyResponse,
  permission: permissionOfJobAction,
  version: null,
  retry: 'certain',
  audit: ({ group, offset, action }) => ({ group, job: offset, action: actionName(jobs.JobAction, action) }),
});

export const RETRY_DEAD = logOperation({
  op: Op.RETRY_DEAD,
  request: groups.retryDeadRequest,
  response: groups.retryDeadResponse,
  permission: 'jobs',
  version: null,
  retry: 'certain',
  audit: ({ group, maxRecords }) => ({ group, action: 'retry', limit: maxRecords || undefined }),
});

export const DISCARD_DEAD = logOperation({
  op: Op.DISCARD_DEAD,
  request: groups.retryDeadRequest,
  response: jobs.discardDeadResponse,
  permission: 'manage',
  version: null,
  retry: 'certain',
  audit: ({ group, maxRecords }) => ({ group, action: 'discard', limit: maxRecords || undefined }),
});

/** A claim can be repeated, because the jobs of a lost response are released when their leases expire. */
export const CLAIM = logOperation({
  op: Op.CLAIM,
  request: groups.claimRequest,
  response: groups.claimResponse,
  permission: 'consume',
  version: null,
  retry: 'always',
  audit: groupName,
});

export const SETTLE = logOperation({
  op: Op.SETTLE,
  request: groups.settleRequest,
  response: groups.outcomesResponse,
  permission: 'consume',
  version: null,
  retry: 'always',
  feature: (fields) => (snoozes(fields) ? FEATURE.jobs : FEATURE.groups),
  audit: groupName,
});

export const EXTEND = logOperation({
  op: Op.EXTEND,
  request: groups.extendRequest,
  response: groups.outcomesResponse,
  permission: 'consume',
  version: null,
  retry: 'always',
  feature: ({ leaseMs }) => (leaseMs === undefined ? FEATURE.groups : FEATURE.jobs),
  audit: groupName,
});

export const WORKER_GONE = logOperation({
  op: Op.WORKER_GONE,
  request: groups.workerGoneRequest,
  response: emptyResponse,
  permission: 'consume',
  version: null,
  retry: 'always',
  audit: null,
});

export const RELEASE_UNSEEN = logOperation({
  op: Op.RELEASE_UNSEEN,
  request: groups.releaseUnseenRequest,
  response: emptyResponse,
  permission: 'consume',
  version: null,
  retry: 'always',
  audit: groupName,
});
