// The states of the write journal, and the transitions between them.

export type JournalState =
  /** The journal has no open files. It creates them when the node is crowded. */
  | 'idle'
  | 'creating'
  /** The journal accepts write groups. */
  | 'running'
  /** The active file is full, and the checkpoint of the other one has not finished. */
  | 'full'
  /** After an error or at shutdown, the members sync their segments, and the journal then removes its files. */
  | 'stopping'
  /** A segment may need the copies, so the files stay until a restart has replayed them. */
  | 'kept'
  /** A log that is missing or has an unknown end may need the files of an earlier run, which stay until none does. */
  | 'retained';

export const NEXT_STATES: Readonly<Record<JournalState, readonly JournalState[]>> = {
  idle: ['creating', 'kept', 'retained'],
  creating: ['running', 'idle'],
  running: ['full', 'stopping', 'kept'],
  full: ['running', 'stopping', 'kept'],
  stopping: ['idle', 'kept'],
  kept: [],
  retained: ['idle'],
};
