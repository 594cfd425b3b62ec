// A consumer that is behind reads two logs in small pages, so that the nodes read ahead. Between its requests it
// moves or pauses, the logs are trimmed or replaced, and their leaders change.
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { FETCH } from '../../../src/kafka/requests/fetch.ts';
import { buildBatch } from '../../../src/wire/batch.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import * as messages from '../../../src/wire/messages.ts';
import { Op } from '../../../src/wire/ops.ts';
import { decodeBatches } from '../../kafka/support/batches.ts';
import { fetchRequest, type ResponseOf } from '../../kafka/support/client.ts';
import { demand } from '../core/failure.ts';
import { App } from '../delivery/app.ts';
import type { SimNode } from '../node/sim-node.ts';
import { transferLeaders } from './failovers.ts';
import { type ClientWorld, KafkaLink } from './link.ts';
import { TRIM } from '../../../src/wire/operations/kafka-offsets.ts';

const FETCH_COUNT = 100;
/** A node without a replica does not read ahead, so the consumer may need longer to find one that does. */
const FETCH_COUNT_MAX = 1_000;
const BATCH_COUNT = 16;
const BATCH_RECORDS = 3;
const END = BATCH_COUNT * BATCH_RECORDS;
/** A page has one or two batches, and a response may lack room for the second log. */
const PAGE_SIZES = [150, 400];
const RESPONSE_SIZES = [300, 10_000];
const NO_RESPONSE = { read: (): void => {} };
const FETCH_CODES = [
  KafkaCode.UNKNOWN_TOPIC_OR_PARTITION,
  KafkaCode.NOT_LEADER_OR_FOLLOWER,
  KafkaCode.OFFSET_OUT_OF_RANGE,
];

type Result = ResponseOf<typeof FETCH>['topics'][number]['partitions'][number];

interface Backlog {
  readonly log: string;
  /** The number of logs that have had this name. Each record names its log's number and its own offset. */
  generation: number;
  start: number;
  offset: number;
}

export class CatchUp {
  readonly #world: ClientWorld;
  readonly #nodes: readonly SimNode[];
  readonly #app: App;
  readonly #link: KafkaLink;
  readonly #backlogs: Backlog[];

  constructor(world: ClientWorld, nodes: readonly SimNode[]) {
    this.#world = world;
    this.#nodes = nodes;
    this.#app = new App(world.stage, 'backlog-operator', nodes);
    this.#link = new KafkaLink(world, 'backlog-consumer');
    this.#backlogs = ['backlog-a', 'backlog-b'].map((log) => ({ log, generation: 0, start: 0, offset: 0 }));
  }

  get #servedCount(): number {
    return this.#world.brokers().reduce((sum, { front }) => sum + front.pageCache.servedCount, 0);
  }

  async run(): Promise<void> {
    const link = this.#link;
    const { prng } = link;
    const limits = { partitionMaxBytes: prng.pick(PAGE_SIZES), maxBytes: prng.pick(RESPONSE_SIZES) };
    for (const backlog of this.#backlogs) await this.#fill(backlog);
    for (let i = 0; i < (this.#servedCount > 0 ? FETCH_COUNT : FETCH_COUNT_MAX); i++) {
      await this.#fetch(limits);
      if (prng.chance(0.25)) await this.#disturb(prng.pick(this.#backlogs));
    }
    demand(this.#servedCount > 0, 'fetch', () => 'no node has served a page that it had read ahead');
    link.disconnect();
  }

  async #fill(backlog: Backlog): Promise<void> {
    const { log } = backlog;
    const { produceRequest } = messages;
    Object.assign(backlog, { generation: backlog.generation + 1, start: 0 });
    await this.#app.create(log);
    for (let offset = 0; offset < END; offset += BATCH_RECORDS) {
      const records = Array.from({ length: BATCH_RECORDS }, (_, i) => ({
        value: valueAt(backlog, offset + i),
      }));
      const request = {
        log,
        flags: 0,
        timeoutMs: 0,
        expectedOffset: offset,
        fence: 0,
        batch: buildBatch(records),
      };
      await this.#app.insist(Op.PRODUCE, produceRequest, request, NO_RESPONSE, [ErrorCode.OFFSET_MISMATCH]);
    }
  }

  async #fetch(limits: Parameters<typeof fetchRequest>[1]): Promise<void> {
    const backlogs = this.#backlogs;
    const offsets = Object.fromEntries(backlogs.map(({ log, offset }) => [log, offset]));
    const response = await this.#link.call(FETCH, fetchRequest(offsets, limits));
    for (const [i, { partitions }] of (response?.topics ?? []).entries())
      this.#receive(backlogs[i]!, partitions[0]!);
    backlogs.reverse();
  }

  #receive(backlog: Backlog, { error, logStart, records }: Result): void {
    const { log, offset } = backlog;
    this.#link.expect('Fetch of a backlog', error, FETCH_CODES, `${log} ${offset}`);
    for (const record of decodeBatches(records)) {
      const [found, expected] = [String(record.value), valueAt(backlog, backlog.offset)];
      demand(offset >= logStart, 'fetch', () => `${log} starts at ${logStart}, but has served ${offset}`);
      demand(
        found === expected && record.offset === backlog.offset,
        'fetch',
        () => `the consumer has got "${found}" at ${record.offset} instead of "${expected}"`,
      );
      backlog.offset++;
    }
    if (error === KafkaCode.OFFSET_OUT_OF_RANGE || backlog.offset === END) backlog.offset = backlog.start;
  }

  async #disturb(backlog: Backlog): Promise<void> {
    const { stage } = this.#world;
    const link = this.#link;
    const { log } = backlog;
    const event = link.prng.pick([
      'seek',
      'seek',
      'trim',
      'trim',
      'replacement',
      'pause',
      'election',
      'move',
    ]);
    link.note(`backlog ${event}`, log);
    if (event === 'seek') backlog.offset = link.prng.between(backlog.start, END - 1);
    else if (event === 'pause') await stage.sleep(link.prng.next(2_000));
    else if (event === 'election') await transferLeaders(stage, this.#nodes, [log]);
    else if (event === 'move') link.disconnect();
    else if (event === 'trim' && Math.max(backlog.offset, backlog.start) < END * 0.75)
      await this.#trim(backlog);
    else await this.#replace(backlog);
  }

  /** Removes the records that the consumer reads next, as DeleteRecords does, usually up to the inside of a batch. */
  async #trim(backlog: Backlog): Promise<void> {
    backlog.start = Math.max(backlog.start, backlog.offset + BATCH_RECORDS - 1);
    await this.#app.get(
      Op.TRIM,
      TRIM.request,
      { log: backlog.log, offset: backlog.start, exact: true },
      NO_RESPONSE,
    );
    // A follower serves the records until it has learned of the trim.
    await this.#world.stage.sleep(this.#link.prng.next(500));
  }

  async #replace(backlog: Backlog): Promise<void> {
    const { log } = backlog;
    await this.#app.insist(Op.DELETE_LOG, messages.deleteLogRequest, { log }, NO_RESPONSE, [
      ErrorCode.LOG_NOT_FOUND,
    ]);
    await this.#fill(backlog);
    // A node may serve the former log until it has learned of the replacement.
    const uidsOf = (): Set<unknown> =>
      new Set(this.#nodes.map(({ node }) => node?.directory.find(log)?.log.uid));
    while (uidsOf().size > 1) await this.#world.stage.sleep(10);
  }
}

function valueAt({ log, generation }: Backlog, offset: number): string {
  return `${log} number ${generation} at ${offset}`;
}
