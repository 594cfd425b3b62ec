// Warns when `sidelog produce` sends records without a key to a compacted log, and refuses tombstones without one.
// The log's settings are requested only if the input needs them, and a failed request never fails the command.
import { type Client, type RecordInput, SidelogError } from '../../client/client.ts';
import { CliError } from '../command.ts';
import { writeStderr } from '../stdout.ts';

/** The longest time that the command waits for the settings. */
const SETTINGS_WAIT_MS = 2_000;

type LogKind = 'plain' | 'compacted' | 'unknown';

export class MissingKeys {
  readonly #client: Client;
  readonly #log: string;
  #kind: LogKind = 'unknown';
  #lookup: Promise<void> | null = null;
  #hasKeylessRecord = false;
  #hasWarned = false;

  constructor(client: Client, log: string) {
    this.#client = client;
    this.#log = log;
  }

  /** Await this before input that may contain a tombstone without a key, so that `check` can refuse it. */
  prepareForTombstones(): Promise<void> {
    this.#lookup ??= this.#lookUp();
    return this.settled();
  }

  /** Call this before the record is sent. Throws CliError. */
  check({ key, value }: RecordInput, line: number): void {
    if (key === undefined || key === null) {
      if (value === null) this.#checkTombstone(line);
      if (this.#hasKeylessRecord) return;
      this.#hasKeylessRecord = true;
      this.#lookup ??= this.#lookUp();
      this.#warnIfCompacted();
    } else if (value === null && key === '') {
      // An unset shell variable is the usual cause.
      this.#warn('--key is empty, so the tombstone deletes only the empty key');
    }
  }

  /** Resolves when the settings have arrived or are overdue, and at once if they were not requested. */
  async settled(): Promise<void> {
    if (this.#lookup === null) return;
    let timer: NodeJS.Timeout | undefined;
    await Promise.race([
      this.#lookup,
      new Promise((resolve) => (timer = setTimeout(resolve, SETTINGS_WAIT_MS))),
    ]);
    clearTimeout(timer);
  }

  #checkTombstone(line: number): void {
    if (this.#kind === 'plain') return;
    const advice = 'write it as {"key":"a","value":null}, or add --key KEY';
    if (this.#kind === 'compacted') {
      throw new CliError(
        `line ${line}: a tombstone for the compacted log "${this.#log}" must have a key; ${advice}`,
      );
    }
    this.#warn(`line ${line} has a null value and no key, so it deletes nothing; to delete a key, ${advice}`);
  }

  async #lookUp(): Promise<void> {
    try {
      const { compaction = false } = this.#client.server?.features ?? {};
      this.#kind =
        compaction && (await this.#client.logs.settings(this.#log)).compact ? 'compacted' : 'plain';
    } catch (error) {
      if (!(error instanceof SidelogError)) throw error;
    }
    this.#warnIfCompacted();
  }

  #warnIfCompacted(): void {
    if (this.#kind !== 'compacted' || !this.#hasKeylessRecord) return;
    const problem = `records without a key change no key of the compacted log "${this.#log}", and compaction deletes them`;
    this.#warn(`${problem}; add --key KEY, or --key-field NAME for NDJSON and CSV`);
  }

  #warn(message: string): void {
    if (!this.#hasWarned) writeStderr(`sidelog: warning: ${message}\n`);
    this.#hasWarned = true;
  }
}
