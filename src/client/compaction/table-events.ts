// What `client.readTable` accepts and yields.
import type { LogRecord } from '../types.ts';

/** The options of `client.readTable`. */
export interface ReadTableOptions {
  /** The `checkpoint` of the last event that the app's state includes. Without it, the reader begins with `reset`. */
  checkpoint?: string | null | undefined;
  /** Ends the iteration without an error, like `close()`. */
  signal?: AbortSignal | undefined;
  /** If the log is a mirror that is loading its table, waits for the end of that load. It needs the mirror's source. */
  waitForLoad?: boolean | undefined;
}

/** A record that sets its key's value, or deletes the key if `value` is null. */
export interface TableRecord extends LogRecord {
  readonly key: Buffer;
}

/** The app must clear its state, because the reader loads the whole table. */
export interface TableResetEvent {
  readonly type: 'reset';
  /** Valid for the cleared state. */
  readonly checkpoint: string;
}

/** The app has received every record that was committed when the reader started, or when it was last reset. */
export interface TableCaughtUpEvent {
  readonly type: 'caughtUp';
  /** Present if the log is a mirror that was loading its table, so keys may be missing or outdated. */
  readonly loading?: boolean;
  /** Store it atomically with the state, and pass it to `readTable` to resume. */
  readonly checkpoint: string;
}

/** The app must apply one record to its state. */
export interface TableRecordEvent {
  readonly type: 'record';
  /** It may be a copy, which repeats the key's current value. */
  readonly record: TableRecord;
  /** Valid once the record is applied. */
  readonly checkpoint: string;
}

/** The app must apply several records to its state, in order. */
export interface TableRecordsEvent {
  readonly type: 'records';
  /** Never empty. */
  readonly records: TableRecord[];
  /** Valid once all of the records are applied. */
  readonly checkpoint: string;
}

/** What iterating over a `TableReader` yields. */
export type TableEvent = TableResetEvent | TableRecordEvent | TableCaughtUpEvent;

/** What `TableReader.chunks` yields. */
export type TableChunk = TableResetEvent | TableRecordsEvent | TableCaughtUpEvent;
