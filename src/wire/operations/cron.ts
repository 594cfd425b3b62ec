// The ops about crons.
import * as wire from '../schedules/cron.ts';
import { emptyResponse } from '../messages.ts';
import { type AuditFields, logOperation } from '../operation.ts';
import { Op } from '../ops.ts';

const auditCron = ({ name }: { name: string }): AuditFields => ({ cron: name });

/** The handler also requires `produce`. */
export const SET_CRON = logOperation({
  op: Op.SET_CRON,
  request: wire.setCronRequest,
  response: wire.setCronResponse,
  permission: 'manage',
  version: null,
  retry: 'always',
  audit: auditCron,
});

/**
 * Not retried after an unknown outcome, because a repeat would wrongly report that the cron did not exist.
 */
export const DELETE_CRON = logOperation({
  op: Op.DELETE_CRON,
  request: wire.namedCronRequest,
  response: emptyResponse,
  permission: 'manage',
  version: null,
  retry: 'certain',
  audit: auditCron,
});

/** The handler also requires `produce`. */
export const RUN_CRON = logOperation({
  op: Op.RUN_CRON,
  request: wire.namedCronRequest,
  response: wire.runCronResponse,
  permission: 'manage',
  version: null,
  retry: 'certain',
  audit: auditCron,
});

export const LIST_CRONS = logOperation({
  op: Op.LIST_CRONS,
  request: wire.listCronsRequest,
  response: wire.listCronsResponse,
  permission: ({ flags }) => (flags === wire.WITH_RECORDS ? 'read' : 'describe'),
  version: null,
  retry: 'always',
  audit: null,
});

/** Requests the pages of a LIST_CRONS in turn, and returns the crons of all of them. */
export async function allCrons(
  requestPage: (after: string) => Promise<wire.ListCronsResponse>,
): Promise<wire.CronInfo[]> {
  const crons: wire.CronInfo[] = [];
  for (;;) {
    const page = await requestPage(crons.at(-1)?.name ?? '');
    crons.push(...page.crons);
    if (page.flags !== wire.MORE_CRONS || page.crons.length === 0) return crons;
  }
}
