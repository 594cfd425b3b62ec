// Sends the record of one dead letter to an HTTP endpoint or another sidelog.
import { BatchBuilder } from '../../../wire/batch.ts';
import { Reader, Writer } from '../../../wire/bytes.ts';
import { ProtocolError, tryOr } from '../../../wire/errors.ts';
import { LETTER_ORIGIN_SUFFIX } from '../../../wire/forwards/origin.ts';
import { DELIVERED, deliver, type Outcome, rejected, unanswered } from '../http-target/http-outcome.ts';
import { deliveryOf } from '../http-target/http-sender.ts';
import type { OwnLetter } from '../dead-letters/letter-format.ts';
import type { SenderParts } from '../sender.ts';
import type { HttpUpstream, SidelogUpstream, UpstreamCursor } from '../upstream.ts';

/** Both methods reject with ProtocolError once the term is over. */
export interface LetterSender {
  /** The maximum number of dead letters in flight. */
  readonly parallel: number;
  /** The offset of a dead letter that must be sent before any other if it is still queued, or it could arrive twice. */
  readonly unfinished?: number | undefined;
  /**
   * Returns the last dead letter that the upstream is known to have received. It must be settled before
   * another is sent.
   */
  lastSent(): Promise<Pick<OwnLetter, 'letter' | 'deadAt'> | null>;
  send(letter: OwnLetter): Promise<Outcome>;
}

/** Delivers at least once, with the record's original idempotency key. */
export function httpLetterSender(
  { position, replica, settings }: SenderParts,
  upstream: HttpUpstream,
): LetterSender {
  return {
    parallel: settings.parallel,
    lastSent: () => Promise.resolve(null),
    send({ record, idempotencyKey: key }) {
      return deliver(
        upstream,
        { ...deliveryOf(position.row, replica.descriptor.uid, [record]), key },
        settings,
      );
    },
  };
}

const CHECK_SIZE = 16;

/**
 * Delivers exactly once, using a separate cursor that counts dead letters. The cursor's check identifies the
 * last one sent.
 */
export class SidelogLetterSender implements LetterSender {
  readonly parallel = 1;
  readonly #parts: SenderParts;
  readonly #upstream: SidelogUpstream;
  /** The cursor that the next append expects, or an Error if the upstream could not be queried. */
  #cursor: UpstreamCursor | Error | null = null;

  constructor(parts: SenderParts, upstream: SidelogUpstream) {
    this.#parts = parts;
    this.#upstream = upstream;
  }

  get #origin(): string {
    const { replica, settings } = this.#parts;
    return `${replica.descriptor.uid}/${settings.name}${LETTER_ORIGIN_SUFFIX}`;
  }

  async lastSent(): Promise<Pick<OwnLetter, 'letter' | 'deadAt'> | null> {
    const cursor = await this.#upstream
      .identify()
      .then(() => this.#upstream.cursor(this.#origin))
      .catch((error: Error) => error);
    this.#cursor = cursor;
    // Confirm leadership, because a newer leader may already have resent more dead letters. If it resends one
    // after this check, the upstream's cursor changes and the upstream rejects this node's append.
    await this.#parts.position.confirm();
    if (cursor === null || cursor instanceof Error || cursor.check.length !== CHECK_SIZE) return null;
    const r = new Reader(cursor.check);
    return tryOr(() => ({ letter: r.u64('letter'), deadAt: r.u64('deadAt') }), null, ProtocolError);
  }

  async send({ letter, deadAt, record: { key, value, headers, clientTime } }: OwnLetter): Promise<Outcome> {
    const cursor = this.#cursor;
    if (cursor instanceof Error) return unanswered(cursor);
    const builder = new BatchBuilder();
    builder.add({ key, value, headers: headers.length > 0 ? headers : undefined, clientTime });
    const check = new Writer(CHECK_SIZE);
    check.u64(letter);
    check.u64(deadAt);
    const move = { expected: cursor?.next ?? null, next: (cursor?.next ?? 0) + 1, check: check.copy() };
    try {
      const answer = await this.#upstream.append({ ...move, origin: this.#origin, batch: builder.finish() });
      if (answer.outcome === 'appended') return DELIVERED;
      if (answer.outcome === 'refused') return rejected('refused', '', answer.reason);
      return unanswered(new Error("the upstream's cursor for dead letters has changed"));
    } catch (error) {
      return unanswered(error as Error);
    }
  }
}
