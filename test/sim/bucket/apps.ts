// The apps of one process: they check what the node has found, and then write, read, trim, and make and
// delete logs until the process ends.
import type { AckKind } from '../../../src/features/bucket/ports.ts';
import { ErrorCode, ProtocolError } from '../../../src/wire/errors.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { Durability } from '../../../src/wire/ops.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import type { Prng } from '../../support/prng.ts';
import { demand } from '../core/failure.ts';
import type { Stage } from '../delivery/stage.ts';
import { append, type Contents, createTable, type Placed, put, read, roll, trim } from './calls.ts';
import { type Life, TRASH_KEEP_MS } from './host.ts';
import { checkCauses, checkRecords, type Due, Histories, PromisedLog } from './promises.ts';

const POSITION = 'reader';
const RETAIN_BYTES_MIN = 2 ** 30;
const SIDE_LOGS_MAX = 12;
const TABLE = 'table';
const TABLE_RETAIN_MS = 1_000;
/** Answers that a fault of the bucket, a full disk, a successor or a stop explain, or a log that is gone. */
const EXPECTED: readonly number[] = [
  ErrorCode.TIMEOUT,
  ErrorCode.BEHIND,
  ErrorCode.STORAGE_FULL,
  ErrorCode.OVERLOADED,
  ErrorCode.LEADERSHIP_LOST,
  ErrorCode.NO_LEADER,
  ErrorCode.CANCELED,
  ErrorCode.SHUTTING_DOWN,
  ErrorCode.LOG_NOT_FOUND,
  ErrorCode.LOG_CHANGED,
  ErrorCode.LOG_EXISTS,
  ErrorCode.OFFSET_OUT_OF_RANGE,
];

const CERTAIN: readonly number[] = [ErrorCode.OVERLOADED, ErrorCode.STORAGE_FULL, ErrorCode.LOG_STOPPED];

/** What all apps of a world share. */
export class Model {
  /** They are never deleted. `quick` does not sync, unless a bucket makes it. */
  readonly main = ['left', 'right', 'quick'].map((name) => new PromisedLog(name));
  readonly side: PromisedLog[] = [];
  readonly histories = new Histories();
  /** Every node acks from the bucket. */
  readonly isStrict: boolean;
  /** Values that were refused with a certain outcome. */
  readonly refused = new Set<string>();
  /** The apps also write values to a compacted log, and erase them. */
  erases = false;
  /** Values whose tombstones were acked from the bucket. */
  readonly erased: string[] = [];
  serial = 0;

  constructor(isStrict: boolean) {
    this.isStrict = isStrict;
  }

  get due(): Due[] {
    return [...this.main, ...this.side].map((log) => log.due);
  }

  /** Without a sync a power cut may give an offset out again. */
  saw(placed: Placed): void {
    demand(
      !this.refused.has(placed.value),
      'I12',
      () => `"${placed.value.trim()}" was refused, and is there`,
    );
    if (this.isStrict || placed.log !== 'quick') this.histories.saw(placed);
  }
}

export class Apps {
  /** Acked from the disk only. */
  readonly unpromised: Placed[] = [];
  readonly #stage: Stage;
  readonly #model: Model;
  readonly #life: Life;
  readonly #prng: Prng;
  readonly #isPromised: boolean;

  constructor(stage: Stage, model: Model, life: Life, ack: AckKind) {
    this.#stage = stage;
    this.#model = model;
    this.#life = life;
    this.#prng = stage.prng.fork();
    this.#isPromised = ack === 'bucket';
  }

  /** Returns what it has read; null if the node was fenced or stopped before that. */
  async check(due: readonly Due[]): Promise<Map<string, Contents> | null> {
    const all = new Map<string, Contents>();
    for (const one of due) {
      const { log } = one;
      const place = this.#life.node.directory.find(log.name);
      const isKnown = one.exists !== null && one.changes === log.changes;
      const isRight = !isKnown || one.exists === (place !== null);
      demand(
        isRight,
        'logs',
        () => `${log.name} was ${one.exists ? 'made, and is gone' : 'deleted, and is back'}`,
      );
      if (isKnown && place === null) this.#checkTrash(log);
      if (place === null) continue;
      const { retainBytes } = place.log.settings;
      demand(retainBytes >= one.retainBytes, 'logs', () => `${log.name} has lost a change of its settings`);
      const contents = await this.#unlessRefused(() => this.#checkLog(one));
      if (contents === null) return null;
      all.set(log.name, contents);
    }
    for (const { log } of due) checkCauses(log, all);
    return all;
  }

  /** Resolves when the process stops. */
  async run(pauseMsMax: number): Promise<void> {
    for (const log of this.#model.main) await this.#unlessRefused(() => this.#create(log));
    const steps = [() => this.#write(), () => this.#write(), () => this.#read(), () => this.#administer()];
    if (this.#model.erases) steps.push(() => this.erase());
    await Promise.all(
      steps.map(async (step) => {
        while (!this.#life.isStopping) {
          await this.#unlessRefused(step);
          const pauseMs = this.#prng.chance(0.02) ? 20 * pauseMsMax : this.#prng.between(1, pauseMsMax);
          await new Promise<void>((resolve) => this.#life.process.later(pauseMs * 1000, resolve));
        }
      }),
    );
  }

  /** Writes a value to the compacted log, and then its tombstone. */
  async erase(): Promise<void> {
    const { logs, node } = this.#life;
    if (node.directory.find(TABLE) === null) await createTable(this.#life, TABLE, TABLE_RETAIN_MS);
    // An earlier process may have ended during the creation, whose last step sets the retention time.
    else if (node.directory.find(TABLE)!.log.settings.retainMs === 0)
      await logs.alter({ log: TABLE }, { compact: true, retainMs: TABLE_RETAIN_MS });
    const key = `key-${++this.#model.serial}`;
    const value = `secret of ${key}.`;
    await put(this.#life, TABLE, key, value);
    await put(this.#life, TABLE, key, null);
    if (this.#isPromised) this.#model.erased.push(value);
  }

  #checkTrash({ name, changedAtMs }: PromisedLog): void {
    if (this.#stage.nowMs >= changedAtMs + TRASH_KEEP_MS) return;
    const isListed = this.#life.node.directory.listDeleted(name).some((log) => log.name === name);
    demand(isListed, 'trash', () => `${name} has left the trash too early`);
  }

  async #checkLog(due: Due): Promise<Contents> {
    const { name } = due.log;
    const contents = await read(this.#life, name);
    checkRecords(due, contents);
    for (const placed of contents.records.values()) this.#told(due.log, placed, false);
    // Asked of the replica, since a request would wait for a bucket that may be away.
    const state = this.#life.node.directory.find(name)?.here?.replica?.state;
    const offset = state === undefined ? Infinity : (state.positions.get(POSITION)?.offset ?? 0);
    demand(
      offset >= due.position,
      'positions',
      () => `${name}: the position was ${due.position}, and is ${offset}`,
    );
    const uid = due.log.records[0]?.uid ?? contents.uid;
    const keepsUid = !this.#model.isStrict || !this.#model.main.includes(due.log) || uid === contents.uid;
    demand(keepsUid, 'logs', () => `${name} has another log_uid`);
    return contents;
  }

  async #write(): Promise<void> {
    const prng = this.#prng;
    const [first, second] = prng.shuffle(this.#model.main.slice(0, 2)) as [PromisedLog, PromisedLog];
    const other = prng.pick([this.#model.main[2]!, ...this.#model.side.slice(-2)]);
    if (prng.chance(0.3)) return void (await this.#append(other));
    const cause = await this.#append(first);
    if (prng.chance(0.5)) await this.#append(second, cause);
  }

  async #append(log: PromisedLog, cause?: Placed): Promise<Placed> {
    const value = `${log.name}-${++this.#model.serial}`.padEnd(this.#prng.pick([0, 0, 0, 300, 1_500]));
    if (cause !== undefined) log.causes.set(value, cause);
    const placed = await append(this.#life, log.name, value).catch((error: ProtocolError) => {
      if (CERTAIN.includes(error.status)) this.#model.refused.add(value);
      throw error;
    });
    this.#stage.counters.recordsAcked++;
    this.#told(log, placed, true);
    if (!this.#isPromised) this.unpromised.push(placed);
    return placed;
  }

  #told(log: PromisedLog, placed: Placed, isNew: boolean): void {
    this.#model.saw(placed);
    if (this.#isPromised && (isNew || placed.offset >= log.end)) log.promise(placed);
  }

  async #read(): Promise<void> {
    const log = this.#prng.pick(this.#model.main);
    if (this.#prng.chance(0.5)) {
      for (const placed of (await read(this.#life, log.name, 3)).records.values())
        this.#told(log, placed, false);
      return;
    }
    const { end } = log;
    const { nextOffset } = await this.#life.logs.confirmedState({ log: log.name });
    const isCurrent = !this.#isPromised || nextOffset >= end;
    demand(
      isCurrent,
      'I13',
      () => `${log.name} was confirmed to end at ${nextOffset}, after ${end} was acked`,
    );
  }

  async #administer(): Promise<void> {
    const [prng, life, model] = [this.#prng, this.#life, this.#model];
    const log = prng.pick(model.main);
    const choice = prng.next(10);
    if (choice < 3) return roll(life, log.name);
    if (choice < 6) {
      log.trimmedTo = Math.max(log.trimmedTo, trim(life, log.name, prng.pick([0, 1, 5, 40])));
    } else if (choice < 7) {
      const { nextOffset } = await life.logs.state({ log: log.name });
      await life.logs.putPosition({ log: log.name }, POSITION, nextOffset, NONE);
      if (this.#isPromised) log.position = Math.max(log.position, nextOffset);
    } else if (choice < 8) {
      const retainBytes = RETAIN_BYTES_MIN + ++model.serial;
      await life.logs.alter({ log: log.name }, { retainBytes });
      if (this.#isPromised) log.retainBytes = Math.max(log.retainBytes, retainBytes);
    } else {
      await this.#changeSideLog();
    }
  }

  async #changeSideLog(): Promise<void> {
    const { side } = this.#model;
    const { logs, node } = this.#life;
    const log = this.#prng.pick([undefined, ...side.slice(-2)]);
    if (log === undefined) {
      if (side.length === SIDE_LOGS_MAX) return;
      side.push(new PromisedLog(`side-${side.length}`));
      return this.#create(side.at(-1)!);
    }
    const [deleted] = node.directory.listDeleted(log.name).filter(({ name }) => name === log.name);
    if (node.directory.find(log.name) !== null)
      await this.#change(log, false, () => logs.delete({ log: log.name }));
    else if (deleted !== undefined && this.#model.isStrict && deleted.uid === log.records.at(-1)?.uid) {
      await this.#change(log, true, () => node.directory.undelete(log.name, deleted.uid));
    }
  }

  async #create(log: PromisedLog): Promise<void> {
    if (this.#life.node.directory.find(log.name) !== null) return;
    const durability = log.name === 'quick' ? Durability.MEMORY : Durability.FSYNC;
    await this.#change(log, true, () =>
      this.#life.logs.create(log.name, { ...DEFAULT_SETTINGS, durability }),
    );
  }

  async #change(log: PromisedLog, exists: boolean, request: () => Promise<unknown>): Promise<void> {
    const changes = ++log.changes;
    log.exists = null;
    log.changedAtMs = this.#stage.nowMs;
    await request();
    if (this.#isPromised && changes === log.changes) log.exists = exists;
  }

  async #unlessRefused<T>(call: () => Promise<T>): Promise<T | null> {
    try {
      return await call();
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      const hasEnded = Boolean(this.#life.owner?.fencedReason) || this.#life.isStopping;
      if (!hasEnded && !EXPECTED.includes(error.status)) throw error;
      this.#stage.counters.ended('request', error.status);
      return null;
    }
  }
}
