// Kafka's idempotent producers append jobs, and a consumer group reads the job log beside its other consumers.
import { ErrorCode } from '../../../../src/wire/errors.ts';
import { demand } from '../../core/failure.ts';
import type { Stage } from '../../delivery/stage.ts';
import { checkCopies, checkOrder, indexRecords, locate } from '../../kafka/batches.ts';
import { Broker } from '../../kafka/broker.ts';
import { CommitHistory } from '../../kafka/commits.ts';
import { Consumer } from '../../kafka/consumer.ts';
import { GROUP } from '../../kafka/group-requests.ts';
import type { ClientWorld } from '../../kafka/link.ts';
import { JavaProducer, KafkajsProducer, type Producer } from '../../kafka/producers.ts';
import { serve } from '../connection.ts';
import { JOBS, type JobLog } from '../job-log.ts';
import { type Feature, ignore, type Mix, type Server } from '../mix.ts';

/** A part has room for two records. */
const PART_BYTES = 180;
const SESSION_MS = 4_000;

export class KafkaClients implements Feature, ClientWorld {
  readonly stage: Stage;
  readonly #mix: Mix;
  readonly #log: JobLog;
  readonly #brokers = new Set<Broker>();
  readonly #producers: readonly Producer[];
  readonly #consumers: readonly Consumer[];

  constructor(mix: Mix, log: JobLog) {
    this.stage = mix.stage;
    this.#mix = mix;
    this.#log = log;
    const shape = { log: JOBS, counts: [1, 1, 3], padding: 0 };
    this.#producers = [
      new JavaProducer(this, { name: 'java', ...shape }),
      new KafkajsProducer(this, { name: 'kafkajs', ...shape }),
    ];
    const commits = new CommitHistory();
    const group = { logs: [JOBS], protocol: 'classic', sessionMs: SESSION_MS, commits } as const;
    this.#consumers = [
      new Consumer(this, { name: 'eager', isCooperative: false, ...group }),
      new Consumer(this, { name: 'cooperative', isCooperative: true, ...group }),
    ];
  }

  get isFaulty(): boolean {
    return this.#mix.isFaulty;
  }

  brokers(): Broker[] {
    return [...this.#brokers].filter(({ process }) => process.alive);
  }

  hasRollbackSince(_log: string, ms: number): boolean {
    return this.#log.timeline.hasRollbackSince(ms);
  }

  mayLosePosition(log: string, ms: number): boolean {
    return this.hasRollbackSince(log, ms);
  }

  attach(server: Server): void {
    const broker = new Broker(server.process, server.service, PART_BYTES, (socket, createSession) =>
      serve(server, socket, createSession),
    );
    this.#brokers.add(broker);
    server.onEnd.add(() => this.#brokers.delete(broker));
  }

  start(): void {
    for (const producer of this.#producers) this.#mix.whileFaulty(8_000, () => producer.step());
    for (const consumer of this.#consumers) this.#mix.whileFaulty(1_500, () => consumer.step());
  }

  async finish(): Promise<void> {
    for (const producer of this.#producers) await producer.finish();
    await this.#log.readToEnd();
    this.#checkBatches();
    const { nextOffset } = (await this.#mix.retry((logs) => logs.confirmedState({ log: JOBS }))).value;
    // The members run concurrently, because each waits for the other in a rebalance.
    const drain = async (consumer: Consumer): Promise<void> => {
      for (; (await this.#position()) < nextOffset; await this.#mix.sleepUpTo(500)) await consumer.step();
      await consumer.leave();
    };
    await Promise.all(this.#consumers.map(drain));
  }

  /** The job log reports a missing record, because only it knows what was trimmed. */
  #checkBatches(): void {
    const { jobs, timeline } = this.#log;
    const offsets = indexRecords(
      jobs.map(({ offset, value }) => [offset, value] as const).sort(([a], [b]) => a - b),
    );
    const batches = this.#producers.flatMap((producer) => producer.batches);
    for (const batch of batches) checkCopies(batch, offsets);
    const kept = batches.filter(({ ack }) => ack !== null && timeline.isKept(ack));
    for (const batch of kept) {
      const { ids, ack } = batch;
      for (const id of ids) this.#log.expect(id, ack!);
      demand(
        locate(batch, offsets) !== null || ids.some((id) => !offsets.has(id)),
        'I7',
        () => `${ids[0]} was acknowledged at ${ack!.offset}, but is at ${offsets.get(ids[0]!)}`,
      );
    }
    checkOrder(kept, offsets);
  }

  async #position(): Promise<number> {
    const isMissing = ignore(ErrorCode.POSITION_NOT_FOUND);
    return (
      (await this.#mix.retry((logs) => logs.position({ log: JOBS }, GROUP).catch(isMissing))).value ?? -1
    );
  }
}
