// The ops that find jobs and change the jobs that were found. Filters quote records, so they are not audited.
import { ProtocolError } from '../errors.ts';
import * as search from '../groups/job-search/messages.ts';
import { SELECTION } from '../groups/job-search/tokens.ts';
import { JobAction } from '../groups/jobs.ts';
import { type AuditFields, actionName, listForAudit, logOperation } from '../operation.ts';
import { Op } from '../ops.ts';
import { permissionOfJobAction } from './groups.ts';

function selectedJobs(selection: Buffer): AuditFields {
  try {
    const { offsets, letterOffsets } = SELECTION.decode(selection);
    return { jobs: listForAudit(offsets) || undefined, letters: listForAudit(letterOffsets) || undefined };
  } catch (error) {
    // The handler refuses a malformed selection.
    if (!(error instanceof ProtocolError)) throw error;
    return {};
  }
}

export const FIND_JOBS = logOperation({
  op: Op.FIND_JOBS,
  request: search.findJobsRequest,
  response: search.findJobsResponse,
  permission: 'read',
  version: null,
  retry: 'always',
  audit: ({ group }) => ({ group }),
});

export const SUMMARIZE_JOBS = logOperation({
  op: Op.SUMMARIZE_JOBS,
  request: search.summarizeJobsRequest,
  response: search.summarizeJobsResponse,
  permission: 'read',
  version: null,
  retry: 'always',
  audit: ({ group }) => ({ group }),
});

export const CHANGE_JOBS = logOperation({
  op: Op.CHANGE_JOBS,
  request: search.changeJobsRequest,
  response: search.changeJobsResponse,
  permission: permissionOfJobAction,
  version: null,
  // A repeated RUN could end the delay that follows the job's next attempt.
  retry: ({ action }) => (action === JobAction.RUN ? 'certain' : 'always'),
  audit: ({ group, action, selection }) => ({
    group,
    action: actionName(JobAction, action),
    ...selectedJobs(selection),
  }),
});
