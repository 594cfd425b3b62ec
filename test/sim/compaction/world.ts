// A simulation run with a compacted log. Clients write, delete, bootstrap and read keys, while passes copy and trim
// the log under faults. model.ts checks every committed entry, and the clients check every response against it.
import { demand } from '../core/failure.ts';
import { damageIndexFile } from '../delivery/key-index-damage.ts';
import { Stage } from '../delivery/stage.ts';
import type { WorldResult } from '../world.ts';
import { Aftermath } from './aftermath.ts';
import { Context } from './context.ts';
import { PassFaults } from './faults.ts';
import { KafkaReaders } from './kafka-readers.ts';
import { KeyReader } from './key-reader.ts';
import { Operator } from './operator.ts';
import { CONSTANT_KEY, LOG } from './plan.ts';
import { Racer } from './racer.ts';
import { TableReader } from './table-reader.ts';
import { Writer } from './writers.ts';

/** The faults last for this long, and for two retention times. */
const FAULTY_SECONDS = 20;
/** Clocks drift, and a record's age may be taken from its append time, which has whole milliseconds. */
const AGE_TOLERANCE_MS = 100;

export class CompactionWorld {
  readonly scheduler;
  readonly #context: Context;
  readonly #operator: Operator;
  readonly #faults: PassFaults;
  readonly #readers: readonly TableReader[];
  readonly #keyReader: KeyReader;
  readonly #kafka: KafkaReaders | null;

  constructor(seed: number, lines: ((line: string) => void) | null, isOrdered = false) {
    const context = new Context(new Stage(seed, lines), seed);
    const { site, plan, stage, model } = context;
    this.#context = context;
    this.scheduler = stage.scheduler;
    this.#operator = new Operator(context);
    this.#faults = new PassFaults(context);
    this.#readers = ['resuming', 'bootstrapping'].map((name) => new TableReader(context, name));
    this.#keyReader = new KeyReader(context, context.newApp('key-reader'));
    if (!plan.hasClockFaults) model.ageMsMin = Math.min(...plan.retentionTimesMs) - AGE_TOLERANCE_MS;
    this.#kafka = isOrdered ? new KafkaReaders(context) : null;
    site.onUp = (node) => {
      const { features } = node;
      this.#kafka?.startBroker(node);
      features!.keyIndex.limits = plan.indexLimits;
      features!.compaction.limits = plan.limits;
    };
    site.onLogged = (text) => {
      if (text.startsWith('log compacted')) context.note('pass');
    };
    stage.say(`compaction: ${JSON.stringify({ ...plan, keys: plan.keys.length })}`);
  }

  async run(): Promise<WorldResult> {
    const { stage, observer } = this.#context;
    const removals = [observer.install(), this.#faults.install(), new Racer(this.#context).install()];
    if (this.#kafka !== null) removals.push(this.#faults.tearBlocks());
    const result = await stage.run(() => this.#play());
    for (const remove of removals) remove();
    return result;
  }

  async #play(): Promise<void> {
    const context = this.#context;
    const { stage, site, plan } = context;
    site.start();
    await stage.finish(this.#setUp(), () => 'the log could not be created');
    this.#startWriters();
    this.#startReaders();
    context.loops.push(this.#operate());
    if (this.#kafka !== null) context.loops.push(this.#kafka.start());
    site.beginFaults();
    this.#faults.begin();
    await stage.pass(FAULTY_SECONDS + (2 * plan.retentionTimesMs[0]!) / 1_000);

    context.isFaulty = false;
    this.#faults.lostTrimChance = 0;
    site.heal();
    if (plan.bound === 'disk') this.#faults.restoreReserves();
    await stage.finish(Promise.all(context.loops), () => 'the clients did not finish');
    await new Aftermath(context, this.#operator, this.#faults).check();
    const { copyCount, logStart } = context.model;
    demand(copyCount > 0 && logStart > 0, 'coverage', () => 'no pass has copied and trimmed records');
    stage.counters.ended('copy', 0, copyCount);
    site.cutPower();
    await stage.finish(this.#readEverything(), () => 'the log could not be read');
  }

  /** Every key gets a value, and most of the log is garbage from the start. */
  async #setUp(): Promise<void> {
    const context = this.#context;
    const writer = new Writer(context, 'loader');
    await this.#operator.createLog();
    if (!context.plan.startsPlain) await this.#operator.enable();
    for (let round = 0; round < 3; round++) {
      await writer.sendIdempotently([...context.plan.keys, CONSTANT_KEY].map((key) => writer.value(key)));
    }
  }

  #startWriters(): void {
    const context = this.#context;
    const plain = new Writer(context, 'plain');
    const idempotent = new Writer(context, 'idempotent');
    context.repeat(500, () => plain.sendPlainly(plain.drawBatch()));
    context.repeat(1_000, () => idempotent.sendIdempotently(idempotent.drawBatch()));
    for (const pauseMsMax of [100, 3_000, 6_000]) {
      const conditional = new Writer(context, `conditional-${pauseMsMax}`);
      context.repeat(800, () => conditional.sendConditionally(pauseMsMax));
    }
    if (context.plan.bound !== 'none') {
      context.repeat(400, () => plain.sendPlainly([plain.value(context.drawKey(1), 50_000)]));
    }
  }

  #startReaders(): void {
    const context = this.#context;
    const { prng } = context.stage;
    const [resuming, bootstrapping] = this.#readers as [TableReader, TableReader];
    context.repeat(prng.pick([1_000, 15_000]), () => resuming.read(prng.pick([500, 1 << 19])));
    context.repeat(4_000, () => {
      bootstrapping.clear();
      return bootstrapping.catchUp();
    });
    for (let i = 0; i < 3; i++) context.repeat(600, () => this.#keyReader.readAnyhow(context.drawKey(0.1)));
    for (const name of ['follower-1', 'follower-2']) {
      const follower = new KeyReader(context, context.newApp(name));
      context.repeat(500, () => follower.follow());
    }
  }

  async #operate(): Promise<void> {
    const context = this.#context;
    const { stage, site, plan } = context;
    const operator = this.#operator;
    if (plan.bound === 'disk') context.repeat(200, () => this.#faults.limitDisks());
    context.repeat(stage.prng.pick([3_000, 20_000]), () =>
      damageIndexFile(stage, stage.prng.pick(site.nodes), LOG),
    );
    if (plan.startsPlain) await stage.sleep(stage.prng.next(8_000)).then(() => operator.enable());
    while (context.isFaulty) {
      await stage.sleep(stage.prng.next(6_000));
      if (stage.prng.chance(0.5)) await operator.tryToLoseKeys();
      else await operator.setRetention(stage.prng.pick(plan.retentionTimesMs));
    }
  }

  async #readEverything(): Promise<void> {
    const context = this.#context;
    this.#readers[1]!.clear();
    for (const reader of this.#readers) await reader.catchUp();
    for (let i = 0; i < 20; i++) await this.#keyReader.readAnyhow(context.drawKey(0));
    await this.#kafka?.checkTable();
  }
}

/** The log also has Kafka's mark and Kafka's consumers. */
export class OrderedWorld extends CompactionWorld {
  constructor(seed: number, lines: ((line: string) => void) | null) {
    super(seed, lines, true);
  }
}
