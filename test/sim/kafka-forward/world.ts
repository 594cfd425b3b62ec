// An edge of one or three nodes forwards a log to the model of Kafka, while both have faults. Then the faults end, the
// backlog must drain, and Kafka must have every record.
import { ENGINE } from '../../../src/features/forwards/engine.ts';
import { Forwards } from '../../../src/features/forwards/forwards.ts';
import { kafkaUpstream } from '../../../src/features/forwards/kafka-target/upstream.ts';
import { defaultDeadLetterLog, FORWARD_DEFAULTS } from '../../../src/features/forwards/settings.ts';
import { splitDeadHeaders } from '../../../src/wire/dead-letter.ts';
import { ignoreError, ProtocolError } from '../../../src/wire/errors.ts';
import type { ForwardStatus } from '../../../src/wire/forwards/described-forwards.ts';
import { demand } from '../core/failure.ts';
import type { Scheduler } from '../core/scheduler.ts';
import { App } from '../delivery/app.ts';
import { Feeder } from '../delivery/feeder.ts';
import { ADMIN, Installation, Stage } from '../delivery/stage.ts';
import type { SimProcess } from '../node/process.ts';
import type { SimNode } from '../node/sim-node.ts';
import type { WorldResult } from '../world.ts';
import { DELAY_MS_MAX, offsetOf, SimBrokers } from './brokers.ts';
import { DAY_MS, HOUR_MS, KAFKA_DEFAULTS } from './model.ts';

const LOG = 'orders';
const FAULT_SECONDS = 10;
/** A process that was killed or paused does not respond. */
const RESPONSE_MS = 3000;

/** What the operator does in each kind of run. */
const ACTIONS = {
  plain: ['retry'],
  upsets: ['retry'],
  skips: ['retry', 'skip', 'skip'],
  moves: ['retry', 'skip', 'move'],
};

export class KafkaForwardWorld {
  readonly scheduler: Scheduler;
  readonly #stage: Stage;
  readonly #edge: Installation;
  readonly #feeder: Feeder;
  readonly #brokers: SimBrokers;
  readonly #engines = new Map<SimNode, { readonly forwards: Forwards; readonly process: SimProcess }>();
  /** Without upsets, Kafka recognizes every retry. Only a move back causes duplicates that are not counted. */
  readonly #kind: 'plain' | 'upsets' | 'skips' | 'moves';
  readonly #isIdempotent: boolean;
  /** The moves back that have succeeded, with the time at which each was requested. */
  readonly #moves: { readonly offset: number; readonly atMs: number }[] = [];

  constructor(seed: number, lines: ((line: string) => void) | null) {
    const stage = new Stage(seed, lines);
    const { prng } = stage;
    this.#stage = stage;
    this.scheduler = stage.scheduler;
    // The floor for timestamps relies on the node's clock.
    this.#edge = new Installation(stage, 'e', prng.pick([1, 1, 3]), ['clockJump']);
    this.#feeder = new Feeder(stage, this.#edge, LOG);
    const startMs = this.#edge.nodes[0]!.clock.wallMs();
    this.#brokers = new SimBrokers(stage, () => startMs + stage.nowMs);
    this.#kind = prng.pick(['plain', 'plain', 'upsets', 'skips', 'moves'] as const);
    this.#isIdempotent = this.#kind === 'plain' || prng.chance(0.85);
    const ages = prng.pick([[0], [0, 8 * DAY_MS, -3 * HOUR_MS], [25 * HOUR_MS]]);
    this.#feeder.clientTimeOf = (offset) => startMs - ages[offset % ages.length]!;
    this.#edge.onUp = (node) => this.#startForward(node);
    this.#edge.onSettled = (node) => void this.#engines.get(node)!.forwards.begin();
    this.#edge.onClosing = (node) => this.#engines.get(node)!.forwards.stop();
  }

  run(): Promise<WorldResult> {
    const [stage, edge, feeder] = [this.#stage, this.#edge, this.#feeder];
    return stage.run(async () => {
      edge.start();
      await stage.finish(
        this.#insist((forwards) => forwards.ensurePositions(LOG).then(() => true)),
        () => 'the forward has no position',
      );
      const feeding = feeder.run(stage.prng.pick([60, 200]));
      const faults = [
        this.#brokers.misbehave(this.#kind !== 'plain', () => feeder.isStopping),
        this.#operate(),
      ];
      if (this.#kind !== 'plain' && stage.prng.chance(0.3)) faults.push(feeder.trimSometimes());
      edge.beginFaults();
      await stage.pass(FAULT_SECONDS);
      edge.heal();
      feeder.isStopping = true;
      await stage.finish(Promise.all([feeding, ...faults]), () => 'the clients did not come to rest');
      await this.#drain();
      // A delayed request would otherwise store a record that Kafka has refused on its retry, which is a counted duplicate.
      await stage.pass(DELAY_MS_MAX / 1000);
      this.#brokers.invalidEvery = Infinity;
      do
        await stage.finish(
          this.#insist((forwards) => forwards.retryDead(ADMIN, LOG, {})),
          () => 'retry-dead was refused',
        );
      while ((await this.#drain()).deadWaiting > 0 && stage.nowMs < 600_000);
      edge.cutPower();
      await this.#check(await this.#drain());
    });
  }

  #startForward(node: SimNode): void {
    const process = node.process!;
    const prng = this.#stage.prng.fork();
    const partitioner = this.#kind === 'plain' ? 'murmur2' : prng.pick(['murmur2', 'crc32'] as const);
    const kafka = { ...KAFKA_DEFAULTS, partitioner, isIdempotent: this.#isIdempotent };
    const names = { name: LOG, log: LOG, target: 'kafka', deadLetterLog: defaultDeadLetterLog(LOG) };
    const settings = { ...FORWARD_DEFAULTS, ...names, budgetBytes: 1 << 24, kafka };
    const forwards = new Forwards({
      node: node.node!,
      service: node.service!,
      forwards: [{ settings, upstream: kafkaUpstream(this.#brokers.clientFor(process)) }],
      engine: ENGINE,
      random: () => prng.next32() / 2 ** 32,
    });
    this.#engines.set(node, { forwards, process });
  }

  async #operate(): Promise<void> {
    const stage = this.#stage;
    const { prng } = stage;
    while (!this.#feeder.isStopping) {
      await stage.sleep(prng.between(100, 1500));
      const action = prng.pick(ACTIONS[this.#kind]);
      await this.#try(async (forwards) => {
        if (action === 'retry') return forwards.retryDead(ADMIN, LOG, { limit: prng.pick([1, 5]) });
        if (action === 'skip') return forwards.skip(ADMIN, LOG, { discard: false });
        const { position } = await forwards.status(ADMIN, LOG);
        const move = { offset: position - prng.between(1, 4), atMs: stage.nowMs };
        if (move.offset < 0) return null;
        await forwards.move(ADMIN, LOG, move.offset);
        return this.#moves.push(move);
      });
    }
  }

  async #check(status: ForwardStatus): Promise<void> {
    const [stage, feeder] = [this.#stage, this.#feeder];
    const { arrivals, storedAtMs, refusedAlone } = this.#brokers;
    const letters = await stage.finish(
      new App(stage, 'reader', this.#edge.nodes).readAll(status.deadLetterLog),
      () => 'the dead letters could not be read',
    );
    const dead = new Set<number>();
    for (const { headers } of letters) {
      const { offset, reason } = splitDeadHeaders(headers).facts;
      dead.add(Number(offset));
      demand(
        reason !== 'refused' || refusedAlone.has(Number(offset)),
        'dead letter',
        () => `Kafka has never refused record ${offset} alone`,
      );
    }
    stage.counters.recordsRead = arrivals.length;
    for (let offset = feeder.trimmedBelow; offset < feeder.acked; offset++) {
      const sinceMs = this.#moves.findLast((move) => move.offset <= offset)?.atMs ?? 0;
      demand(
        (storedAtMs.get(offset) ?? -1) >= sinceMs,
        'record lost',
        () => `Kafka has not stored record ${offset} since ${sinceMs} ms`,
      );
    }
    this.#checkOrder(dead);
    const duplicates = arrivals.length - storedAtMs.size;
    const allowed = this.#kind === 'moves' ? Infinity : this.#kind === 'plain' ? 0 : status.possiblyRepeated;
    demand(
      duplicates <= allowed,
      'duplicate',
      () => `Kafka has ${duplicates} duplicates, and may have ${allowed}`,
    );
  }

  #checkOrder(dead: ReadonlySet<number>): void {
    const seen = new Set<number>();
    const lastOfKey = new Map<string | null, number>();
    for (const record of this.#brokers.arrivals) {
      const offset = offsetOf(record);
      const key = record.key === null ? null : Buffer.from(record.key);
      this.#feeder.check(offset, { key, value: Buffer.from(record.value!) }, 'Kafka');
      if (seen.has(offset) || dead.has(offset) || offset < this.#feeder.trimmedBelow) continue;
      const last = lastOfKey.get(record.key) ?? -1;
      demand(offset > last, 'order', () => `record ${offset} of ${record.key} arrived after ${last}`);
      seen.add(offset);
      lastOfKey.set(record.key, offset);
    }
  }

  #drain(): Promise<ForwardStatus> {
    let status: ForwardStatus | null = null;
    const watch = async (): Promise<ForwardStatus> => {
      for (;;) {
        const result = await this.#insist((forwards) => forwards.wait(ADMIN, LOG, { timeoutMs: 1000 }));
        status = result.status;
        if (result.isDone) return result.status;
      }
    };
    return this.#stage.finish(watch(), () => `${JSON.stringify(status)} did not drain`);
  }

  async #insist<T>(ask: (forwards: Forwards) => Promise<T>): Promise<T> {
    for (;;) {
      await this.#stage.sleep(this.#stage.prng.between(20, 200));
      const response = await this.#try(ask);
      if (response !== undefined) return response;
    }
  }

  /** Asks one node. Resolves with undefined if it refuses or does not respond. */
  async #try<T>(ask: (forwards: Forwards) => Promise<T>): Promise<T | undefined> {
    const node = this.#stage.prng.pick(this.#edge.nodes);
    const engine = this.#engines.get(node);
    if (engine === undefined || !engine.process.alive || !engine.process.awake || node.stopping)
      return undefined;
    const asked = ask(engine.forwards).catch(ignoreError(ProtocolError, undefined));
    return Promise.race([asked, this.#stage.sleep(RESPONSE_MS).then(() => undefined)]);
  }
}
