// The producer of `sidelog produce`. A plain producer must stop at a batch whose outcome is unknown, which any failover
// can cause. With several addresses, a command that keeps running therefore switches to an idempotent producer with a
// random name. Short commands do not switch: a log remembers a limited number of names, and frequent commands would
// evict those of --producer and --resume.
//
// Invariant: the idempotent producer gets its first record after the plain one has had all of its records acknowledged.
import { randomUUID } from 'node:crypto';
import {
  type Client,
  ErrorCode,
  type Producer,
  type ProducerOptions,
  SidelogError,
} from '../../client/client.ts';

/** How long a command must run before it registers a name. */
const LONG_RUN_MS = 1_000;
/** The share of the delivery time that one node gets, so that the command has time left to try the others. */
const NODE_SHARE = 1 / 3;
const NODE_MS_MIN = 1_000;
const NODE_MS_MAX = 10_000;

type Options = ProducerOptions & {
  readonly deliveryTimeoutMs: number;
  readonly onAck: NonNullable<ProducerOptions['onAck']>;
};

export class StreamProducer {
  /** The producer that takes the next record. */
  current: Producer;
  readonly #client: Client;
  readonly #options: Options;
  readonly #startedMs = performance.now();
  #maySwitch: boolean;
  /** A log with a weaker durability can forget a producer's batches in a crash, which would end the command. */
  #isFsync = false;

  constructor(client: Client, log: string, options: Options, hasSeveralAddresses: boolean) {
    this.#client = client;
    this.#options = options;
    const isNamed = options.name !== undefined;
    this.#maySwitch = hasSeveralAddresses && !isNamed && options.expectedOffset === undefined;
    this.current = client.producer(log, {
      ...options,
      timeoutMs: hasSeveralAddresses && isNamed ? this.#nodeTimeoutMs : undefined,
      onAck: (receipt, count) => {
        this.#isFsync = receipt.durability === 'fsync';
        options.onAck(receipt, count);
      },
    });
  }

  /** Await this before appending more input. Rejects with SidelogError if records cannot be delivered. */
  async switchIfDue(): Promise<void> {
    if (!this.#maySwitch || !this.#isFsync || performance.now() - this.#startedMs < LONG_RUN_MS) return;
    this.#maySwitch = false;
    const plain = this.current;
    await plain.flush();
    const own = { name: `cli.${randomUUID()}`, maxInFlight: 1, timeoutMs: this.#nodeTimeoutMs };
    const idempotent = this.#client.producer(plain.log, { ...this.#options, ...own });
    try {
      await idempotent.ready();
    } catch (error) {
      await idempotent.close().catch(() => undefined);
      // After a permanent refusal the plain producer continues, and reports it if it also affects records.
      if (error instanceof SidelogError && !error.retriable && error.code !== ErrorCode.TIMED_OUT) return;
      throw error;
    }
    this.current = idempotent;
    await plain.close();
  }

  get #nodeTimeoutMs(): number {
    const shareMs = Math.floor(this.#options.deliveryTimeoutMs * NODE_SHARE);
    return Math.min(NODE_MS_MAX, Math.max(NODE_MS_MIN, shareMs));
  }
}
