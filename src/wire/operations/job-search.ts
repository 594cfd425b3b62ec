// The ops that find jobs and change the jobs that were found. Filters quote records, so they are not audited.
import * as search from '../job-search/messages.ts';
import { JobAction } from '../jobs.ts';
import { actionName, logOperation, needs, raises } from '../operation.ts';
import { Op } from '../ops.ts';

const NEEDS_JOBS = needs(3, 'a job search');

export const FIND_JOBS = logOperation({
  op: Op.FIND_JOBS,
  request: search.findJobsRequest,
  response: search.findJobsResponse,
  permission: 'consume',
  version: NEEDS_JOBS,
  retry: 'always',
  audit: ({ group }) => ({ group }),
});

export const SUMMARIZE_JOBS = logOperation({
  op: Op.SUMMARIZE_JOBS,
  request: search.summarizeJobsRequest,
  response: search.summarizeJobsResponse,
  permission: 'consume',
  version: NEEDS_JOBS,
  retry: 'always',
  audit: ({ group }) => ({ group }),
});

export const CHANGE_JOBS = logOperation({
  op: Op.CHANGE_JOBS,
  request: search.changeJobsRequest,
  response: search.changeJobsResponse,
  permission: 'manage',
  version: raises(3, 'changing selected jobs'),
  // A repeated RUN could end the delay that follows the job's next attempt.
  retry: ({ action }) => (action === JobAction.RUN ? 'certain' : 'always'),
  audit: ({ group, action }) => ({ group, action: actionName(JobAction, action) }),
});
