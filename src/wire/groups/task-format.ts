// The names and keys that task queues use (docs/reference/tasks.md). All client libraries share them.

/** The group that runs the jobs of a queue. The queue's log has the queue's name. */
export const TASK_GROUP = 'tasks';

/** Begins the name of each group on a dead-letter log that runs a task's hook for dead jobs. */
export const HOOK_GROUP_PREFIX = 'on-dead.';

/** A delayed job has a random value in this header. A restore can append the job again, at another offset and time. */
export const NONCE_HEADER = 'sidelog-task-nonce';

/** Returns the name of the log that stores a queue's checkpoints and output. */
export function journalLogOf(queue: string): string {
  return `${queue}.${TASK_GROUP}.steps`;
}

/** A job keeps its offset and append time after a restore, and when it is retried from its dead letter. */
export function checkpointKeyOf(offset: number, appendTime: number): string {
  return `steps/${offset}/${appendTime}`;
}

/** `logUid` is the uid of the queue's log, in hex. A reader can derive this key from a job id. */
export function outputKeyOf(logUid: string, offset: number): string {
  return `output/${logUid}/${offset}`;
}

/** Each value under this key is a Unix time up to which an earlier, shorter retention may have deleted checkpoints. */
export const EXPIRED_BEFORE_KEY = 'expired-before';

/** The values are Buffers. The dashboard imports this file, and has no such type. */
type Headers = readonly (readonly [string, { toString(): string }])[];

/** Returns the text of the first header with this name. */
export function headerText(headers: Headers, name: string): string | null {
  return headers.find((header) => header[0] === name)?.[1].toString() ?? null;
}

/** A `reset` discards all earlier output of the job. Readers ignore a record whose type is null. */
export function outputTypeOf(headers: Headers): 'reset' | 'value' | null {
  const type = headerText(headers, 'type');
  return type === 'reset' || type === 'value' ? type : null;
}
