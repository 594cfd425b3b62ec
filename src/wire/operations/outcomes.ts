// The ops about the outcomes and results of jobs.
import { outcomesResponse } from '../groups/groups.ts';
import * as wire from '../groups/job-status.ts';
import { logOperation } from '../operation.ts';
import { Op } from '../ops.ts';

export const JOB_STATUS = logOperation({
  op: Op.JOB_STATUS,
  request: wire.jobStatusRequest,
  response: wire.jobStatusResponse,
  permission: 'describe',
  version: null,
  retry: 'always',
  audit: ({ group, offset }) => ({ group, job: offset }),
});

export const COMPLETE = logOperation({
  op: Op.COMPLETE,
  request: wire.completeRequest,
  response: outcomesResponse,
  permission: 'consume',
  version: null,
  retry: 'always',
  audit: ({ group }) => ({ group }),
});
