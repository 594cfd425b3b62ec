// Handles SETTLE and COMPLETE on the log's leader. A group that keeps results stores them first, so that a job
// is never reported as done while its result is still on the way.
import { RoomFor } from '../../replica/context.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { Outcome, QUEUE_GROUP, Settle, type Settlement } from '../../wire/groups/groups.ts';
import { readToken } from '../../wire/groups/tokens.ts';
import { EMPTY_RESULT } from '../../wire/groups/job-outcomes.ts';
import { NONE } from '../../wire/limits.ts';
import type { SETTLE } from '../../wire/operations/groups.ts';
import type { COMPLETE } from '../../wire/operations/outcomes.ts';
import type { LedGroup, LogGroups } from './log-groups.ts';
import type { GroupRequest, RequestOf } from './requests.ts';

type Response = { outcomes: Outcome[] };
type Request = GroupRequest<{ log: string; group: string; isInterrupted?: boolean | undefined }, Response>;

export function settle(request: RequestOf<typeof SETTLE>): void {
  handle(request, request.fields.settlements);
}

export function complete(request: RequestOf<typeof COMPLETE>): void {
  const settlements = request.fields.completions.map(({ token, ...result }) => {
    return { token, action: Settle.DONE, delayMs: NONE, error: '', result };
  });
  handle(request, settlements);
}

function handle(request: Request, settlements: readonly Settlement[]): void {
  request.atGroup(request.fields.group, RoomFor.MAINTENANCE, (led, log) =>
    led.dispatcher.group.resultsMs > 0
      ? storeAndApply(request, led, log, settlements)
      : apply(request, led, log, settlements),
  );
}

async function storeAndApply(
  request: Request,
  led: LedGroup,
  log: LogGroups,
  settlements: readonly Settlement[],
): Promise<Response> {
  const { leader } = log;
  const tokens = settlements.map(({ token }) => readToken(token, leader.replica.uid));
  const completions = settlements.flatMap(({ action, result = EMPTY_RESULT }, at) => {
    const token = tokens[at];
    return token && action === Settle.DONE ? { token, ...result } : [];
  });
  if (completions.length === 0) return apply(request, led, log, settlements);
  const unreserve = led.dispatcher.schedule.reserve(tokens, leader.nowMs);
  const storedClaims = await led.jobs.results.store(completions, () => request.groups.mustEndWaits);
  unreserve(leader.nowMs);
  if (!leader.mayStage) throw leader.refusal;
  if (!leader.has(led.dispatcher.group))
    return leader.refuseByState(new ProtocolError(ErrorCode.GROUP_NOT_FOUND));
  led.dispatcher.catchUp();
  return apply(request, led, log, settlements, storedClaims);
}

async function apply(
  { fields: { isInterrupted } }: Request,
  { dispatcher, jobs }: LedGroup,
  log: LogGroups,
  settlements: readonly Settlement[],
  storedClaims?: ReadonlySet<number>,
): Promise<Response> {
  const { replica, service, nowMs } = log.leader;
  // Request the dispatch first, so that claims unblocked by these settlements share their log entry.
  log.dispatchSoon();
  const requests = settlements.map(({ token, action, delayMs, error }) => {
    return { token: readToken(token, replica.uid), action, delayMs, error, isInterrupted };
  });
  const hasOldRules = dispatcher.group.name === QUEUE_GROUP && !dispatcher.schedule.slots.hasQueueRules;
  const outcomes = dispatcher.schedule.settle(requests, nowMs, storedClaims);
  if (!jobs.waits.isEmpty)
    for (const { token } of requests) if (token !== null) jobs.waits.wake(token.offset);
  const { modules } = replica;
  const deadlineMs = service.deadline();
  await (outcomes.includes(Outcome.OK) ? modules.committed(deadlineMs) : modules.confirmed(deadlineMs));
  // The old rules of an SQS queue ignore a deletion with the token of an earlier receive. They still apply if the
  // leader could not stage the upgrade of the groups, so the client must retry.
  if (hasOldRules && outcomes.includes(Outcome.TAKEN_OVER)) {
    throw new ProtocolError(ErrorCode.OVERLOADED, { message: 'the queue is being upgraded: try again' });
  }
  return { outcomes };
}
