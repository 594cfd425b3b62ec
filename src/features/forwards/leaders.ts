// Sends requests about a log's forwards to its leader, which may be this node or another.
import type { NodeService } from '../../serve/service.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import type { Operation } from '../../wire/operation.ts';
import { Exchange } from '../../wire/session/exchange.ts';
import type { Identity } from '../../wire/session/ports.ts';
import { Alarm } from './alarm.ts';
import type { DescribeRequest, LeaderReport } from './messages.ts';
import * as ops from './operations.ts';

/** Rejects with ProtocolError. The code is NO_LEADER if there is no response within `timeoutMs`. */
export async function describeAtLeader(
  service: NodeService,
  identity: Identity,
  request: DescribeRequest,
  timeoutMs: number,
): Promise<LeaderReport> {
  const alarm = new Alarm(service.parts.deadlines);
  const asking = askLeader(service, identity, ops.DESCRIBE_FORWARDS, request);
  try {
    const report = await Promise.race([asking, alarm.sleep(service.clockMs + timeoutMs)]);
    if (report !== undefined) return report;
  } finally {
    alarm.ring();
  }
  throw new ProtocolError(ErrorCode.NO_LEADER, { message: `the leader of ${request.log} does not answer` });
}

/** Rejects with ProtocolError. */
export async function askLeader<Fields>(
  service: NodeService,
  identity: Identity,
  operation: Operation<Fields, { report: LeaderReport }>,
  fields: NoInfer<Fields>,
): Promise<LeaderReport> {
  const session = new Exchange(service, identity);
  try {
    return (await session.invoke(operation, fields)).report;
  } finally {
    session.end();
  }
}
