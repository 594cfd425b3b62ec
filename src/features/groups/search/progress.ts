// Tracks how far a bulk action has come in its list of offsets.
import { ProtocolError } from '../../../wire/errors.ts';

export class Progress {
  changed = 0;
  skipped = 0;
  /** The limit that stopped the action, or ''. */
  blocked = '';
  readonly #offsets: readonly number[];

  constructor(offsets: readonly number[]) {
    this.#offsets = offsets.toSorted((a, b) => a - b);
  }

  /** The offset to handle next, or null if the action has finished or is blocked. */
  get current(): number | null {
    return this.blocked === '' ? (this.#offsets[this.changed + this.skipped] ?? null) : null;
  }

  get rest(): number[] {
    return this.#offsets.slice(this.changed + this.skipped);
  }

  /**
   * Rethrows an error unless jobs have already been changed. In that case the response must report those jobs,
   * and the client gets the error when it sends the rest.
   */
  readonly stopAt = (error: unknown): void => {
    if (!(error instanceof ProtocolError) || this.changed === 0) throw error;
  };
}
