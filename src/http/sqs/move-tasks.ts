// StartMessageMoveTask, CancelMessageMoveTask and ListMessageMoveTasks. The leader of the dead-letter queue runs
// the tasks (features/groups/dead-letters/move-tasks.ts).
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { MOVE_TASKS_MAX, MoveAction, MoveStatus, type MoveTask } from '../../wire/groups/move-tasks.ts';
import type { FieldsOf } from '../../wire/operation.ts';
import { MOVE_TASKS } from '../../wire/operations/move-tasks.ts';
import type { Call } from '../call.ts';
import { invalid, isMissingQueue, SqsError, unsupported } from './errors.ts';
import type { Input } from './input.ts';
import { arnOf, GROUP, nameIn } from './names.ts';
import { findQueue, type Queue } from './queue.ts';

const RATE_MAX = 500;
const STATUS_NAMES = new Map(Object.entries(MoveStatus).map(([name, status]) => [status, name]));

type Request = Pick<FieldsOf<typeof MOVE_TASKS>, 'log' | 'action'> & Partial<FieldsOf<typeof MOVE_TASKS>>;

export async function startMessageMoveTask(call: Call, input: Input): Promise<object> {
  const rate = input.whole('MaxNumberOfMessagesPerSecond', 1, RATE_MAX) ?? 0;
  const source = await queueOf(call, input, 'SourceArn');
  const target = input.text('DestinationArn') ? await queueOf(call, input, 'DestinationArn') : null;
  if (target !== null && (target.isFifo !== source.isFifo || target.name === source.name)) {
    throw invalid('The destination must be another queue of the same type as the source.');
  }
  const request = { ...source.ref, action: MoveAction.START, destination: target?.name ?? '', rate };
  const [task] = await invoke(call, request, unsupported);
  return { TaskHandle: handleOf(source.name, task!) };
}

export async function cancelMessageMoveTask(call: Call, input: Input): Promise<object> {
  const [, id = '', queue = ''] = /^([0-9a-f]{16}):(.+)$/.exec(input.requiredText('TaskHandle')) ?? [];
  const log = nameIn(queue);
  if (log === null) throw notFound('TaskHandle');
  const refusal = (message: string): SqsError => new SqsError('ResourceNotFoundException', message);
  const [task] = await invoke(call, { log, action: MoveAction.CANCEL, id }, refusal);
  return { ApproximateNumberOfMessagesMoved: task!.moved };
}

export async function listMessageMoveTasks(call: Call, input: Input): Promise<object> {
  const count = input.whole('MaxResults', 1, MOVE_TASKS_MAX) ?? 1;
  const { ref, name } = await queueOf(call, input, 'SourceArn');
  const tasks = await invoke(call, { ...ref, action: MoveAction.LIST }, unsupported);
  return { Results: tasks.slice(0, count).map((task) => jsonOfTask(call, name, task)) };
}

/** `refusal` makes the error for a task that is in the wrong state. */
async function invoke(
  call: Call,
  request: Request,
  refusal: (message: string) => SqsError,
): Promise<MoveTask[]> {
  try {
    return (
      await call.logs.invoke(MOVE_TASKS, { group: GROUP, id: '', destination: '', rate: 0, ...request })
    ).tasks;
  } catch (error) {
    if (hasCode(error, ErrorCode.WRONG_STATE)) throw refusal(error.message);
    if (hasCode(error, ErrorCode.INVALID_ARGUMENT)) throw invalid(error.message);
    throw isMissingQueue(error) ? notFound(request.id === undefined ? 'SourceArn' : 'TaskHandle') : error;
  }
}

async function queueOf(call: Call, input: Input, parameter: string): Promise<Queue> {
  const name = nameIn(input.requiredText(parameter));
  const queue = name === null ? null : await findQueue(call, name);
  if (queue === null) throw notFound(parameter);
  return queue;
}

function notFound(parameter: string): SqsError {
  const message = `The resource that you specified for the ${parameter} parameter doesn't exist.`;
  return new SqsError('ResourceNotFoundException', message);
}

function handleOf(queue: string, { id }: MoveTask): string {
  return `${id}:${queue}`;
}

function jsonOfTask(call: Call, queue: string, task: MoveTask): object {
  return {
    TaskHandle: task.status === MoveStatus.RUNNING ? handleOf(queue, task) : undefined,
    Status: STATUS_NAMES.get(task.status),
    SourceArn: arnOf(call, queue),
    DestinationArn: task.destination === '' ? undefined : arnOf(call, task.destination),
    MaxNumberOfMessagesPerSecond: task.rate || undefined,
    ApproximateNumberOfMessagesMoved: task.moved,
    ApproximateNumberOfMessagesToMove: task.toMove,
    FailureReason: task.failure || undefined,
    StartedTimestamp: task.startedAt,
  };
}
