// The message move tasks of an SQS dead-letter queue, and the private op that starts, cancels and lists them.
import { nameOrEmpty } from './groups.ts';
import type { Values } from '../layout.ts';
import { answer, layout, list, name, oneOf, str, struct, u16, u64 } from '../layout.ts';
import { logUidTlv } from '../messages.ts';

/** A queue remembers this many tasks. */
export const MOVE_TASKS_MAX = 10;

export const MoveStatus = { RUNNING: 1, COMPLETED: 2, CANCELLED: 3, FAILED: 4 } as const;
export type MoveStatus = (typeof MoveStatus)[keyof typeof MoveStatus];

export type MoveTask = Readonly<Values<typeof moveTask>>;
/** This encoding is also stored in entries and snapshots. */
export const moveTask = struct({
  id: str,
  status: oneOf(...Object.values(MoveStatus)),
  /** The name of the identity that started the task. The task has its permissions. */
  owner: str,
  /** '' moves each message to the queue that it came from. */
  destination: str,
  /** Messages per second, or 0 for no limit. */
  rate: u16,
  /** Unix milliseconds. */
  startedAt: u64,
  /** The task moves only messages below this offset, so it ends even if they are dead-lettered again. */
  end: u64,
  toMove: u64,
  moved: u64,
  failure: str,
});

/** After a task, the server sends RECOUNT to each source, which then forgets the dead letters that were moved. */
export const MoveAction = { LIST: 1, START: 2, CANCEL: 3, RECOUNT: 4 } as const;

/** START uses `destination` and `rate`, and CANCEL uses `id`. */
export const moveTasksRequest = layout(
  {
    log: name,
    group: name,
    action: oneOf(...Object.values(MoveAction)),
    id: str,
    destination: nameOrEmpty,
    rate: u16,
  },
  { logUid: logUidTlv },
);

/** All tasks, newest first. */
export const moveTasksResponse = answer({ tasks: list(moveTask) });
