// Handles MOVE_TASKS on the leader of a queue.
import { RoomFor } from '../../../replica/context.ts';
import { sourcesOf } from '../../../serve/permissions/sources.ts';
import { ErrorCode, ProtocolError } from '../../../wire/errors.ts';
import { MoveAction } from '../../../wire/groups/move-tasks.ts';
import type { MOVE_TASKS } from '../../../wire/operations/move-tasks.ts';
import { hasRedrivePolicy, isDeadLetterQueue, withRedrive } from './redrive.ts';
import type { RequestOf } from '../requests.ts';

export function handleMoveTasks(request: RequestOf<typeof MOVE_TASKS>): void {
  const { group, action, id, destination, rate } = request.fields;
  const isChange = action === MoveAction.START || action === MoveAction.CANCEL;
  if (action === MoveAction.START && request.isAdmin && !allowMove(request)) return;
  request.atGroup(group, isChange ? RoomFor.MAINTENANCE : null, async ({ dispatcher, moves }, { leader }) => {
    if (action === MoveAction.START) {
      if (!sourcesOf(leader.replica).every((source) => request.allowAlso(source, 'consume')))
        return undefined;
      if (!(await isDeadLetterQueue(leader))) return leader.refuseByState(notDeadLetterQueue());
      if (!dispatcher.letters.mayStage) throw leader.refusal;
    }
    try {
      if (action === MoveAction.START) moves.start(request.client.session.identity, destination, rate);
      if (action === MoveAction.CANCEL) moves.cancel(id);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      return leader.refuseByState(error);
    }
    if (action === MoveAction.RECOUNT && hasRedrivePolicy(leader, dispatcher)) {
      await withRedrive(leader, dispatcher, (redrive) => redrive.recount());
    }
    const tasks = moves.all;
    const { modules } = leader.replica;
    const deadlineMs = leader.service.deadline();
    await (isChange ? modules.committed(deadlineMs) : modules.confirmed(deadlineMs));
    return { tasks };
  });
}

/** The message is Amazon's, because clients compare it. */
function notDeadLetterQueue(): ProtocolError {
  const message = 'Source queue must be configured as a Dead Letter Queue.';
  return new ProtocolError(ErrorCode.INVALID_ARGUMENT, { field: 'log', message });
}

/** Runs before the op's own check, which would audit the request as allowed. Only the leader knows the sources. */
function allowMove(request: RequestOf<typeof MOVE_TASKS>): boolean {
  const { log, destination } = request.fields;
  return (
    request.allowAlso(log, 'consume') && (destination === '' || request.allowAlso(destination, 'produce'))
  );
}
