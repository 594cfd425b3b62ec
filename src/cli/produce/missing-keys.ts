// Warns when `sidelog produce` sends records without a key to a compacted log. It still sends them, because
// programs may rely on that.
// The log's settings are requested only if the input needs them, and a failed request never fails the command.
import { type Client, type RecordInput, SidelogError } from '../../client/client.ts';
import { writeStderr } from '../output/stdout.ts';

/** The longest time that the command waits for the settings. */
const SETTINGS_WAIT_MS = 2_000;

type LogKind = 'pending' | 'plain' | 'compacted' | 'unknown';

export class MissingKeys {
  readonly #client: Client;
  readonly #log: string;
  #kind: LogKind = 'pending';
  #lookup: Promise<void> | null = null;
  #hasKeylessValue = false;
  /** The first line that has neither a key nor a value. */
  #tombstoneLine: number | null = null;
  readonly #warnings = new Set<string>();

  constructor(client: Client, log: string) {
    this.#client = client;
    this.#log = log;
  }

  check({ key, value }: RecordInput, line: number): void {
    if (key === undefined || key === null) {
      if (value === null ? this.#tombstoneLine !== null : this.#hasKeylessValue) return;
      if (value === null) this.#tombstoneLine = line;
      else this.#hasKeylessValue = true;
      this.#lookup ??= this.#lookUp();
      this.#report();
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

  async #lookUp(): Promise<void> {
    try {
      const { compaction = false } = this.#client.server?.features ?? {};
      this.#kind =
        compaction && (await this.#client.logs.settings(this.#log)).compact ? 'compacted' : 'plain';
    } catch (error) {
      if (!(error instanceof SidelogError)) throw error;
      this.#kind = 'unknown';
    }
    this.#report();
  }

  #report(): void {
    if (this.#kind === 'compacted' && this.#hasKeylessValue) {
      const problem = `records without a key change no key of the compacted log "${this.#log}", and compaction deletes them`;
      this.#warn(`${problem}; add --key KEY, or --key-field NAME for NDJSON and CSV`);
    }
    if (this.#tombstoneLine === null || this.#kind === 'plain' || this.#kind === 'pending') return;
    const advice = 'to delete a key, write {"key":"a","value":null}, or add --key KEY';
    this.#warn(`line ${this.#tombstoneLine} has a null value and no key, so it deletes nothing; ${advice}`);
  }

  #warn(message: string): void {
    if (!this.#warnings.has(message)) writeStderr(`sidelog: warning: ${message}\n`);
    this.#warnings.add(message);
  }
}
