// The producers of the damage test. Each log has an idempotent producer with one record in flight, so the log must hold
// exactly the records 0, 1, 2 and so on that were acknowledged.
import { setTimeout as delay } from 'node:timers/promises';
import type { Client } from '../../src/client/client.ts';

/** The producers send at multiples of this time, so that their syncs coincide and the nodes use their write journals. */
const BEAT_MS = 100;

export class LoadedLog {
  readonly name: string;
  readonly uid: string;
  ackedCount = 0;
  readonly #recordBytes: number;
  readonly #producer: ReturnType<Client['producer']>;

  constructor(client: Client, name: string, uid: string, recordBytes: number) {
    this.name = name;
    this.uid = uid;
    this.#recordBytes = recordBytes;
    this.#producer = client.producer(name, { name: 'load', deliveryTimeoutMs: Infinity });
  }

  /** All acknowledged records, as `offset:value`. */
  get expected(): string[] {
    return Array.from({ length: this.ackedCount }, (_, offset) => `${offset}:${this.#valueAt(offset)}`);
  }

  async append(): Promise<void> {
    await this.#producer.send({ value: this.#valueAt(this.ackedCount) });
    this.ackedCount++;
  }

  /** Appends until `signal` is aborted. A log with large records skips beats, to keep a pass of the scrubber short. */
  async appendUntil(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await this.append();
      await delay(Math.floor(this.#recordBytes / 1000) * BEAT_MS + BEAT_MS - (performance.now() % BEAT_MS));
    }
  }

  #valueAt(offset: number): string {
    return `record ${offset} of ${this.name} `.padEnd(this.#recordBytes, '.');
  }
}
