// Measures a server or cluster from one client, using a temporary log that is deleted afterwards.
import { randomBytes } from 'node:crypto';
import { buildBatch, type Client } from '../../client/client.ts';
import { isScratchLog, SCRATCH_PREFIX, SCRATCH_RANDOM_SIZE } from '../../node/logs/scratch-logs.ts';
import { BATCH_HEADER_SIZE } from '../../wire/limits.ts';
import { CliError, Exit } from '../command.ts';
import { type Latency, type Limits, Meter, oneAtATime, type Throughput } from './meter.ts';

const IN_FLIGHT = 256;
const BATCHES_IN_FLIGHT = 16;
const BATCH_RECORDS = 100;
/** Large records are sent in smaller batches, and fewer at once. */
const BATCH_SIZE_MAX = 256 * 1024;
const IN_FLIGHT_SIZE_MAX = 4 * 1024 * 1024;
/** No run takes this long, so an older benchmark log must be left over from a killed run. */
const LEFT_AFTER_MS = 15 * 60_000;

export interface ServerStats {
  readonly node: string;
  /** The leader of the log. If it differs from `node`, every append was forwarded to it. */
  readonly leader: string;
  readonly replicas: number;
  readonly recordBytes: number;
  readonly single: Latency;
  readonly concurrent: Throughput & { readonly inFlight: number };
  readonly batched: Throughput & { readonly batchRecords: number };
  readonly read: Throughput;
}

export class ServerBench {
  readonly log = SCRATCH_PREFIX + randomBytes(SCRATCH_RANDOM_SIZE).toString('hex');
  readonly #client: Client;
  readonly #limits: Limits;
  readonly #value: Buffer;
  #creation: Promise<unknown> | null = null;

  /** Throws CliError if the server does not accept records of `recordBytes` bytes. */
  constructor(client: Client, recordBytes: number, limits: Limits) {
    this.#client = client;
    this.#limits = limits;
    const sizeMax = (client.server?.maxBatch ?? 0) - buildBatch([{ value: '' }]).length;
    if (recordBytes > sizeMax) {
      throw new CliError(`--size: this server accepts records of at most ${sizeMax} bytes`, Exit.usage);
    }
    this.#value = randomBytes(recordBytes);
  }

  /** Runs the benchmark. Call `cleanUp` afterwards, even if the run failed or was stopped. */
  async measure(): Promise<ServerStats> {
    const client = this.#client;
    // The retention limit makes the records expire if this process is killed.
    this.#creation = client.logs.create(this.log, { retainMs: LEFT_AFTER_MS });
    await this.#creation;
    await this.#deleteLeftovers();
    const one = this.#batchOf(1);
    const batchSizeMax = Math.min(BATCH_SIZE_MAX, client.server?.maxBatch ?? 0);
    const fitting = Math.floor((batchSizeMax - BATCH_HEADER_SIZE) / (one.length - BATCH_HEADER_SIZE));
    const batchRecords = Math.max(1, Math.min(BATCH_RECORDS, fitting));
    // This warm-up is not counted. Code is slow on its first run, both here and in a newly started server.
    await this.#oneAtATime(one);
    const concurrent = await this.#pipelined(1, IN_FLIGHT);
    const { inFlight: _, ...batched } = await this.#pipelined(batchRecords, BATCHES_IN_FLIGHT);
    const single = await this.#oneAtATime(one);
    const { leader, replicas, committedEnd } = await client.logs.describe(this.log);
    return {
      node: client.server?.node ?? '',
      leader,
      replicas: replicas.length,
      recordBytes: this.#value.length,
      single,
      concurrent,
      batched: { ...batched, batchRecords },
      read: await this.#read(committedEnd),
    };
  }

  /** Deletes the log if it was, or may have been, created. */
  async cleanUp(): Promise<void> {
    const wasMade = await this.#creation?.then(
      () => true,
      (error: { outcomeUnknown?: boolean }) => error.outcomeUnknown === true,
    );
    if (wasMade === true) await this.#client.logs.delete(this.log);
  }

  async #deleteLeftovers(): Promise<void> {
    const logs = await this.#client.logs.list({ prefix: SCRATCH_PREFIX });
    // The current time comes from the server's clock, which may differ from this host's.
    const nowMs = logs.find(({ log }) => log === this.log)?.created ?? 0;
    for (const { log, created } of logs) {
      if (!isScratchLog(log) || nowMs - created < LEFT_AFTER_MS) continue;
      // Another run may be deleting it, too.
      await this.#client.logs.delete(log).catch(() => undefined);
    }
  }

  #batchOf(records: number): Buffer {
    return buildBatch(Array.from({ length: records }, () => ({ value: this.#value })));
  }

  #oneAtATime(batch: Buffer): Promise<Latency> {
    return oneAtATime(this.#limits, batch.length, () => this.#client.produceBatch(this.log, batch));
  }

  /** Measures append throughput with up to `wanted` batches in flight, each of `records` records. */
  async #pipelined(records: number, wanted: number): Promise<Throughput & { inFlight: number }> {
    const batch = this.#batchOf(records);
    const fitting = Math.floor(Math.min(IN_FLIGHT_SIZE_MAX, this.#limits.bytesMax) / batch.length);
    const inFlight = Math.max(1, Math.min(wanted, fitting, this.#client.server?.maxInflight ?? 1));
    const meter = new Meter(this.#limits);
    await new Promise<void>((resolve, reject) => {
      let unanswered = 0;
      let hasFailed = false;
      const sendMore = (): void => {
        while (unanswered < inFlight && !hasFailed && meter.isRunning) {
          unanswered++;
          meter.add(records, batch.length);
          producer.produce(batch, 0);
        }
        if (unanswered === 0) resolve();
      };
      const producer = this.#client.rawProducer(this.log, {
        onAck: () => {
          unanswered--;
          sendMore();
        },
        onError: (_tag, error) => {
          hasFailed = true;
          reject(error);
        },
      });
      sendMore();
    });
    return { ...this.#ofValues(meter), inFlight };
  }

  async #read(end: number): Promise<Throughput> {
    const meter = new Meter({ ...this.#limits, bytesMax: Number.POSITIVE_INFINITY });
    if (end === 0 || !meter.isRunning) return this.#ofValues(meter);
    let left = end;
    for await (const records of this.#client.subscribe(this.log, { from: 'earliest' }).chunks()) {
      meter.add(records.length, 0);
      left -= records.length;
      if (left <= 0 || !meter.isRunning) break;
    }
    return this.#ofValues(meter);
  }

  /** Reports throughput in bytes of record values, without framing, because that is what users compare. */
  #ofValues(meter: Meter): Throughput {
    const { count, perSecond } = meter.throughput();
    return { count, perSecond, bytesPerSecond: perSecond * this.#value.length };
  }
}
