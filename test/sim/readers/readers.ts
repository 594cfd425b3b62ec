// The readers that are apps: a job worker, a reader with a position, and a Kafka consumer.
import { walkBatches } from '../../../src/client/batches.ts';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { OFFSET_COMMIT } from '../../../src/kafka/requests/offset-commit.ts';
import { OFFSET_FETCH } from '../../../src/kafka/requests/offset-fetch.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import * as groups from '../../../src/wire/groups/groups.ts';
import { NONE } from '../../../src/wire/limits.ts';
import * as messages from '../../../src/wire/messages.ts';
import { FETCH_LINEARIZABLE, From, Op } from '../../../src/wire/ops.ts';
import { demand } from '../core/failure.ts';
import type { App } from '../delivery/app.ts';
import { ClassicMember } from '../kafka/classic-member.ts';
import { commitRequest, GROUP as KAFKA_GROUP } from '../kafka/group-requests.ts';
import { type ClientWorld, KafkaLink } from '../kafka/link.ts';

export const LOG = 'orders';
const JOB_GROUP = 'ship';
const POSITION = 'audit';
const READ = {
  log: LOG,
  flags: FETCH_LINEARIZABLE,
  positionName: '',
  minBytes: 0,
  maxBytes: 1 << 19,
  maxWaitMs: 0,
};

export interface AppReader {
  readonly name: string;
  /** The offsets of the records that it has received. */
  readonly received: ReadonlySet<number>;
  /** Makes the reader known to the server. It reads no record. */
  register(): Promise<void>;
  /** Continues from what the server has stored, so every step is a restart. */
  step(): Promise<void>;
}

/** Reads one page from `offset`, or from the log's start if that is later. Resolves with the next offset. */
async function readPage(app: App, offset: number, received: Set<number>): Promise<number> {
  const { fetchRequest, fetchResponse } = messages;
  const request = { ...READ, from: From.OFFSET, value: offset };
  const found = await app.insist(Op.FETCH, fetchRequest, request, fetchResponse, [
    ErrorCode.OFFSET_OUT_OF_RANGE,
  ]);
  if (!found.ok) return readPage(app, found.error.detail.range!.logStart, received);
  const { batches, startOffset } = found.value;
  const { nextOffset } = walkBatches(batches, 0, batches.length, startOffset);
  for (let at = startOffset; at < nextOffset; at++) received.add(at);
  return nextOffset;
}

export class JobWorker implements AppReader {
  readonly name = 'the job group';
  readonly received = new Set<number>();
  readonly #app: App;

  constructor(app: App) {
    this.#app = app;
  }

  async register(): Promise<void> {
    const settings = { flags: 0, leaseMs: 2000, maxAttempts: 1000, delayMs: 5, maxDelayMs: 100, deadLog: '' };
    const request = { log: LOG, group: JOB_GROUP, from: From.EARLIEST, value: 0, ...settings };
    await this.#app.get(Op.CREATE_GROUP, groups.createGroupRequest, request, groups.createGroupResponse);
  }

  async step(): Promise<void> {
    const names = { log: LOG, group: JOB_GROUP };
    const claim = { ...names, maxRecords: 100, maxBytes: 0, waitMs: 0, leaseMs: 0 };
    const { records } = await this.#app.get(Op.CLAIM, groups.claimRequest, claim, groups.claimResponse);
    if (records.length === 0) return;
    for (const { offset } of records) this.received.add(offset);
    const done = { action: groups.Settle.DONE, delayMs: NONE, error: '' };
    const settlements = records.map(({ token }) => ({ token, ...done }));
    await this.#app.get(Op.SETTLE, groups.settleRequest, { ...names, settlements }, groups.outcomesResponse);
  }
}

export class PositionReader implements AppReader {
  readonly name = 'the position';
  readonly received = new Set<number>();
  readonly #app: App;

  constructor(app: App) {
    this.#app = app;
  }

  register(): Promise<void> {
    return this.#store(0);
  }

  async step(): Promise<void> {
    const { getPositionRequest, getPositionResponse } = messages;
    const request = { log: LOG, name: POSITION };
    const { offset } = await this.#app.get(Op.GET_POSITION, getPositionRequest, request, getPositionResponse);
    const next = await readPage(this.#app, offset, this.received);
    if (next > offset) await this.#store(next);
  }

  async #store(offset: number): Promise<void> {
    const request = { log: LOG, name: POSITION, offset, expected: NONE };
    await this.#app.get(Op.PUT_POSITION, messages.putPositionRequest, request, messages.putPositionResponse);
  }
}

/** Joins and commits through Kafka's protocol, with auto.offset.reset=earliest. */
export class KafkaReader implements AppReader {
  readonly name = 'the Kafka group';
  readonly received = new Set<number>();
  readonly #app: App;
  readonly #world: ClientWorld;
  readonly #link: KafkaLink;
  readonly #member: ClassicMember;
  readonly #sent = new Set([NONE]);
  #isAssigned = false;

  constructor(app: App, world: ClientWorld) {
    this.#app = app;
    this.#world = world;
    this.#link = new KafkaLink(world, 'consumer');
    const reader = {
      owned: [],
      assign: (logs: readonly string[]): void => {
        this.#isAssigned = logs.includes(LOG);
      },
      revoke: (): Promise<void> => Promise.resolve(),
      read: (): Promise<void> => Promise.resolve(),
      loseAll: (): void => {},
    };
    const options = { logs: [LOG], isCooperative: false, sessionMs: 3000, protocol: 'classic' } as const;
    this.#member = new ClassicMember(world, this.#link, reader, options);
  }

  async register(): Promise<void> {
    while (!this.#isAssigned) await Promise.all([this.#member.poll(), this.#world.stage.sleep(100)]);
  }

  async step(): Promise<void> {
    const member = this.#member;
    await member.poll();
    if (member.mustJoin) return;
    const topics = [{ name: LOG, partitions: [0] }];
    const fetched = await this.#link.call(OFFSET_FETCH, { group: KAFKA_GROUP, topics });
    const found = fetched?.topics[0]?.partitions[0];
    if (found?.error !== KafkaCode.NONE) return;
    const { offset } = found;
    demand(this.#sent.has(offset), 'soft position returned', () => `the group has never committed ${offset}`);
    const next = await readPage(this.#app, Math.max(0, offset), this.received);
    if (next <= Math.max(0, offset)) return;
    this.#sent.add(next);
    await this.#link.call(OFFSET_COMMIT, commitRequest(member.membership, LOG, next));
  }
}
