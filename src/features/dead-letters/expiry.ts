// Deletes the handled dead letters of one group or forward once the retention time of its log has passed for them.
// Only the source knows which dead letters are handled, and only the dead-letter log knows its own readers. So the
// source stores an origin cursor in that log, and the log's leader trims up to it (replica/upkeep.ts).
//
// Invariant: every record below the cursor is a dead letter of this source whose handling is committed.
import type { LogReplica } from '../../replica/replica.ts';
import { DiskError } from '../../index/disk.ts';
import type { DeadLetterSource } from '../../wire/dead-letter.ts';
import { ProtocolError } from '../../wire/errors.ts';
import { EXPIRED_ORIGIN_SUFFIX, SERVER_ORIGIN_PREFIX } from '../../wire/forwards/origin.ts';
import { NONE } from '../../wire/limits.ts';
import type { LogRef, Logs } from '../../wire/session/logs.ts';

const CHECK_EVERY_MS = 5_000;
/** One check reads at most this many dead letters, and the next continues there. */
const LETTERS_PER_CHECK = 10_000;
const NO_BYTES = Buffer.alloc(0);

interface HandledLetter {
  /** The offset of the original record in the source log. */
  readonly offset: number;
  /** The append time of the dead letter. */
  readonly diedAt: number;
}

/** A dead-letter log, as its source sees it. */
export interface HandledLetters {
  readonly ref: LogRef;
  readonly start: number;
  readonly end: number;
  /** Resolves with null unless the record is a dead letter that the source no longer needs. */
  handledAt(offset: number): Promise<HandledLetter | null>;
}

interface ExpiryPorts {
  /** Must have been opened as SERVER_IDENTITY. */
  readonly logs: Logs;
  readonly replica: LogReplica;
  /**
   * Changes whenever a dead letter may have become unneeded. Null if none is handled, or if its log is not a default
   * one.
   */
  revision(): string | null;
  /** Resolves with null if the dead-letter log does not exist. */
  open(): Promise<HandledLetters | null>;
  /** Resolves once the source's state is committed. */
  committed(): Promise<void>;
}

export class LetterExpiry {
  readonly #origin: string;
  readonly #ports: ExpiryPorts;
  #checkAtMs = 0;
  /** Where the last check stopped: at a handled dead letter until it expires, or else until the revision changes. */
  #blocked: { readonly revision: string; readonly letter: HandledLetter | null } | null = null;

  constructor({ log, kind, name }: DeadLetterSource, ports: ExpiryPorts) {
    this.#origin = `${SERVER_ORIGIN_PREFIX}${log}/${kind}/${name}${EXPIRED_ORIGIN_SUFFIX}`;
    this.#ports = ports;
  }

  /** Only the source's leader may call this. */
  tick(): void {
    const { context, descriptor } = this.#ports.replica;
    if (descriptor.settings.retainMs === 0 || context.clock.monotonicMs() < this.#checkAtMs) return;
    const revision = this.#ports.revision();
    if (revision === null || this.#isBlocked(revision)) return;
    this.#checkAtMs = Infinity;
    this.#check(revision)
      .catch((error: unknown) => {
        if (!(error instanceof ProtocolError || error instanceof DiskError)) throw error;
      })
      .finally(() => {
        this.#checkAtMs = context.clock.monotonicMs() + CHECK_EVERY_MS;
      });
  }

  #isBlocked(revision: string): boolean {
    const blocked = this.#blocked;
    if (blocked === null) return false;
    return blocked.letter === null ? blocked.revision === revision : !this.#hasExpired(blocked.letter);
  }

  /** Drop-read deletes the original before its time, so only the dead letter's age counts there. */
  #hasExpired({ offset, diedAt }: HandledLetter): boolean {
    const { context, descriptor, state } = this.#ports.replica;
    const { retainMs } = descriptor.settings;
    if (retainMs === 0) return false;
    return (
      (offset < state.logStart && !state.stream.rules.dropRead) || context.clock.ageMs(diedAt) >= retainMs
    );
  }

  async #check(revision: string): Promise<void> {
    const { logs } = this.#ports;
    this.#blocked = null;
    const letters = await this.#ports.open();
    if (letters === null) {
      this.#blocked = { revision, letter: null };
      return;
    }
    const query = { origin: this.#origin, expected: NONE, next: NONE, check: NO_BYTES, batch: NO_BYTES };
    const { cursor } = await logs.appendOrigin(letters.ref, query);
    const from = Math.max(letters.start, cursor);
    const limit = from + LETTERS_PER_CHECK;
    let next = from;
    let letter: HandledLetter | null = null;
    for (; next < limit; next++) {
      letter = next < letters.end ? await letters.handledAt(next) : null;
      if (letter === null || !this.#hasExpired(letter)) break;
    }
    if (next > from) {
      await this.#ports.committed();
      await logs.appendOrigin(letters.ref, { ...query, expected: cursor, next });
    }
    if (next < limit) this.#blocked = { revision, letter };
  }
}
