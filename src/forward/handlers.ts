// The leader's side of the private ops (messages.ts). The service has passed the request on to the leader.
import type { LogReplica } from '../replica/replica.ts';
import type { Client } from '../serve/client.ts';
import type { Handlers } from '../serve/service.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import { Op } from '../wire/ops.ts';
import { PositionChange } from './changes.ts';
import type { ForwardService } from './leader-service.ts';
import { Change, changeForwardRequest, describeForwardsRequest, reportResponse } from './messages.ts';
import type { ChangeRequest, LeaderReport } from './messages.ts';

/** For the audit log and the server's own. */
const EFFECTS: Record<Change, string> = {
  [Change.CREATE]: 'create',
  [Change.SKIP]: 'skip',
  [Change.DISCARD]: 'discard',
  [Change.MOVE]: 'move',
  [Change.MOVE_TO_START]: 'move',
  [Change.MOVE_TO_END]: 'move',
  [Change.NEW_ORIGIN]: 'new-origin',
  [Change.FORGET]: 'forget',
};

export function forwardHandlers(leaderService: ForwardService): Handlers {
  return {
    [Op.DESCRIBE_FORWARDS]: (service, client, id, payload) => {
      const op = Op.DESCRIBE_FORWARDS;
      const { log, awaited } = describeForwardsRequest.read(payload);
      service.withLog(client, op, id, log, undefined, 'describe', (replica, { deadlineMs }) => {
        if (awaited !== '') leaderService.runnerOf(replica, awaited)?.awaited();
        reply(client, op, id, describe(leaderService, replica, deadlineMs));
      });
    },
    [Op.CHANGE_FORWARD]: (service, client, id, payload) => {
      const op = Op.CHANGE_FORWARD;
      const request = changeForwardRequest.read(payload);
      const action = client.session.identity.isServer === true ? 'describe' : 'manage';
      service.withLog(client, op, id, request.log, undefined, action, (replica) => {
        reply(client, op, id, change(leaderService, replica, request, client.session.identity.name));
      });
    },
  };
}

async function describe(
  leaderService: ForwardService,
  replica: LogReplica,
  deadlineMs: number,
): Promise<LeaderReport> {
  // A sole voter on a full or broken disk does not lead, and still knows the truth.
  const { writes } = replica.condition;
  const isStuck = writes === ErrorCode.STORAGE_FULL || writes === ErrorCode.LOG_STOPPED;
  if (!isStuck) await replica.modules.confirmed(deadlineMs);
  return reportOf(leaderService, replica);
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

function reply(client: Client, op: Op, id: number, work: Promise<LeaderReport>): void {
  work.then(
    (report) => client.session.reply(id, op, (w) => reportResponse.write(w, { report })),
    (error: unknown) => {
      if (!(error instanceof ProtocolError)) throw error;
      client.refuse(id, op, error);
    },
  );
}
