// Deletes the handled dead letters of one group or forward once they are older than the retention time of its log.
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

/** A dead-letter log, as its source sees it. */
export interface HandledLetters {
  readonly ref: LogRef;
  readonly start: number;
  readonly end: number;
  /** Resolves with the append time of a dead letter that the source no longer needs, and otherwise with null. */
  handledTime(offset: number): Promise<number | null>;
}

interface ExpiryPorts {
  /** Must have been opened as SERVER_IDENTITY. */
  readonly logs: Logs;
  readonly replica: LogReplica;
  /** Changes whenever a dead letter may have become unneeded. Null if none is handled, or if its log is not a default one. */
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
  /** Where the last check stopped: at a handled dead letter of this time, or else until the revision changes. */
  #blocked: { readonly revision: string; readonly time: number | null } | null = null;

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
    return blocked.time === null ? blocked.revision === revision : !this.#hasExpired(blocked.time);
  }

  #hasExpired(appendTime: number): boolean {
    const { context, descriptor } = this.#ports.replica;
    const { retainMs } = descriptor.settings;
    return retainMs > 0 && context.clock.ageMs(appendTime) >= retainMs;
  }

  async #check(revision: string): Promise<void> {
    const { logs } = this.#ports;
    this.#blocked = null;
    const letters = await this.#ports.open();
    if (letters === null) {
      this.#blocked = { revision, time: null };
      return;
    }
    const query = { origin: this.#origin, expected: NONE, next: NONE, check: NO_BYTES, batch: NO_BYTES };
    const { cursor } = await logs.appendOrigin(letters.ref, query);
    const from = Math.max(letters.start, cursor);
    const limit = from + LETTERS_PER_CHECK;
    let next = from;
    let time: number | null = null;
    for (; next < limit; next++) {
      time = next < letters.end ? await letters.handledTime(next) : null;
      if (time === null || !this.#hasExpired(time)) break;
    }
    if (next > from) {
      await this.#ports.committed();
      await logs.appendOrigin(letters.ref, { ...query, expected: cursor, next });
    }
    if (next < limit) this.#blocked = { revision, time };
  }
}
