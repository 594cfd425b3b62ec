// Prevents retention and drop-read from removing dead letters that a group or forward is retrying. A retry only
// points at its dead letter, which may be the last copy of the record.
//
// The hold is an origin cursor in the dead-letter log: `next` is the lowest offset that is needed, and `check`
// is the time at which the hold expires. It expires so that a deleted source cannot keep a log forever.
//
// Invariant: a retry reads its dead letter only after the hold is committed.
import type { DeadLetterSource } from '../../wire/dead-letter.ts';
import { ErrorCode, hasCode, ProtocolError } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import { HOLD_MS, HOLD_ORIGIN_SUFFIX, SERVER_ORIGIN_PREFIX } from '../../wire/forwards/origin.ts';
import type { Logs } from '../../wire/session/logs.ts';

const HOUR_MS = 3_600_000;
const RENEW_MS = HOUR_MS;
const RETRY_MS = 2_000;
const NO_BYTES = Buffer.alloc(0);

interface HoldPorts {
  /** Must have been opened as SERVER_IDENTITY. */
  readonly logs: Logs;
  readonly clock: { nowMs(): number; monotonicMs(): number };
  deadLog(): string;
  /** The lowest offset in the dead-letter log that a retry still needs, or NONE. */
  lowestNeeded(): number;
}

export class LetterHold {
  readonly #origin: string;
  readonly #ports: HoldPorts;
  /** The dead-letter log whose records this object may currently be protecting from deletion, or null. */
  #heldIn: string | null = null;
  #renewAtMs = 0;
  #retryAtMs = 0;
  /** The number of writes and retry requests in progress. */
  #busy = 0;
  #lastWrite: Promise<unknown> = Promise.resolve();

  constructor({ log, kind, name }: DeadLetterSource, ports: HoldPorts) {
    this.#origin = `${SERVER_ORIGIN_PREFIX}${log}/${kind}/${name}${HOLD_ORIGIN_SUFFIX}`;
    this.#ports = ports;
    // If retries are pending, the previous leader has protected their dead letters from deletion. Record that
    // now, so that the protection is released even if the retries finish before the first tick.
    if (ports.lowestNeeded() !== NONE) this.#heldIn = ports.deadLog();
  }

  /** True until `tick` has released the hold. */
  get isPlaced(): boolean {
    return this.#heldIn !== null;
  }

  /**
   * Protects all dead letters from deletion while `work` starts retries. Rejects with ProtocolError if that
   * protection cannot be stored.
   */
  async during<T>(work: () => Promise<T>): Promise<T> {
    this.#busy++;
    try {
      this.#renewAtMs = 0;
      await this.#write(this.#ports.deadLog(), 0);
      return await work();
    } finally {
      this.#busy--;
    }
  }

  /** Renews, narrows or releases the hold in the background. Only the source's leader may call this. */
  tick(): void {
    const nowMs = this.#ports.clock.monotonicMs();
    if (this.#busy > 0 || nowMs < this.#retryAtMs) return;
    const lowest = this.#ports.lowestNeeded();
    const log = lowest === NONE ? this.#heldIn : this.#ports.deadLog();
    if (log === null || (lowest !== NONE && nowMs < this.#renewAtMs)) return;
    this.#busy++;
    this.#renewAtMs = lowest === NONE ? 0 : nowMs + RENEW_MS;
    this.#write(log, lowest)
      .catch((error: unknown) => {
        if (!(error instanceof ProtocolError)) throw error;
        this.#renewAtMs = 0;
        this.#retryAtMs = this.#ports.clock.monotonicMs() + RETRY_MS;
      })
      .finally(() => this.#busy--);
  }

  /** NONE releases the hold. Writes run one at a time, so that a release cannot overtake a later hold. */
  #write(log: string, offset: number): Promise<void> {
    const written = this.#lastWrite.then(async () => {
      this.#heldIn = log;
      await this.#moveCursor(log, offset);
      if (offset === NONE) this.#heldIn = null;
    });
    this.#lastWrite = written.catch(() => {});
    return written;
  }

  async #moveCursor(log: string, offset: number): Promise<void> {
    const { logs, clock } = this.#ports;
    const query = { origin: this.#origin, expected: NONE, next: NONE, check: NO_BYTES, batch: NO_BYTES };
    const check = Buffer.from(offset === NONE ? '' : String(clock.nowMs() + HOLD_MS));
    try {
      const { cursor } = await logs.appendOrigin({ log }, query);
      await logs.appendOrigin({ log }, { ...query, expected: cursor, next: Math.max(0, offset), check });
    } catch (error) {
      if (hasCode(error, ErrorCode.CURSOR_MISMATCH)) return this.#moveCursor(log, offset);
      // A log that is missing, or that belongs to another source, has no dead letters to hold.
      if (!hasCode(error, ErrorCode.LOG_NOT_FOUND) && !hasCode(error, ErrorCode.INVALID_ARGUMENT))
        throw error;
    }
  }
}
