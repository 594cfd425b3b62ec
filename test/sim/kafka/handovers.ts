// Handovers without a failure. Members join and leave, old commits arrive late, and leaders move.
// The group must process every record exactly once.
import { CREATE_TOPICS } from '../../../src/kafka/requests/topics.ts';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { buildBatch } from '../../../src/wire/batch.ts';
import { KAFKA_GROUPS_LOG } from '../../../src/wire/hidden-logs.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { produceRequest, produceResponse } from '../../../src/wire/messages.ts';
import { Op } from '../../../src/wire/ops.ts';
import { partitionName } from '../../../src/wire/partitions.ts';
import { demand } from '../core/failure.ts';
import { App } from '../delivery/app.ts';
import type { SimNode } from '../node/sim-node.ts';
import type { CommitHistory } from './commits.ts';
import { Consumer } from './consumer.ts';
import { transferLeaders } from './failovers.ts';
import { PARTITIONED_TOPIC } from './group-requests.ts';
import { repeatCommitsLate } from './late-commits.ts';
import { type ClientWorld, KafkaLink } from './link.ts';
import { type GroupProtocol, topicsOf } from './member.ts';

const SECONDS = 12;
/** No member's session ends, because that would be a failure. */
const SESSION_MS = 60_000;
export const HANDOVER_LOGS = [0, 1, 2].map((index) => partitionName(PARTITIONED_TOPIC, index));

export interface HandoverOptions {
  readonly protocol: GroupProtocol;
  readonly commits: CommitHistory;
}

export class Handovers {
  readonly #world: ClientWorld;
  readonly #nodes: readonly SimNode[];
  readonly #options: HandoverOptions;
  /** For each log, the end of the acknowledged records and of the processed ones. */
  readonly #ends: ReadonlyMap<string, { appended: number; processed: number }>;
  #endMs = Infinity;
  #isAppending = true;

  constructor(world: ClientWorld, nodes: readonly SimNode[], options: HandoverOptions) {
    this.#world = world;
    this.#nodes = nodes;
    this.#options = options;
    this.#ends = new Map(HANDOVER_LOGS.map((log) => [log, { appended: 0, processed: 0 }]));
  }

  get #isRunning(): boolean {
    return this.#world.stage.nowMs < this.#endMs;
  }

  async run(): Promise<void> {
    await this.#createTopics();
    repeatCommitsLate(this.#world.stage, this.#nodes);
    this.#endMs = this.#world.stage.nowMs + SECONDS * 1000;
    const members = [true, false, true].map((isCooperative, i) => this.#consume(`mover-${i}`, isCooperative));
    await Promise.all([this.#append(), this.#disturb(), ...members]);
  }

  async #createTopics(): Promise<void> {
    const link = new KafkaLink(this.#world, 'creator');
    const partitionCount = HANDOVER_LOGS.length;
    for (const name of topicsOf([...this.#ends.keys()], false)) {
      const topics = [{ name, partitionCount, replicationFactor: -1, configs: [] }];
      for (; ; await this.#world.stage.sleep(100)) {
        const response = await link.call(CREATE_TOPICS, { topics, timeoutMs: 10_000, validateOnly: false });
        const code = response?.topics[0]?.error;
        if (code === KafkaCode.NONE || code === KafkaCode.TOPIC_ALREADY_EXISTS) break;
      }
    }
    link.disconnect();
  }

  async #append(): Promise<void> {
    const { stage } = this.#world;
    const app = new App(stage, 'appender', this.#nodes);
    const fields = {
      flags: 0,
      timeoutMs: 0,
      expectedOffset: NONE,
      fence: 0,
      batch: buildBatch([{ value: 'x' }]),
    };
    for (; this.#isRunning; await stage.sleep(60)) {
      const [log, ends] = stage.prng.pick([...this.#ends]);
      ends.appended = (
        await app.get(Op.PRODUCE, produceRequest, { ...fields, log }, produceResponse)
      ).nextOffset;
    }
    this.#isAppending = false;
  }

  async #disturb(): Promise<void> {
    const { stage } = this.#world;
    for (; this.#isRunning; await stage.sleep(stage.prng.next(2_000)))
      await transferLeaders(stage, this.#nodes, [
        stage.prng.pick([KAFKA_GROUPS_LOG, stage.prng.pick(HANDOVER_LOGS)]),
      ]);
  }

  async #consume(name: string, isCooperative: boolean): Promise<void> {
    const { stage } = this.#world;
    const { protocol, commits } = this.#options;
    const consumer = new Consumer(this.#world, {
      ...{ name, isCooperative, protocol, commits, group: 'movers', sessionMs: SESSION_MS },
      logs: [...this.#ends.keys()],
      onRecords: (log, from, to) => this.#processed(name, log, from, to),
    });
    const hasWork = (): boolean =>
      this.#isAppending || [...this.#ends.values()].some(({ appended, processed }) => processed < appended);
    for (; hasWork(); await stage.sleep(stage.prng.between(1, 100))) {
      await consumer.step();
      if (!this.#isRunning || !stage.prng.chance(0.05)) continue;
      await consumer.leave();
      stage.counters.ended('handover', 0);
      await stage.sleep(stage.prng.next(1_000));
    }
    await consumer.leave();
  }

  #processed(member: string, log: string, from: number, to: number): void {
    const ends = this.#ends.get(log)!;
    const problem = (): string =>
      `${member} reads ${log} at ${from}, but the group has processed it up to ${ends.processed}`;
    demand(from <= ends.processed, 'record skipped', problem);
    demand(from === ends.processed, 'record repeated', problem);
    ends.processed = Math.max(ends.processed, to);
  }
}
