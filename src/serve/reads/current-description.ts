// Prepares the response to a DESCRIBE_LOG that has the TLV `current`, on a node of a cluster.
//
// A description has two sources, and each has its own leader: the catalog has the log's uid and settings, and the
// replica has its offsets. The catalog is confirmed first, because it decides which log has the name.
import type { LogSlot } from '../../node/logs/opener.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { describeLogRequest } from '../../wire/messages.ts';
import { Op } from '../../wire/ops.ts';
import type { Client } from '../client.ts';
import type { NodeService } from '../service.ts';
import { ServiceTask } from '../tasks.ts';
import { CONFIRM_MS } from './fetch.ts';
import { LinearizableRead } from './reads.ts';

export type DescribeRequest = ReturnType<typeof describeLogRequest.read>;

interface Describing {
  readonly service: NodeService;
  readonly client: Client;
  readonly id: number;
  readonly request: DescribeRequest;
  readonly here: LogSlot;
}

function isReplicated({ replica, descriptor }: LogSlot): boolean {
  return replica === null ? descriptor.voters !== undefined : !replica.group.core.isSoleVoter;
}

/** Calls `answer` when this node has everything that was acknowledged before the request, or fails the request. */
export function confirmDescription(describing: Describing, answer: () => void): void {
  const { service, client, id, request, here } = describing;
  const { directory, opener } = service.parts;
  const task = new ServiceTask(client, Op.DESCRIBE_LOG, id, service.deadline(), () => {});
  client.deadlines.add(task);
  const prepare = async (): Promise<void> => {
    await opener.open(here);
    await directory.refresh().catch((error: unknown) => {
      // A log with one replica stays available when the catalog has no majority.
      if (isReplicated(here) || !(error instanceof ProtocolError)) throw error;
    });
  };
  const confirmReplica = (): void => {
    const { replica } = here;
    const isReplaced = service.find(request.log, null)?.here !== here;
    const deadlineMs = service.clockMs + CONFIRM_MS;
    if (isReplaced) client.askAgain(id, Op.DESCRIBE_LOG, (w) => describeLogRequest.write(w, request));
    else if (!isReplicated(here)) answer();
    else if (replica === null) client.fail(id, Op.DESCRIBE_LOG, ErrorCode.NO_LEADER);
    else new LinearizableRead(client, replica, Op.DESCRIBE_LOG, id, deadlineMs, answer).advance();
  };
  prepare().then(
    () => task.succeed(confirmReplica),
    (error: unknown) => {
      if (!(error instanceof ProtocolError)) throw error;
      task.refuse(error);
    },
  );
}
