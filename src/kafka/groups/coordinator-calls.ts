// How a node reaches the coordinator (coordinator/) on behalf of a client. The node keeps nothing about the members,
// so a client may send each request to another node.
import { mayConsumeSomeLog, SERVER_IDENTITY } from '../../serve/permissions/policy.ts';
import { ErrorCode, hasCode, ProtocolError } from '../../wire/errors.ts';
import { KAFKA_GROUPS_LOG } from '../../wire/hidden-logs.ts';
import type { ResponseOf } from '../../wire/operation.ts';
import { Op } from '../../wire/ops.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { requireWithinReach } from '../connection/cut-off.ts';
import { createGroupsLog } from '../coordinator/log.ts';
import {
  CALLS,
  type CallName,
  type CallRequest,
  type CallResponse,
  decodeMessage,
} from '../coordinator/messages.ts';
import { CallOutcome, KAFKA_COORDINATE } from '../leader/operations.ts';
import { KafkaCode, KafkaError, KafkaRefusal } from '../../kafka-wire/errors.ts';
import { encodeMessage, type Schema } from '../../kafka-wire/schema.ts';

/** An attempt is repeated after this time, because the leader that it went to may have been replaced. */
const ATTEMPT_MS = 3_000;
/** A call is retried for this long, so that a client does not notice an election. */
const RETRY_MS = 10_000;
const RETRY_PAUSE_MS = 50;
/** Some frameworks join again at once after a refusal. */
const REFUSAL_DELAY_MS = 500;
/** A late call of these kinds could fence or remove a restarted member, or overwrite a later commit. */
const HARMFUL_WHEN_LATE: ReadonlySet<CallName> = new Set([
  'join',
  'reconcileWithAssignor',
  'leave',
  'stamp',
] as const);

/** Rejects with TIMEOUT unless `work` ends by `dueMs`. A connection that is ending waits for the outcome. */
export async function within<T>(caller: KafkaCaller, dueMs: number, work: Promise<T>): Promise<T> {
  let isDone = false;
  const finishing = work.finally(() => {
    isDone = true;
  });
  await caller.alarms.waitUntil(dueMs, finishing);
  if (!isDone && !caller.isHurried) throw new ProtocolError(ErrorCode.TIMEOUT);
  return work;
}

/**
 * Makes a call for the group with this position name, and repeats it while it waits for the other members.
 * `repeated` replaces the request once the coordinator has seen it. Rejects with KafkaError or ProtocolError.
 */
export async function callCoordinator<Name extends CallName>(
  caller: KafkaCaller,
  group: string,
  name: Name,
  request: CallRequest<Name>,
  repeated: CallRequest<Name> = request,
): Promise<CallResponse<Name>> {
  const schemas: Record<'request' | 'response', Schema<unknown>> = CALLS[name];
  const send = (fields: unknown): ReturnType<typeof sendCall> =>
    sendCall(caller, group, name, encodeMessage(schemas.request, fields));
  let response = await send(request);
  while (response.outcome === CallOutcome.WAITING && !caller.isHurried) response = await send(repeated);
  const { outcome, code, message, body } = response;
  if (outcome === CallOutcome.DONE) return decodeMessage(schemas.response, body) as CallResponse<Name>;
  if (outcome === CallOutcome.WAITING) throw new KafkaError(KafkaCode.COORDINATOR_NOT_AVAILABLE);
  throw new (outcome === CallOutcome.REFUSED ? KafkaRefusal : KafkaError)(code as KafkaCode, message);
}

/** Makes a call that only reads. Resolves with null if no client has ever needed the coordinator. */
export async function askCoordinator<Name extends 'describe' | 'list' | 'fence'>(
  caller: KafkaCaller,
  group: string,
  name: Name,
): Promise<CallResponse<Name> | null> {
  const { directory } = caller.front.service.parts;
  requireWithinReach(caller, KAFKA_GROUPS_LOG);
  if (directory.find(KAFKA_GROUPS_LOG) === null) await directory.refresh();
  if (directory.find(KAFKA_GROUPS_LOG) === null) return null;
  return callCoordinator(caller, group, name, {} as CallRequest<Name>);
}

/** Checks the permission to join with these topics, and audits a refusal. Rejects with KafkaRefusal. */
export async function requireConsume(caller: KafkaCaller, topics: readonly string[]): Promise<void> {
  const { identity, front, alarms } = caller;
  const denied = topics.find((topic) => !caller.may('consume', topic));
  // Even a member without topics can delay its group's rebalances.
  if (topics.length > 0 ? denied === undefined : mayConsumeSomeLog(front.service.parts.policy, identity))
    return;
  front.service.parts.judged(identity, Op.KAFKA_LEASE, denied ?? '', false);
  front.service.parts.context.counters.error(ErrorCode.FORBIDDEN);
  await alarms.waitUntil(front.nowMs + REFUSAL_DELAY_MS);
  throw new KafkaRefusal(
    KafkaCode.GROUP_AUTHORIZATION_FAILED,
    `"${identity.name}" needs consume for ${denied ?? 'at least one topic'}`,
  );
}

/** `--client-subscriptions` is a limit for each node, and the coordinator counts the members of all nodes. */
export function subscriptionsMaxOf({ front: { options, service } }: KafkaCaller): number {
  if (options.subscriptionsPerClientMax === Infinity) return -1;
  return options.subscriptionsPerClientMax * (service.parts.directory.cluster?.describe().nodes.length ?? 1);
}

/** Whether the client may have continued through another node while this one was paused. */
function mayBeAbandoned({ front, receivedMs }: KafkaCaller): boolean {
  const { cluster } = front.service.parts.directory;
  if (cluster === null || !front.pauses.mayHaveDelayed(receivedMs, front.nowMs)) return false;
  return cluster.describe().nodes.length > 1;
}

/** Every call can be repeated, whatever the outcome of the previous attempt. */
async function sendCall(
  caller: KafkaCaller,
  group: string,
  call: CallName,
  body: Buffer,
): Promise<ResponseOf<typeof KAFKA_COORDINATE>> {
  const { front, alarms, identity } = caller;
  const { service } = front;
  const fields = { log: KAFKA_GROUPS_LOG, group, identity: identity.name, call, body };
  for (const untilMs = front.nowMs + RETRY_MS; ; await alarms.waitUntil(front.nowMs + RETRY_PAUSE_MS)) {
    requireWithinReach(caller, KAFKA_GROUPS_LOG);
    if (HARMFUL_WHEN_LATE.has(call) && mayBeAbandoned(caller))
      throw new ProtocolError(ErrorCode.TIMEOUT, {
        message: 'the request has waited while this node was paused',
      });
    const logs = service.open(SERVER_IDENTITY);
    try {
      if (service.find(KAFKA_GROUPS_LOG, null) === null) {
        // A client that can be in no group must not cause the creation of a log.
        await requireConsume(caller, []);
        await createGroupsLog(service);
      }
      return await within(caller, front.nowMs + ATTEMPT_MS, logs.invoke(KAFKA_COORDINATE, fields));
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      if (hasCode(error, ErrorCode.STORAGE_FULL))
        throw new KafkaRefusal(
          KafkaCode.COORDINATOR_NOT_AVAILABLE,
          'the disk is too full to store a consumer group',
        );
      // No code of the hidden log means anything to the client.
      if (caller.isHurried || front.nowMs >= untilMs) throw new ProtocolError(ErrorCode.NO_LEADER);
    } finally {
      logs.end();
    }
  }
}
