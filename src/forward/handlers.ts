// The leader's side of the private ops (messages.ts). The service has passed the request on to the leader.
import type { LogReplica } from '../replica/replica.ts';
import type { Client } from '../serve/client.ts';
import type { Handlers } from '../serve/service.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import { Op } from '../wire/ops.ts';
import { PositionChange } from './changes.ts';
import type { ForwardDuty } from './duty.ts';
import { Change, changeForwardRequest, describeForwardsRequest, reportResponse } from './messages.ts';
import type { ChangeRequest, Report } from './messages.ts';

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

export function forwardHandlers(duty: ForwardDuty): Handlers {
  return {
    [Op.DESCRIBE_FORWARDS]: (service, client, id, payload) => {
      const op = Op.DESCRIBE_FORWARDS;
      const { log, awaited } = describeForwardsRequest.read(payload);
      service.withLog(client, op, id, log, undefined, 'describe', (replica, { deadlineMs }) => {
        if (awaited !== '') duty.runnerOf(replica, awaited)?.awaited();
        reply(client, op, id, describe(duty, replica, deadlineMs));
      });
    },
    [Op.CHANGE_FORWARD]: (service, client, id, payload) => {
      const op = Op.CHANGE_FORWARD;
      const request = changeForwardRequest.read(payload);
      const action = client.session.identity.isServer === true ? 'describe' : 'manage';
      service.withLog(client, op, id, request.log, undefined, action, (replica) => {
        reply(client, op, id, change(duty, replica, request, client.session.identity.name));
      });
    },
  };
}

async function describe(duty: ForwardDuty, replica: LogReplica, deadlineMs: number): Promise<Report> {
  // A sole voter on a full or broken disk does not lead, and still knows the truth.
  const { writes } = replica.condition;
  const isStuck = writes === ErrorCode.STORAGE_FULL || writes === ErrorCode.LOG_STOPPED;
  if (!isStuck) await replica.modules.confirmed(deadlineMs);
  return reportOf(duty, replica);
}

async function change(
  duty: ForwardDuty,
  replica: LogReplica,
  request: ChangeRequest,
  by: string,
): Promise<Report> {
  const before = await new PositionChange(duty, replica, request).carryOut();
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
  return { ...(await reportOf(duty, replica)), before };
}

async function reportOf(duty: ForwardDuty, replica: LogReplica): Promise<Report> {
  await duty.renewAges(replica);
  return { logUid: replica.descriptor.uid, forwards: duty.statusesOf(replica) };
}

function reply(client: Client, op: Op, id: number, work: Promise<Report>): void {
  work.then(
    (report) => client.session.reply(id, op, (w) => reportResponse.write(w, { report })),
    (error: unknown) => {
      if (!(error instanceof ProtocolError)) throw error;
      client.refuse(id, op, error);
    },
  );
}
