// The leader's handlers for the private ops in messages.ts. The service has already routed the request to the
// leader.
import type { LogReplica } from '../../replica/replica.ts';
import { handler } from '../../serve/request.ts';
import type { Handlers } from '../../serve/service.ts';
import { unreachable } from '../../wire/assert.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import type { Logs } from '../../wire/session/logs.ts';
import { PositionChange } from './changes.ts';
import type { LetterCounts } from '../../wire/forwards/described-forwards.ts';
import type { ForwardService } from './leader-service.ts';
import { Change, LetterChange } from './messages.ts';
import type { ChangeLettersRequest, ChangeRequest, LeaderReport, ListLettersRequest } from './messages.ts';
import * as ops from './operations.ts';
import type { LetterRequests } from './redrive/requests.ts';
import * as rules from './redrive/state.ts';
import type { Runner } from './runner.ts';
import { notInSettings } from './status/status.ts';

/** The names of the changes in the server's log. */
const EFFECTS: Record<Change, string> = {
  [Change.CREATE]: 'create',
  [Change.SKIP]: 'skip',
  [Change.DISCARD]: 'discard',
  [Change.MOVE]: 'move',
  [Change.MOVE_TO_START]: 'move',
  [Change.MOVE_TO_END]: 'move',
  [Change.NEW_ORIGIN]: 'new-origin',
  [Change.FORGET]: 'forget',
  [Change.DISMISS]: 'dismiss',
};

export function forwardHandlers(leaderService: ForwardService): Handlers {
  return {
    ...handler(ops.DESCRIBE_FORWARDS, async ({ fields }, replica, deadlineMs) => ({
      report: await describe(leaderService, replica, fields.awaited, deadlineMs),
    })),
    ...handler(ops.CHANGE_FORWARD, async ({ fields, client }, replica) => ({
      report: await change(leaderService, replica, fields, client.session.identity.name),
    })),
    ...handler(ops.LIST_FORWARD_LETTERS, async (request, replica) => {
      const settings = leaderService.runnerOf(replica, request.fields.forward)?.forward.settings;
      if (settings !== undefined && !request.allow(settings.deadLetterLog)) return undefined;
      // Read with the client's identity, so that its permissions are also checked on the logs that the dead
      // letters originally came from.
      const reader = request.service.open(request.client.session.identity);
      const listing = listLetters(leaderService, replica, request.fields, reader);
      return { report: await listing.finally(() => reader.end()) };
    }),
    ...handler(ops.CHANGE_FORWARD_LETTERS, async ({ fields, client }, replica) => ({
      report: await changeLetters(leaderService, replica, fields, client.session.identity.name),
    })),
  };
}

async function describe(
  leaderService: ForwardService,
  replica: LogReplica,
  awaited: string,
  deadlineMs: number,
): Promise<LeaderReport> {
  const check = awaited === '' ? {} : await hasten(leaderService, replica, awaited);
  // A sole voter with a full or broken disk is not the leader, but its state is still authoritative.
  const { writes } = replica.condition;
  const isStuck = writes === ErrorCode.STORAGE_FULL || writes === ErrorCode.LOG_STOPPED;
  if (!isStuck) await replica.modules.confirmed(deadlineMs);
  return { ...(await reportOf(leaderService, replica)), ...check };
}

/** Called when a client waits for the forward. Shortens its backoff and checks its upstream. */
async function hasten(
  leaderService: ForwardService,
  replica: LogReplica,
  forward: string,
): Promise<Pick<LeaderReport, 'checkedAgoMs'>> {
  const runner = leaderService.runnerOf(replica, forward);
  if (runner === undefined) return {};
  const askedMs = replica.context.clock.monotonicMs();
  runner.awaited();
  const checkedMs = await runner.checkUpstream();
  return { checkedAgoMs: Math.min(Number.MAX_SAFE_INTEGER, Math.max(0, askedMs - checkedMs)) };
}

async function listLetters(
  leaderService: ForwardService,
  replica: LogReplica,
  { forward, from, limit }: ListLettersRequest,
  reader: Logs,
): Promise<LeaderReport> {
  const page = await runningForward(leaderService, replica, forward).letterRequests.list(from, limit, reader);
  return { logUid: replica.descriptor.uid, forwards: [], page };
}

async function changeLetters(
  leaderService: ForwardService,
  replica: LogReplica,
  request: ChangeLettersRequest,
  by: string,
): Promise<LeaderReport> {
  const { forward, log, change } = request;
  const runner = runningForward(leaderService, replica, forward);
  const isRetry = change === LetterChange.RETRY_ALL || change === LetterChange.RETRY_NAMED;
  const work = (): Promise<LetterCounts> => carryOut(runner.letterRequests, request);
  // After a timeout the change may still be committed.
  const counts = await (isRetry ? runner.hold.during(work) : work()).finally(() => runner.changed());
  const fields = {
    forward,
    log,
    change: isRetry ? 'retry-dead' : 'discard-dead',
    letters: counts.letters,
    by,
  };
  replica.context.logEvent('warn', 'forward changed by an administrator', fields);
  return { ...(await reportOf(leaderService, replica)), counts };
}

function carryOut(
  requests: LetterRequests,
  { change, limit, letters, before }: ChangeLettersRequest,
): Promise<LetterCounts> {
  const most = limit === NONE ? Infinity : limit;
  switch (change) {
    case LetterChange.RETRY_ALL:
      return requests.retryAll(most, before);
    case LetterChange.RETRY_NAMED:
      return requests.changeNamed(letters, rules.queueLetters, most);
    case LetterChange.DISCARD_ALL:
      return requests.discardAll(before);
    case LetterChange.DISCARD_NAMED:
      return requests.changeNamed(letters, rules.settleLetters, most);
    default:
      return unreachable(change);
  }
}

/**
 * Returns the forward's runner, which is required because only the forward's settings name its dead-letter
 * log. Throws ProtocolError.
 */
export function runningForward(leaderService: ForwardService, replica: LogReplica, name: string): Runner {
  const runner = leaderService.runnerOf(replica, name);
  if (runner !== undefined) return runner;
  const { condition, context, group, name: log } = replica;
  if (leaderService.forwardsOf(log).some(({ settings }) => settings.name === name)) {
    throw new ProtocolError(condition.writes || ErrorCode.NO_LEADER, { message: condition.message });
  }
  const message = notInSettings(context.nodeName, { name, log }, !group.core.isSoleVoter);
  throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, { message });
}

async function change(
  leaderService: ForwardService,
  replica: LogReplica,
  request: ChangeRequest,
  by: string,
): Promise<LeaderReport> {
  const before = await new PositionChange(leaderService, replica, request).carryOut();
  if (request.change !== Change.CREATE) {
    const fields = {
      forward: request.forward,
      log: request.log,
      change: EFFECTS[request.change],
      before,
      by,
    };
    replica.context.logEvent('warn', 'forward changed by an administrator', fields);
  }
  return { ...(await reportOf(leaderService, replica)), before };
}

async function reportOf(leaderService: ForwardService, replica: LogReplica): Promise<LeaderReport> {
  await leaderService.renewAges(replica);
  return { logUid: replica.descriptor.uid, forwards: leaderService.statusesOf(replica) };
}
