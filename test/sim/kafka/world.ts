// A simulation run with Kafka's clients. Producers and a consumer group use two logs through any node, under faults.
// Their responses are compared with what the logs have committed (observer.ts). After the faults, another
// group hands its partitions over again and again (handovers.ts).
import { RAFT_DEFAULTS } from '../../../src/raft/settings.ts';
import { KAFKA_GROUPS_LOG } from '../../../src/wire/hidden-logs.ts';
import { demand } from '../core/failure.ts';
import { Installation, Stage } from '../delivery/stage.ts';
import type { SimNode } from '../node/sim-node.ts';
import type { FaultKind } from '../options.ts';
import type { WorldResult } from '../world.ts';
import { checkCopies, checkOrder, indexRecords, locate } from './batches.ts';
import { type Broker, startBroker } from './broker.ts';
import { CatchUp } from './catch-up.ts';
import { CommitHistory } from './commits.ts';
import { Consumer } from './consumer.ts';
import { delayCommits, failOver, leaderOf, transferLeaders } from './failovers.ts';
import { HANDOVER_LOGS, Handovers } from './handovers.ts';
import type { ClientWorld } from './link.ts';
import { idOf, Observer } from './observer.ts';
import { Operator } from './operator.ts';
import { drawPlan, type Plan } from './plan.ts';
import { PRODUCER_KINDS, type Producer } from './producers.ts';

const FAULTY_SECONDS = 25;
const CHECK_EVERY_SECONDS = 5;
/** A request that a node has passed on, or a member that has crashed, can outlive its connection by this long. */
const RELEASE_SECONDS = 100;
/** Each server process splits batches at one of these sizes, so a retry may be split at other records. */
const PART_SIZES = [700, 1_000, 1_600];
const BATCH_SHAPE = { counts: [1, 1, 1, 3, 3, 24], padding: 250 };
/** With these limits, the replication of a batch of a few kilobytes takes several round trips. */
const RAFT = { ...RAFT_DEFAULTS, appendSizeMax: 2_048, probeSizeMax: 2_048, inflightSizeMax: 2_048 };

export class KafkaWorld implements ClientWorld {
  readonly scheduler;
  readonly stage: Stage;
  isFaulty = true;
  readonly #plan: Plan;
  readonly #site: Installation;
  readonly #commits = new CommitHistory();
  readonly #observer: Observer;
  readonly #brokers = new Map<SimNode, Broker>();
  readonly #operators: readonly Operator[];
  readonly #producers: readonly Producer[];
  readonly #consumers: readonly Consumer[];
  readonly #loops: Promise<void>[] = [];
  #newcomerCount = 0;

  constructor(seed: number, lines: ((line: string) => void) | null, wishes: Partial<Plan> = {}) {
    const stage = new Stage(seed, lines);
    const plan = { ...drawPlan(seed, stage.prng.fork()), ...wishes };
    const logs = plan.topics.map(({ log }) => log);
    // A wipe would destroy the only replica of an `interval` log.
    const without: FaultKind[] = plan.topics.some(({ isInterval }) => isInterval) ? ['wipe'] : [];
    this.stage = stage;
    this.scheduler = stage.scheduler;
    this.#plan = plan;
    this.#site = new Installation(stage, 'n', plan.nodeCount, without, { raft: RAFT });
    // The fifth node runs without `--kafka`, but may lead a log.
    if (plan.brokers === 'cluster')
      for (const node of this.#site.nodes.slice(0, 4)) node.kafkaBroker = { address: null };
    this.#site.onUp = (node) => {
      delayCommits(stage, node, () => this.isFaulty);
      if (node.name !== 'n5') this.#brokers.set(node, startBroker(node, stage.prng.pick(PART_SIZES)));
    };
    this.#observer = new Observer(stage, [...logs, ...HANDOVER_LOGS], this.#commits);
    this.#operators = plan.topics.map((topic) => new Operator(stage, this.#site.nodes, topic));
    this.#producers = logs.flatMap((log) =>
      Object.entries(PRODUCER_KINDS).map(
        ([kind, Kind]) => new Kind(this, { name: `${kind}-${log}`, log, ...BATCH_SHAPE }),
      ),
    );
    const { sessionMs, protocol } = plan;
    const options = { logs, sessionMs, protocol, commits: this.#commits, takeOver: this.#takeOver };
    this.#consumers = ['eager-1', 'cooperative-1', 'eager-2', 'cooperative-2'].map(
      (name) => new Consumer(this, { ...options, name, isCooperative: name.startsWith('cooperative') }),
    );
    stage.say(`kafka: ${JSON.stringify(plan)}`);
  }

  brokers(): Broker[] {
    return [...this.#brokers].flatMap(([node, broker]) =>
      node.listening && broker.process.alive ? broker : [],
    );
  }

  hasRollbackSince(log: string, ms: number): boolean {
    return this.#operatorOf(log).replacedMs >= ms;
  }

  mayLosePosition(log: string, ms: number): boolean {
    if (HANDOVER_LOGS.includes(log)) return false;
    return this.#operatorOf(log).topic.isInterval || this.hasRollbackSince(log, ms);
  }

  async run(): Promise<WorldResult> {
    const remove = this.#observer.install();
    const result = await this.stage.run(() => this.#play());
    remove();
    return result;
  }

  async #play(): Promise<void> {
    const [stage, site, operators] = [this.stage, this.#site, this.#operators];
    const finish = (work: readonly Promise<unknown>[], problem: string): Promise<unknown> =>
      stage.finish(Promise.all(work), () => problem);
    site.start();
    await finish(
      operators.map((operator) => operator.create()),
      'the logs were not created',
    );
    for (const producer of this.#producers) this.#repeat(700, () => producer.step());
    for (const client of [...this.#consumers, ...operators]) this.#repeat(300, () => client.step());
    this.#beginFaults();
    for (let seconds = 0; seconds < FAULTY_SECONDS; seconds += CHECK_EVERY_SECONDS) {
      await stage.pass(CHECK_EVERY_SECONDS);
      this.#check();
    }

    this.isFaulty = false;
    site.heal();
    await finish(this.#loops, 'the clients did not stop');
    await finish(
      operators.map((operator) => operator.removeLimits()),
      'the limits were not removed',
    );
    await finish(
      this.#producers.map((producer) => producer.finish()),
      'a producer did not store a batch',
    );
    await finish(
      this.#consumers.map((consumer) => this.#drain(consumer)),
      'the group did not reach the end',
    );
    await this.#handOver();
    await finish([new CatchUp(this, site.nodes).run()], 'a consumer did not catch up');
    await this.#checkRelease();
    site.cutPower();
    await finish(
      operators.map((operator) => this.#compareLog(operator)),
      'the logs could not be read',
    );
    this.#check();
  }

  #beginFaults(): void {
    const { stage } = this;
    const { nodes } = this.#site;
    const { cutChance, failoverMsMax, topics } = this.#plan;
    this.#site.beginFaults();
    this.#observer.onPartialCommit = (leader) => {
      if (this.isFaulty && stage.prng.chance(cutChance))
        stage.scheduler.after(1, () => failOver(stage, nodes, leader, false));
    };
    const failOverLater = (): void =>
      stage.scheduler.after(stage.prng.next(failoverMsMax * 1000), () => {
        if (!this.isFaulty) return;
        const leader = leaderOf(nodes, stage.prng.pick([...topics.map(({ log }) => log), KAFKA_GROUPS_LOG]));
        if (leader !== null) failOver(stage, nodes, leader, true);
        failOverLater();
      });
    failOverLater();
  }

  #handOver(): Promise<void> {
    const handovers = new Handovers(this, this.#site.nodes, {
      protocol: this.#plan.protocol,
      commits: this.#commits,
    });
    return this.stage.finish(handovers.run(), () => 'the handovers did not end');
  }

  /** Lets a new member read and commit the logs of a frozen one, between two elections of those logs. */
  readonly #takeOver = async (logs: readonly string[]): Promise<void> => {
    const { stage } = this;
    const { nodes } = this.#site;
    const name = `newcomer-${++this.#newcomerCount}`;
    const { protocol } = this.#plan;
    const options = { name, logs, protocol, isCooperative: false, sessionMs: 1_000, commits: this.#commits };
    const newcomer = new Consumer(this, options);
    await transferLeaders(stage, nodes, logs);
    for (let i = 0; i < 3; i++) await newcomer.step();
    await newcomer.leave();
    if (stage.prng.chance(0.5)) await transferLeaders(stage, nodes, logs);
  };

  /** Repeats a step, with random pauses, until the faults end. */
  #repeat(pauseMsMax: number, step: () => Promise<void>): void {
    const { stage } = this;
    const loop = async (): Promise<void> => {
      for (; this.isFaulty; await stage.sleep(stage.prng.between(1, pauseMsMax))) await step();
    };
    this.#loops.push(loop().catch((error: unknown) => stage.failed(error)));
  }

  /** Runs a member until the group has committed the end of every log. */
  async #drain(consumer: Consumer): Promise<void> {
    const isRead = (log: string): boolean => {
      const { position, ids } = this.#observer.histories(log).at(-1)!;
      return position >= ids.length;
    };
    for (; !this.#plan.topics.every(({ log }) => isRead(log)); await this.stage.sleep(100))
      await consumer.step();
    await consumer.leave();
  }

  async #checkRelease(): Promise<void> {
    const held = (): string[] => this.brokers().flatMap((broker) => broker.heldResources());
    for (let second = 0; second < RELEASE_SECONDS && held().length > 0; second++) await this.stage.pass(1);
    demand(held().length === 0, 'memory', () => `all clients have left, but ${held().join(', ')}`);
  }

  /** Checks that a reader finds what the observer has recorded. */
  async #compareLog({ app, topic: { log } }: Operator): Promise<void> {
    const records = await app.readAll(log);
    const { ids } = this.#observer.histories(log).at(-1)!;
    const end = (records.at(-1)?.offset ?? -1) + 1;
    demand(
      end === ids.length || records.length === 0,
      'I7',
      () => `${log} ends at ${end}, not at ${ids.length}`,
    );
    for (const record of records) {
      const [found, expected] = [idOf(record), ids[record.offset]];
      demand(found === expected, 'I8', () => `${log} has ${found} at ${record.offset}, not ${expected}`);
    }
  }

  #check(): void {
    for (const { log } of this.#plan.topics) {
      const histories = this.#observer.histories(log);
      const kept = histories.map(({ ids }) => indexRecords(ids.entries()));
      const lost = histories.flatMap(({ lostVersions }) =>
        lostVersions.map((ids) => indexRecords(ids.entries())),
      );
      const batches = this.#producers
        .flatMap((producer) => producer.batches)
        .filter((batch) => batch.log === log);
      const offsetOf = (id: string): unknown => kept.at(-1)!.get(id) ?? '-';
      for (const batch of batches) {
        for (const version of [...kept, ...lost]) checkCopies(batch, version);
        const { ack, ids, isIdempotent } = batch;
        const versions = isIdempotent ? kept : [...kept, ...lost];
        demand(
          ack === null || versions.some((version) => locate(batch, version) !== null),
          'I7',
          () => `${ids[0]} was acknowledged at ${ack!.offset}, but its batch is at ${ids.map(offsetOf)}`,
        );
      }
      for (const version of kept) checkOrder(batches, version);
      this.#commits.checkOwners(log);
    }
  }

  #operatorOf(log: string): Operator {
    return this.#operators.find(({ topic }) => topic.log === log)!;
  }
}
