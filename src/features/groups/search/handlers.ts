// Handles FIND_JOBS, SUMMARIZE_JOBS and CHANGE_JOBS on the log's leader.
//
// Invariant: CHANGE_JOBS evaluates no filter. It changes only the jobs that its selection lists.
import { RoomFor } from '../../../replica/context.ts';
import { ErrorCode, hasCode, ProtocolError } from '../../../wire/errors.ts';
import { sortedCauses } from '../../../wire/groups/job-search/described.ts';
import { JobOrder, type SearchRequest } from '../../../wire/groups/job-search/messages.ts';
import { JOBS_LISTED_DEFAULT, JobAction, JobState } from '../../../wire/groups/jobs.ts';
import { CHANGE_JOBS, FIND_JOBS, SUMMARIZE_JOBS } from '../../../wire/operations/job-search.ts';
import { From } from '../../../wire/ops.ts';
import type { Dispatcher } from '../dispatcher.ts';
import { concernsDeadLetter } from '../jobs.ts';
import type { Leader } from '../leader.ts';
import type { LedGroup } from '../log-groups.ts';
import { hasRedrivePolicy, withRedrive } from '../dead-letters/redrive.ts';
import type { AddHandler, GroupRequest, RequestOf } from '../requests.ts';
import { wrongState } from '../dead-letters/waiting-letters.ts';
import { JobFilter } from './filter.ts';
import { ListPage, type Page, SummaryPage } from './pages.ts';
import { Progress } from './progress.ts';
import { PageScan, type ScanResult } from './scan.ts';
import {
  CURSOR,
  type Cursor,
  NO_TOKEN,
  SELECTION,
  type Selection,
} from '../../../wire/groups/job-search/tokens.ts';

type Search = GroupRequest<SearchRequest>;

export function addSearchHandlers(add: AddHandler): void {
  add(FIND_JOBS, findJobs);
  add(SUMMARIZE_JOBS, summarizeJobs);
  add(CHANGE_JOBS, changeJobs);
}

function findJobs(request: RequestOf<typeof FIND_JOBS>): void {
  const { group, order, limit } = request.fields;
  request.atGroup(group, null, async (led, { leader }) => {
    const page = new ListPage(limit || JOBS_LISTED_DEFAULT);
    const result = await search(request, leader, led, page, order === JobOrder.NEWEST);
    return { jobs: page.jobs, ...result };
  });
}

function summarizeJobs(request: RequestOf<typeof SUMMARIZE_JOBS>): void {
  request.atGroup(request.fields.group, null, async (led, { leader }) => {
    const page = new SummaryPage();
    const result = await search(request, leader, led, page, false);
    return { count: page.count, causes: sortedCauses(page.causes), ...result };
  });
}

async function search(
  request: Search,
  leader: Leader,
  led: LedGroup,
  page: Page,
  isNewestFirst: boolean,
): Promise<ScanResult> {
  const { dispatcher, jobs } = led;
  checkMayRead(request, leader);
  const filter = new JobFilter(request.fields);
  const isFirst = request.fields.cursor.length === 0;
  const cursor = isFirst ? firstCursor(leader, dispatcher) : CURSOR.decode(request.fields.cursor);
  if (!isCurrent(cursor, leader, dispatcher)) return refuseStale(leader);
  cursor.end = Math.min(cursor.end, leader.replica.committedEnd);
  const scan = new PageScan(leader, led, filter, page, cursor);
  if (isFirst ? filter.hasState(JobState.DEAD) : cursor.letterFrom < cursor.letterEnd) {
    await dispatcher.waitingLetters.view(isFirst ? null : cursor.deadLogUid, async (letters) => {
      await checkMayReadLetters(request, letters.log);
      cursor.deadLogUid = letters.logUid;
      if (isFirst) cursor.letterEnd = letters.end;
      await scan.scanLetters(letters, isNewestFirst);
    });
  }
  if (cursor.letterFrom >= cursor.letterEnd) await jobs.searches.run(() => scan.scanUnfinished());
  await leader.replica.modules.confirmed(leader.service.deadline());
  checkMayRead(request, leader);
  return scan.result();
}

/** The group's own log may hold the dead letters of other logs. */
function checkMayRead(request: Search, { replica }: Leader): void {
  if (request.mayRead(replica)) return;
  const message = `a job search needs the permission read or consume on ${request.fields.log} and on its source logs`;
  throw new ProtocolError(ErrorCode.FORBIDDEN, { field: 'log', message });
}

function firstCursor({ replica }: Leader, { group }: Dispatcher): Cursor {
  const scope = { logUid: replica.descriptor.uid, series: group.series, deadLogUid: '' };
  return { ...scope, letterFrom: 0, letterEnd: 0, from: 0, end: replica.committedEnd };
}

/** Reads the end of the dead-letter log as the client, so that the log applies its own permission rules. */
async function checkMayReadLetters({ service, client }: Search, log: string): Promise<void> {
  const logs = service.open(client.session.identity);
  try {
    await logs.read({ log }, { from: From.NEXT, value: 0 }, { maxBytes: 1, waitMs: 0 });
  } catch (error) {
    if (!hasCode(error, ErrorCode.FORBIDDEN)) throw error;
    const message = `a search for dead jobs reads the dead-letter log ${log}: ${error.message}`;
    throw new ProtocolError(ErrorCode.FORBIDDEN, { field: 'log', message });
  } finally {
    logs.end();
  }
}

function changeJobs(request: RequestOf<typeof CHANGE_JOBS>): void {
  const { group, action } = request.fields;
  request.atGroup(group, RoomFor.MAINTENANCE, async ({ dispatcher, jobs }, log) => {
    const { leader } = log;
    const selection = SELECTION.decode(request.fields.selection);
    if (!isCurrent(selection, leader, dispatcher)) return refuseStale(leader);
    const { offsets, letterOffsets, deadLogUid } = selection;
    const isOfLetters = concernsDeadLetter(action);
    const progress = new Progress(isOfLetters ? letterOffsets : offsets);
    log.dispatchSoon();
    if (!isOfLetters) await jobs.changeSelected(action, progress);
    else if (letterOffsets.length > 0) await changeDead(leader, dispatcher, action, deadLogUid, progress);
    const { changed, rest } = progress;
    const remaining = { letterOffsets: isOfLetters ? rest : [], offsets: isOfLetters ? [] : rest };
    return {
      changed,
      skipped: offsets.length + letterOffsets.length - changed - rest.length,
      left: rest.length,
      rest: rest.length === 0 ? NO_TOKEN : SELECTION.encode({ ...selection, ...remaining }),
      // The changes may have made room, so a limit counts only if it stopped the request's first change.
      blocked: changed === 0 ? progress.blocked : '',
    };
  });
}

async function changeDead(
  leader: Leader,
  dispatcher: Dispatcher,
  action: JobAction,
  deadLogUid: string,
  progress: Progress,
): Promise<void> {
  const handling = action === JobAction.RETRY ? 'retry' : 'discard';
  if (handling === 'retry' && hasRedrivePolicy(leader, dispatcher)) {
    const moved = await withRedrive(leader, dispatcher, (redrive) =>
      redrive.moveSelected(deadLogUid, progress),
    );
    if (moved !== null) return;
  }
  await dispatcher.waitingLetters.handleSelected(handling, deadLogUid, progress);
}

function isCurrent(token: Cursor | Selection, { replica }: Leader, { group }: Dispatcher): boolean {
  return token.logUid === replica.descriptor.uid && token.series === group.series;
}

function refuseStale(leader: Leader): Promise<never> {
  const problem = 'the search was made in another group, or before the log was restored';
  return leader.refuseByState(wrongState(`${problem}: search again`));
}
