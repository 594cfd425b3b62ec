// The many logs of `npm run chaos -- --logs N`, which make the nodes use their write journals. Each log has an
// idempotent producer with one record in flight.
import { setTimeout as delay } from 'node:timers/promises';
import { patienceMs } from '../support/patience.mjs';

/** The producers send at multiples of this time, so that their syncs coincide without saturating the nodes. */
const BEAT_MS = 200;

export class BusyProducers {
  /** For each log, its name and the offsets of its acknowledged records. An offset is negative if it is unknown. */
  #logs;
  #client;
  #running = [];
  #errors = [];
  #isStopping = false;

  constructor(logCount) {
    this.#logs = Array.from({ length: logCount }, (_, i) => ({ name: `busy-${i}`, offsets: [] }));
  }

  get ackedCount() {
    return this.#logs.reduce((sum, { offsets }) => sum + offsets.length, 0);
  }

  /** Creates the logs and starts writing. `stop` closes the client. */
  async start(client) {
    this.#client = client;
    for (const { name } of this.#logs) await client.logs.create(name, { segmentBytes: 1024 * 1024 });
    this.#running = this.#logs.map((log) =>
      this.#write(log).catch((error) => this.#errors.push(`${log.name}: ${error.message}`)),
    );
  }

  async stop() {
    this.#isStopping = true;
    await Promise.all(this.#running);
    await this.#client.close();
    this.#throwErrors();
  }

  /** Waits until every log has acknowledged another record. */
  async untilAllProgress(timeoutMs) {
    const beganMs = performance.now();
    const counts = this.#logs.map(({ offsets }) => offsets.length);
    for (const [index, { name, offsets }] of this.#logs.entries()) {
      while (offsets.length === counts[index]) {
        this.#throwErrors();
        if (performance.now() - beganMs > patienceMs(timeoutMs)) throw new Error(`${name} gets no acks`);
        await delay(20);
      }
    }
  }

  /** Call after `stop`. `readLog(name)` resolves with the values and offsets of all records of a log. */
  async check(readLog) {
    for (const { name, offsets } of this.#logs) {
      const records = await readLog(name);
      if (records.length !== offsets.length) {
        throw new Error(`${name} has ${records.length} records, but ${offsets.length} were acknowledged`);
      }
      const wrong = records.find(
        ({ value, offset }, i) => value !== `${name} ${i}` || (offsets[i] >= 0 && offsets[i] !== offset),
      );
      if (wrong !== undefined) throw new Error(`${name} has "${wrong.value}" at offset ${wrong.offset}`);
    }
  }

  async #write({ name, offsets }) {
    const producer = this.#client.producer(name, { name: 'busy', deliveryTimeoutMs: Infinity });
    while (!this.#isStopping) {
      const { offset } = await producer.send({ value: `${name} ${offsets.length}` });
      offsets.push(offset);
      await delay(BEAT_MS - (performance.now() % BEAT_MS));
    }
    await producer.close();
  }

  #throwErrors() {
    if (this.#errors.length > 0) throw new Error(this.#errors.splice(0).join('; '));
  }
}
