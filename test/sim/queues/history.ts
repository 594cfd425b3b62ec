// The history of an SQS queue and its dead-letter queue as their consumers saw it, and what must never happen:
//
//   lost          a message disappears although no consumer has tried to delete it
//   one consumer  two consumers hold the same copy of a message, or messages of one FIFO group
//   deleted       a deletion succeeds, and that queue delivers the same copy again
//
// A copy is identified by its queue and offset, so a move makes a new one. Responses arrive in any order, so
// receipts are compared by their claim numbers, which rise in the order of the log.
import { demand } from '../core/failure.ts';

export interface Receipt {
  readonly queue: string;
  readonly offset: number;
  readonly body: string;
  /** The message group, or '' in a standard queue. */
  readonly group: string;
  readonly token: Buffer;
  readonly claim: number;
  /** The receipts of one receive share this object. */
  readonly receive: { readonly askedMs: number; readonly receivedMs: number };
  /** The message is certainly hidden until then, counted from when the request was sent. */
  hiddenUntilMs: number;
  /** When a late change of visibility succeeded. The message may have been visible before. */
  resumedMs?: number;
  /** True once the consumer has sent a request that deletes the message or makes it visible. */
  isGivenUp: boolean;
}

export class QueueHistory {
  readonly #sent = new Set<string>();
  readonly #maybeDeleted = new Set<string>();
  /** For each copy, when its first deletion succeeded. */
  readonly #deletedMs = new Map<string, number>();
  /** Receipts that exclude each other: those of a copy or of a FIFO group. */
  readonly #rivals = new Map<string, Receipt[]>();

  sent(body: string): void {
    this.#sent.add(body);
  }

  received(receipt: Receipt): void {
    const isDeleted = receipt.receive.askedMs > (this.#deletedMs.get(copyOf(receipt)) ?? Infinity);
    demand(!isDeleted, 'deleted', () => `${describe(receipt)} was delivered after its deletion`);
    this.#rivalsOf(receipt).push(receipt);
    this.check(receipt);
  }

  /** Call this before the request is sent. */
  deleting(receipt: Receipt): void {
    receipt.isGivenUp = true;
    this.#maybeDeleted.add(receipt.body);
  }

  deleted(receipt: Receipt, nowMs: number): void {
    if (!this.#deletedMs.has(copyOf(receipt))) this.#deletedMs.set(copyOf(receipt), nowMs);
  }

  /** Call this again whenever the visibility timeout of a receipt was extended. */
  check(receipt: Receipt): void {
    for (const other of this.#rivalsOf(receipt)) {
      if (other.receive === receipt.receive) continue;
      const [earlier, later] = other.claim < receipt.claim ? [other, receipt] : [receipt, other];
      const isOver = earlier.isGivenUp || earlier.hiddenUntilMs <= later.receive.receivedMs;
      // Another message of the FIFO group may have been in flight before a late change of visibility.
      const { resumedMs = -Infinity } = earlier;
      const wasInGap =
        later.offset !== earlier.offset &&
        later.receive.askedMs <= resumedMs &&
        (later.isGivenUp || later.hiddenUntilMs <= resumedMs);
      demand(
        isOver || wasInGap,
        'one consumer',
        () => `${describe(later)} follows ${describe(earlier)}, which is hidden`,
      );
    }
  }

  /** Call this once both queues are empty. */
  finish(): void {
    for (const body of this.#sent) {
      demand(this.#maybeDeleted.has(body), 'lost', () => `${body} is gone, and nobody has deleted it`);
    }
  }

  #rivalsOf(receipt: Receipt): Receipt[] {
    const name = receipt.group === '' ? copyOf(receipt) : `${receipt.queue} ${receipt.group}`;
    if (!this.#rivals.has(name)) this.#rivals.set(name, []);
    return this.#rivals.get(name)!;
  }
}

function copyOf({ queue, offset }: Receipt): string {
  return `${queue} ${offset}`;
}

export function describe({ body, queue, offset, claim }: Receipt): string {
  return `${body} (offset ${offset} of ${queue}, claim ${claim})`;
}
