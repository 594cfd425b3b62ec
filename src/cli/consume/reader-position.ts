// The position of `consume --position`: it follows the records that stdout took, and is stored after them, so
// after a crash some records may come again and none is missing. It is moved by compare-and-set, so that two
// readers of one name cannot both continue.
import { ErrorCode, SidelogError } from '../../client/client.ts';
import type { Client, ReadFrom } from '../../client/client.ts';
import { CliError } from '../command.ts';
import { explain } from '../connection.ts';
import { isStdoutGone, syncStdout } from '../output/stdout.ts';
import { findStart } from './start.ts';

const STORE_EVERY_MS = 1000;
/** How often the last offset is sent when answers get lost. */
const LAST_TRIES = 5;

export class ReaderPosition {
  readonly #client: Client;
  readonly #log: string;
  readonly #name: string;
  /** The offset that the server has; null = no such position. */
  #stored: number | null;
  /** The offsets of the stores with an unknown outcome that may still replace `#stored`. */
  readonly #inDoubt = new Set<number>();
  /** Stdout has every record before this offset; null = none yet. */
  #taken: number | null = null;
  /** The term of the record before `#taken`, so that the server refuses the offset after a rollback. */
  #takenTerm: number | undefined;
  #logUid: string | undefined;
  #timer: NodeJS.Timeout | undefined;
  #storing: Promise<void> | null = null;
  /** The error that ends this reader. */
  #failure: unknown = null;

  private constructor(client: Client, log: string, name: string, stored: number | null) {
    this.#client = client;
    this.#log = log;
    this.#name = name;
    this.#stored = stored;
  }

  static async open(client: Client, log: string, name: string): Promise<ReaderPosition> {
    return new ReaderPosition(client, log, name, await client.positions.get(log, name));
  }

  /** A new name begins at the earliest record. */
  get start(): ReadFrom {
    return this.#stored === null ? 'earliest' : { offset: this.#stored };
  }

  /** Stores a new position at the log's start, so that drop-read waits for a reader that has printed nothing yet. */
  async storeStart(): Promise<void> {
    if (this.#stored !== null) return;
    // The log may be trimmed before the position arrives, so the start is read again.
    for (let sent = -1; ; ) {
      const { logUid, logStart } = await findStart(this.#client, this.#log, 'earliest');
      if (logStart <= sent) return;
      await this.storeNow(logUid, logStart);
      sent = logStart;
    }
  }

  /** Stdout has every record before `nextOffset`. */
  passed(nextOffset: number, lastTerm?: number): void {
    this.#taken = nextOffset;
    this.#takenTerm = lastTerm;
  }

  /** Begins to store every second; `stop` is called when this reader must end. */
  keep(logUid: string, stop: () => void): void {
    this.#logUid = logUid;
    this.#timer = setInterval(() => {
      this.#storing ??= this.#store().catch((error: unknown) => {
        this.#failure = error;
        stop();
      }).finally(() => (this.#storing = null));
    }, STORE_EVERY_MS);
  }

  /** Stores the last place. Throws CliError when another reader has moved the position, or it cannot be stored. */
  async end(): Promise<void> {
    clearInterval(this.#timer);
    await this.#storing;
    for (let tries = 0; this.#failure === null && !this.#isStored(); tries++) {
      if (tries === LAST_TRIES) throw new CliError(this.unstored());
      await this.#store();
    }
    if (this.#failure !== null) throw this.#failure;
  }

  /** For a reader that stores after each portion of its work, and not by the clock. Throws as `end` does. */
  storeNow(logUid: string, nextOffset: number, lastTerm?: number): Promise<void> {
    this.#logUid = logUid;
    this.passed(nextOffset, lastTerm);
    return this.end();
  }

  /** The message for a user who did not wait for the end. */
  unstored(): string {
    return `position "${this.#name}" was not stored in time: the next reader begins at ${this.#stored ?? 'the earliest record'}`;
  }

  /** Adds what to do when the records at the stored offset are gone. */
  explain(error: unknown): unknown {
    const range = error instanceof SidelogError ? error.detail.range : undefined;
    // After a rollback, the stored position is still right.
    if (range === undefined || (error as SidelogError).code === ErrorCode.LOG_CHANGED) return error;
    const next = (error as SidelogError).code === ErrorCode.DATA_LOSS ? range.committedEnd : range.logStart;
    return new CliError(`${(explain(error) as CliError).message}; to go on there: sidelog position put ${this.#log} ${this.#name} ${next}`);
  }

  /** When the reader of stdout has left, nobody knows how much of the pipe it read: then nothing is stored. */
  #isStored(): boolean {
    return this.#taken === null || this.#taken === this.#stored || isStdoutGone();
  }

  /** Tries once. Also resolves when a later try may succeed; rejects when this reader must end. */
  async #store(): Promise<void> {
    if (this.#isStored()) return;
    const offset = this.#taken!;
    const options = { expected: this.#stored ?? 0, logUid: this.#logUid, prevTerm: this.#takenTerm };
    await syncStdout();
    try {
      await this.#client.positions.put(this.#log, this.#name, offset, options);
      this.#moveTo(offset);
    } catch (error) {
      this.#judge(error, offset);
    }
  }

  /** Once the position has changed, the server refuses the stores that are in doubt. */
  #moveTo(offset: number): void {
    if (offset !== (this.#stored ?? 0)) this.#inDoubt.clear();
    this.#stored = offset;
  }

  #judge(error: unknown, offset: number): void {
    if (!(error instanceof SidelogError)) throw error;
    if (error.code === ErrorCode.POSITION_MISMATCH) {
      const present = error.detail.nextOffset;
      if (present === undefined || !this.#inDoubt.has(present)) {
        throw new CliError(`another reader has moved position "${this.#name}" of log "${this.#log}" to ${present}: one name is for one reader at a time, so this one ends`);
      }
      this.#moveTo(present);
    } else if (error.outcomeUnknown) this.#inDoubt.add(offset);
    else if (!error.retriable) throw error;
  }
}
