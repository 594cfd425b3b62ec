// The small language in which a scenario describes a task and the calls of its application. interpreter.ts and
// interpreter.py execute it.

/** An instruction's name and its arguments. */
export type Instruction = readonly [string, ...unknown[]];
type Block = Instruction[];

export const step = (name: string, ...body: Block): Instruction => ['step', name, body];
/** Adds an entry to the observed `effects`. */
export const effect = (name: string): Instruction => ['effect', name];
export const emit = (value: string): Instruction => ['emit', value];
export const emitWithoutAwait = (value: string): Instruction => ['emitWithoutAwait', value];
/** Executes the body in the first run of the task's function only. A snooze also starts a new run. */
export const atFirst = (...body: Block): Instruction => ['inRun', 1, body];
export const inRun = (run: number, ...body: Block): Instruction => ['inRun', run, body];
/** Runs the branches concurrently, until all have ended or one has failed. */
export const all = (...branches: Block[]): Instruction => ['all', branches];
/** Runs the branches concurrently, until one has ended. */
export const race = (...branches: Block[]): Instruction => ['race', branches];
export const tryCatch = (body: Block, ...handler: Block): Instruction => ['try', body, handler, false];
export const tryRethrow = (body: Block, ...handler: Block): Instruction => ['try', body, handler, true];
export const open = (gate: string): Instruction => ['open', gate];
export const waitFor = (gate: string): Instruction => ['waitFor', gate];
export const sleep = (ms: number): Instruction => ['sleep', ms];
export const FAIL: Instruction = ['fail'];
export const SNOOZE: Instruction = ['snooze'];
/** Returns a date from the enclosing step. */
export const RETURN_DATE: Instruction = ['date'];
export const ENQUEUE_ITSELF: Instruction = ['enqueue'];
export const CANCEL_ITSELF: Instruction = ['cancel'];
/** Stops the worker with a deadline that passes at once. Another worker then continues. */
export const SHUT_DOWN: Instruction = ['shutDown'];
export const READ_SIGNAL: Instruction = ['readSignal'];
/** Waits for the abort like a stream that ends quietly. It uses the signal of an earlier READ_SIGNAL, if any. */
export const STREAM_UNTIL_ABORT: Instruction = ['stream'];

/** The calls of the application. Those that take an id use that of the first job. */
export type Call =
  | 'enqueue'
  | 'enqueueDelayed'
  | 'enqueueDelayedBatch'
  | 'work'
  | 'cancel'
  | 'useUnknownId'
  | 'status'
  | 'result';

export interface Observation {
  /** The responses to the calls other than `work` and successful enqueues. An exception is "throws". */
  responses?: unknown[];
  effects?: string[];
  state?: string;
  /** What a reader shows when the job has ended. */
  output?: string[];
  /** All values and resets that a reader receives. Only a server is checked. */
  events?: string[];
  /** The number of warnings and reported errors. */
  warnings?: number;
}

export interface Scenario {
  title: string;
  task?: Block;
  /** By default `enqueue` and `work`. */
  calls?: Call[];
  expected: Observation;
  /** Released behavior that differs. docs/reference/tasks.md lists it. */
  inPython?: Observation;
  only?: 'server' | 'test mode';
}
