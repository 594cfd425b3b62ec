// A world with a bucket: three machines start, pause, stop and die on one prefix, with their disks, without
// them, or with an old copy, while the store fails and objects are deleted. Each start must find what was
// promised before it. Then the faults end, and a last node on an empty disk must find all of it. Some stores also
// have foreign objects, keep old versions, or have a lifecycle rule.
import { BadObjectError, BucketError, FencedError } from '../../../src/features/bucket/errors.ts';
import { FENCE_SIZE, isOwnKey, PACKS } from '../../../src/features/bucket/format/objects.ts';
import type { AckKind, BucketOptions } from '../../../src/features/bucket/ports.ts';
import { SET_ASIDE } from '../../../src/replica/catch-up/set-aside.ts';
import { ErrorCode, type ProtocolError } from '../../../src/wire/errors.ts';
import type { Prng } from '../../support/prng.ts';
import type { SimDisk } from '../../support/sim-disk.ts';
import { demand, Violation } from '../core/failure.ts';
import { Stage } from '../delivery/stage.ts';
import type { WorldResult } from '../world.ts';
import { Apps, Model } from './apps.ts';
import { append, type Contents, type Placed } from './calls.ts';
import { addForeignObjects } from './foreign.ts';
import { Host, type Life } from './host.ts';
import { OPENINGS } from './openings.ts';
import { StoreWatch, watchVersions } from './promises.ts';
import { type Fate, SimStore, type StoreRequest } from './sim-store.ts';
import { Story } from './story.ts';
import { UPKEEP_SCENARIOS } from './upkeep-scenarios.ts';

const FAULT_SECONDS = 25;
/** The lifecycle rule during the faults, and afterwards. Half of the second must suffice for the slowest bases. */
const SHORT_LIFETIME_SECONDS = 6;
const LIFETIME_SECONDS = 60;
const ERASURE_SECONDS_MAX = 60;
/** No file is ever damaged here. */
const NEVER_LOGGED = [
  'damage found',
  'snapshot damaged',
  'log left out',
  'log stopped',
  'logs cannot be shipped',
  'deleted log is not kept in the bucket',
];

class Machine {
  readonly host: Host;
  /** Of its disk at some time. */
  copy: SimDisk | null = null;
  /** Acked from the disk that it has now, and perhaps not shipped. */
  onDisk: Placed[] = [];
  apps: Apps | null = null;

  constructor(host: Host) {
    this.host = host;
  }
}

export class BucketWorld {
  readonly scheduler;
  readonly #stage: Stage;
  readonly #prng: Prng;
  readonly #store: SimStore;
  readonly #machines: Machine[];
  readonly #model: Model;
  readonly #acks: readonly AckKind[];
  readonly #options: Omit<BucketOptions, 'ack'>;
  readonly #pauseMsMax: number;
  /** Of a request: that it fails in some way, and that it is held up. */
  readonly #failureChance: number;
  readonly #stallChance: number;
  #awayUntilMs = 0;
  #hasFaults = false;
  /** The first machine brings logs of its own, and the bucket has not got them yet. */
  #isUploading = false;

  constructor(seed: number, lines: ((line: string) => void) | null) {
    const stage = new Stage(seed, lines);
    const { prng } = stage;
    this.#stage = stage;
    this.#prng = prng;
    this.scheduler = stage.scheduler;
    this.#store = new SimStore(stage.scheduler, prng.fork());
    this.#store.latencyMs = prng.pick([
      [1, 3],
      [2, 15],
      [10, 40],
    ] as const);
    this.#machines = ['a', 'b', 'c'].map((name) => new Machine(new Host(name, stage, this.#store)));
    this.#acks = prng.pick([['bucket'], ['bucket'], ['disk'], ['bucket', 'disk']] as const);
    this.#model = new Model(!this.#acks.includes('disk'));
    const limits = {
      objectSize: prng.pick([500, 2_000, 20_000]),
      basePacks: prng.pick([3, 8, 30]),
      baseBytes: 50_000,
      baseAfterMs: 20_000,
      keepMs: prng.pick([0, 0, 300, 2_000]),
      unreachableAfterMs: 2_000,
      pollMs: prng.pick([20, 100]),
      auditMs: prng.pick([1_000, 60_000]),
    };
    this.#options = { intervalMs: prng.pick([1, 50, 400]), limits };
    this.#pauseMsMax = prng.pick([40, 100, 400]);
    this.#failureChance = prng.pick([0, 0.02, 0.1]);
    this.#stallChance = prng.pick([0, 0.05, 0.2]);
    this.#model.erases = prng.chance(0.3);
    this.#store.versioning = prng.pick(['off', 'on'] as const);
    // The nodes rewrite their objects throughout. The rule deletes nothing while faults may keep them from that.
    if (limits.auditMs === 1_000 && prng.chance(0.5)) this.#store.lifetimeMs = SHORT_LIFETIME_SECONDS * 1_000;
    this.#store.isExpiryDelayed = true;
  }

  run(): Promise<WorldResult> {
    return this.#stage.run(() => this.#play());
  }

  async #play(): Promise<void> {
    const stage = this.#stage;
    const seed = this.#prng.next32();
    for (const opening of Object.values({ ...OPENINGS, ...UPKEEP_SCENARIOS })) await opening(new Story(seed));
    this.#watch();
    if (this.#prng.chance(0.2)) await this.#prepareUpload();
    this.#hasFaults = true;
    this.#launch(this.#machines[0]!);
    while (stage.nowMs < FAULT_SECONDS * 1000 || this.#isUploading) {
      await stage.pass(this.#prng.pick([0.05, 0.3, 1, 2]));
      this.#disturb();
    }
    this.#hasFaults = false;
    for (const { host } of this.#machines) host.kill();
    // Requests of the dead may still arrive.
    await stage.pass(15);
    const life = await this.#startLast();
    if (this.#model.erases) await this.#checkErasure(life);
    if (this.#store.lifetimeMs === null) return;
    this.#store.lifetimeMs = LIFETIME_SECONDS * 1_000;
    await stage.pass(LIFETIME_SECONDS / 2);
    this.#store.isExpiryDelayed = false;
    await stage.pass(LIFETIME_SECONDS);
    await this.#startLast();
  }

  /** Starts a node on an empty disk, which must have all that was promised. */
  async #startLast(): Promise<Life> {
    const stage = this.#stage;
    const { host } = this.#machines[0]!;
    host.wipe();
    const { due } = this.#model;
    const life = await stage.finish(host.start({ ...this.#options, ack: 'bucket' }), () => 'no last start');
    const found = await stage.finish(
      new Apps(stage, this.#model, life, 'bucket').check(due),
      () => 'no last check',
    );
    demand(found !== null, 'liveness', () => 'the last node did not serve its logs');
    if (found.has('left')) await stage.finish(append(life, 'left', 'last'), () => 'no last append');
    return life;
  }

  async #checkErasure(life: Life): Promise<void> {
    const [stage, model] = [this.#stage, this.#model];
    await stage.finish(new Apps(stage, model, life, 'bucket').erase(), () => 'no last erasure');
    const findHolder = (): string | undefined => this.#store.keysWith(...model.erased)[0];
    for (let seconds = 0; seconds < ERASURE_SECONDS_MAX && findHolder() !== undefined; seconds += 3)
      await stage.pass(3);
    demand(findHolder() === undefined, 'erasure', () => `${findHolder()} has an erased value`);
  }

  #watch(): void {
    const stage = this.#stage;
    const watch = new StoreWatch(this.#store, this.#prng.chance(0.3) ? addForeignObjects(this.#store) : []);
    watchVersions(this.#store, stage);
    this.#store.fate = (request) => this.#fateOf(request);
    this.#store.onChange = (request) => {
      const { kind, key, sender, size } = request;
      stage.say(`${sender} ${kind}s ${key.replace(/\/0+/, '/')} ${size === FENCE_SIZE ? 'fence' : size}`);
      try {
        watch.changed(request);
      } catch (error) {
        stage.failed(error);
      }
    };
    for (const { host } of this.#machines) {
      host.onLogged = (_level, event, fields) => {
        if (NEVER_LOGGED.includes(event))
          stage.failed(new Violation('damage', `${event} ${JSON.stringify(fields)}`));
      };
    }
  }

  /** The first machine runs without a bucket for a while. */
  async #prepareUpload(): Promise<void> {
    const { host } = this.#machines[0]!;
    const life = await this.#stage.finish(host.start(null), () => 'no plain start');
    const apps = new Apps(this.#stage, this.#model, life, 'disk');
    void apps.run(this.#pauseMsMax);
    await this.#stage.pass(3);
    await this.#stage.finish(host.stop(1_000), () => 'no plain stop');
    this.#promise(apps.unpromised);
    this.#isUploading = true;
  }

  /** Fences and bases are held up more often than the rest, since the races are about them. */
  #fateOf({ kind, key, size }: StoreRequest): Fate {
    const prng = this.#prng;
    if (!this.#hasFaults) return {};
    if (this.#stage.nowMs < this.#awayUntilMs) return { failure: prng.pick(['refused', 'dropped'] as const) };
    const stallMs = prng.pick([100, 1_000, 4_000, 9_000]);
    if (prng.chance(this.#failureChance)) {
      const failure = prng.pick(['dropped', 'lost', 'late'] as const);
      return failure === 'late' ? { failure, stallMs } : { failure };
    }
    const isRace = kind === 'create' && (size === FENCE_SIZE || key.startsWith('bases/'));
    return prng.chance(this.#stallChance * (isRace ? 2 : 0.05))
      ? { stallMs, stallsAnswer: prng.chance(0.3) }
      : {};
  }

  #disturb(): void {
    const prng = this.#prng;
    const machine = prng.pick(this.#machines);
    const { host } = machine;
    const { process, life } = host;
    const choice = prng.next(12);
    if (choice === 0) this.#awayUntilMs = this.#stage.nowMs + prng.pick([200, 1_500, 4_000]);
    if (process === null) {
      this.#relaunch(machine);
    } else if (!process.awake) {
      if (choice < 8) process.wake();
    } else if (choice < 3 || (life?.owner?.fencedReason && choice < 9)) {
      host.kill({ mode: prng.pick(['process', 'power'] as const) });
    } else if (choice < 5) {
      host.say('is paused');
      process.sleep();
    } else if (choice < 7 && life !== null && !life.isStopping) {
      void this.#stop(machine, life);
    } else if (choice < 9 && this.#model.isStrict && !this.#isUploading) {
      // With `disk` a copy that goes on is a rollback, which gives offsets out twice with or without a bucket.
      machine.copy = host.disk.after();
    } else if (choice === 9 && life !== null) {
      host.say('finds its disk full');
      host.disk.failNext('write', 'ENOSPC', /^logs\/[0-9a-f]+\/.*\.seg$/);
    }
  }

  #relaunch(machine: Machine): void {
    const { host } = machine;
    const isUploader = this.#isUploading && machine === this.#machines[0];
    // A node that found the prefix empty would found a cluster of its own.
    if (this.#isUploading && !isUploader && !this.#store.keys(PACKS).some(isOwnKey)) return;
    machine.onDisk.push(...(machine.apps?.unpromised ?? []));
    machine.apps = null;
    if (!isUploader && this.#prng.chance(0.5)) {
      host.wipe();
      machine.onDisk = [];
      if (machine.copy !== null && this.#prng.chance(0.6)) {
        host.say('gets an old copy');
        host.disk = machine.copy.after({ mode: 'process' });
      }
    }
    this.#launch(machine);
  }

  #launch(machine: Machine): void {
    const { host } = machine;
    const ack = this.#prng.pick(this.#acks);
    const { due } = this.#model;
    const wasUploading = this.#isUploading;
    const serve = async (life: Life): Promise<void> => {
      const apps = new Apps(this.#stage, this.#model, life, ack);
      // A node that has started alone may be an old one, and finds that out when it reaches the bucket.
      const isAlone = life.owner!.status.lastPack === 0;
      if (!isAlone) this.#isUploading = false;
      const found = await apps.check(isAlone ? [] : due);
      if (found === null) return;
      if (!isAlone) await this.#checkSetAside(machine, found);
      machine.apps = apps;
      await apps.run(this.#pauseMsMax);
    };
    const refused = (error: unknown): void => {
      host.say(`could not start: ${error}`);
      // It may also be fenced while it makes its first log.
      const isFenced =
        error instanceof FencedError || (error as ProtocolError).status === ErrorCode.LEADERSHIP_LOST;
      const isExplained = isFenced || (wasUploading && error instanceof BucketError);
      if (!isExplained || error instanceof BadObjectError)
        throw new Violation('start', `${(error as Error).stack}`);
    };
    this.#stage.counters.restarts++;
    void host.start({ ...this.#options, ack }).then(serve, refused);
  }

  /** What a disk has acked stays on it: in its log, or set aside. */
  async #checkSetAside(machine: Machine, found: ReadonlyMap<string, Contents>): Promise<void> {
    const { disk } = machine.host;
    const aside = (await disk.exists(SET_ASIDE)) ? await disk.list(SET_ASIDE) : [];
    for (const { log, uid, offset, value } of machine.onDisk.filter(({ log }) => log === 'left')) {
      const { records, logStart = 0 } = found.get(log) ?? {};
      const isKept = records?.get(offset)?.value === value || offset < logStart;
      const isAside = aside.some((name) => name.startsWith(uid));
      const mayBeTrimmed = offset < this.#model.main[0]!.trimmedTo;
      demand(
        isKept || isAside || mayBeTrimmed,
        'set aside',
        () => `"${value.trim()}" has left the disk that acked it`,
      );
    }
  }

  /** A stop that names nothing promises all that its node has acked. */
  async #stop(machine: Machine, { owner }: Life): Promise<void> {
    const { apps } = machine;
    await machine.host.stop(this.#prng.pick([50, 2_000]));
    if (owner!.fencedReason === null && owner!.unshipped.length === 0) this.#promise(apps?.unpromised ?? []);
  }

  #promise(records: readonly Placed[]): void {
    for (const placed of records) this.#model.main.find(({ name }) => name === placed.log)?.promise(placed);
  }
}
