// The private op behind the message move tasks of SQS.
import { MoveAction, moveTasksRequest, moveTasksResponse } from '../groups/move-tasks.ts';
import { actionName, logOperation } from '../operation.ts';
import { Op } from '../ops.ts';

export const MOVE_TASKS = logOperation({
  op: Op.MOVE_TASKS,
  request: moveTasksRequest,
  response: moveTasksResponse,
  permission: ({ action }) => (action === MoveAction.LIST ? 'describe' : 'manage'),
  version: null,
  retry: 'certain',
  audit: ({ group, action, destination }) => ({
    group,
    action: actionName(MoveAction, action),
    destination: destination || undefined,
  }),
});
