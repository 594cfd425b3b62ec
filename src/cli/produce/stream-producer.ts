// The producer of `sidelog produce`. A plain producer must stop at a batch whose outcome is unknown, which any failover
// can cause. With several addresses, a command that keeps running therefore switches to an idempotent producer with a
// random name. Short commands do not switch: a log remembers a limited number of names, and frequent commands would
// evict those of --producer and --resume.
//
// Invariant: the idempotent producer gets its first record after the plain one has had all of its records acknowledged.
import { randomUUID } from 'node:crypto';
import type { Client, Producer, ProducerOptions, Receipt } from '../../client/client.ts';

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
  #mayRegister: boolean;
  #isClosed = false;
  #timer: NodeJS.Timeout | undefined;
  #registering: Promise<void> | null = null;
  /** The idempotent producer, from its registration until the switch. */
  #registered: Producer | null = null;

  constructor(client: Client, log: string, options: Options, hasSeveralAddresses: boolean) {
    this.#client = client;
    this.#options = options;
    const isNamed = options.name !== undefined;
    this.#mayRegister = hasSeveralAddresses && !isNamed && options.expectedOffset === undefined;
    this.current = client.producer(log, {
      ...options,
      timeoutMs: hasSeveralAddresses && isNamed ? this.#nodeTimeoutMs : undefined,
      onAck: (receipt, count) => {
        options.onAck(receipt, count);
        this.#scheduleRegistration(receipt);
      },
    });
  }

  /** Switches to the idempotent producer if it is registered. Rejects with the plain producer's error. */
  async switchIfRegistered(): Promise<void> {
    const next = this.#registered;
    if (next === null) return;
    this.#registered = null;
    await this.current.close();
    this.current = next;
  }

  /** Rejects as `Producer.close` does. */
  async close(): Promise<void> {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    await this.current.close();
    // Closing the client would report a registration that fails as a failed write.
    await this.#registering;
  }

  get #nodeTimeoutMs(): number {
    const shareMs = Math.floor(this.#options.deliveryTimeoutMs * NODE_SHARE);
    return Math.min(NODE_MS_MAX, Math.max(NODE_MS_MIN, shareMs));
  }

  /** A log with a weaker durability can forget a producer's batches in a crash, which would end the command. */
  #scheduleRegistration({ durability }: Receipt): void {
    if (!this.#mayRegister || this.#isClosed || durability !== 'fsync') return;
    this.#mayRegister = false;
    const delayMs = Math.max(0, this.#startedMs + LONG_RUN_MS - performance.now());
    this.#timer = setTimeout(() => {
      this.#registering = this.#register();
    }, delayMs);
  }

  async #register(): Promise<void> {
    const own = { name: `cli.${randomUUID()}`, maxInFlight: 1, timeoutMs: this.#nodeTimeoutMs };
    const producer = this.#client.producer(this.current.log, { ...this.#options, ...own });
    try {
      await producer.ready();
      this.#registered = producer;
    } catch {
      // The plain producer continues, and reports any problem that also affects records.
      await producer.close().catch(() => undefined);
      this.#mayRegister = true;
    }
  }
}
