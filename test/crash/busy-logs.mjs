// A load that makes a single node use its write journal, and the check of its records. Each log has one or two writers
// with one small batch in flight. This file needs no build step, and shares no code with the product.
import { setTimeout as delay } from 'node:timers/promises';
import { patienceMs } from '../support/patience.mjs';
import {
  batch,
  Connection,
  createLog,
  fetch as fetchRequest,
  Op,
  produce,
  readAck,
  readFetch,
} from './wire.mjs';

const SEGMENT_BYTES = 1024 * 1024;
const FETCH_BYTES = 4 * 1024 * 1024;
const POLL_MS = 10;
/** Longer than a checkpoint interval. */
const PROGRESS_TIMEOUT_MS = 30_000;

class BusyLog {
  /** The ids of the records that were acknowledged or have been read, by offset. */
  known = new Map();
  /** The ids of the records that were sent and not acknowledged. */
  unanswered = new Set();
  /** The records before this offset have been checked by `adopt`. */
  adoptedEnd = 0;
  #nextId = 0;
  #valueBytesMax;

  constructor(name, valueBytesMax) {
    this.name = name;
    this.#valueBytesMax = valueBytesMax;
  }

  /** The offset after the last known record. */
  get end() {
    return [...this.known.keys()].reduce((end, offset) => Math.max(end, offset + 1), 0);
  }

  async append(connection) {
    const ids = Array.from({ length: 1 + (this.#nextId % 5 === 0 ? 2 : 0) }, () => this.#nextId++);
    for (const id of ids) this.unanswered.add(id);
    const records = batch(ids.map((id) => this.#valueOf(id)));
    const { baseOffset } = readAck(await call(connection, Op.PRODUCE, produce(this.name, records)));
    for (const [index, id] of ids.entries()) {
      const offset = baseOffset + index;
      if (this.known.has(offset)) throw new Error(`${this.name}: offset ${offset} was assigned twice`);
      this.known.set(offset, id);
      this.unanswered.delete(id);
    }
  }

  /** Returns the ids of the records from `from` on. Throws at a record that must not be at its offset. */
  async read(connection, from) {
    const ids = [];
    const unanswered = new Set(this.unanswered);
    for (;;) {
      const request = fetchRequest(this.name, from + ids.length, FETCH_BYTES);
      const { records, committedEnd } = readFetch(await call(connection, Op.FETCH, request));
      for (const { offset, value } of records.filter(({ offset }) => offset >= from)) {
        const id = Number.parseInt(value.toString('latin1', 0, 16), 10);
        const isExpected = this.known.has(offset) ? this.known.get(offset) === id : unanswered.delete(id);
        if (offset !== from + ids.length || !isExpected || !value.equals(this.#valueOf(id))) {
          throw new Error(`${this.name}: offset ${offset} has a wrong record, with the id ${id}`);
        }
        ids.push(id);
      }
      if (from + ids.length >= committedEnd) return ids;
      if (records.length === 0)
        throw new Error(`${this.name}: a fetch before ${committedEnd} returned nothing`);
    }
  }

  #valueOf(id) {
    const text = `${id} of ${this.name};`;
    return Buffer.alloc(text.length + ((id * 7919) % this.#valueBytesMax), text);
  }
}

export class BusyLogs {
  /** One log in 16 has larger records, so that its segments roll over and the journal's files fill up. */
  constructor(count) {
    this.logs = Array.from(
      { length: count },
      (_, i) => new BusyLog(`busy-${i}`, i % 16 === 15 ? 16_000 : 300),
    );
  }

  get knownCount() {
    return this.logs.reduce((sum, { known }) => sum + known.size, 0);
  }

  create(port) {
    return this.#forEachLog(port, (log, connection) =>
      call(connection, Op.CREATE_LOG, createLog(log.name, SEGMENT_BYTES)),
    );
  }

  /** Appends until the server ends. Rejects if the server refuses an append. */
  async writeUntilKilled(port) {
    const write = async (log, connection) => {
      for (;;) await log.append(connection);
    };
    const writeLog = (log, connection, index) =>
      Promise.all(Array.from({ length: index % 4 === 0 ? 2 : 1 }, () => write(log, connection)));
    await this.#forEachLog(port, writeLog).catch((error) => {
      if (error.message !== 'lost') throw error;
    });
  }

  /** Reads all logs, and returns how many known records are missing at their ends. Throws at any other error. */
  async countLost(port) {
    const counts = await this.#forEachLog(port, async (log, connection) => {
      const { length } = await log.read(connection, 0);
      return [...log.known.keys()].filter((offset) => offset >= length).length;
    });
    return counts.reduce((sum, count) => sum + count, 0);
  }

  /**
   * Checks the new records after a restart, and throws if one is lost. An unacknowledged record that is present must
   * remain from now on, and one that is absent must never appear.
   */
  async adopt(port) {
    await this.#forEachLog(port, async (log, connection) => {
      for (const id of await log.read(connection, log.adoptedEnd)) log.known.set(log.adoptedEnd++, id);
      log.unanswered.clear();
      const lost = log.known.size - log.adoptedEnd;
      if (lost > 0) throw new Error(`${log.name} ends at ${log.adoptedEnd}, and has lost ${lost} records`);
    });
  }

  async #forEachLog(port, work) {
    const connection = await Connection.open(port);
    try {
      return await Promise.all(this.logs.map((log, index) => work(log, connection, index)));
    } finally {
      connection.destroy();
    }
  }
}

async function call(connection, op, request) {
  const { status, payload } = await connection.call(op, request);
  if (status !== 0)
    throw new Error(`the op ${op} failed with status ${status}: ${JSON.stringify(String(payload))}`);
  return payload;
}

/** Returns the value of `sidelog_journal_NAME`. */
export async function journalMetric(address, name) {
  const page = await (await fetch(`http://${address}/metrics`)).text();
  const sample = new RegExp(`^sidelog_journal_${name} (\\S+)`, 'm').exec(page);
  if (sample === null) throw new Error(`${address} has no metric sidelog_journal_${name}`);
  return Number(sample[1]);
}

/** Waits until the counter `sidelog_journal_NAME` has risen by `increase`. */
export async function untilJournalCounts(address, name, increase) {
  const beganMs = performance.now();
  const target = (await journalMetric(address, name)) + increase;
  while ((await journalMetric(address, name)) < target) {
    if (performance.now() - beganMs > patienceMs(PROGRESS_TIMEOUT_MS)) {
      throw new Error(`the write journal is not in use: sidelog_journal_${name} did not reach ${target}`);
    }
    await delay(POLL_MS);
  }
}

/** Whether a server's log reports a replay that has written copies into segments. */
export function hasReplayed(serverLog) {
  return serverLog.includes('"event":"write journal replayed"');
}
