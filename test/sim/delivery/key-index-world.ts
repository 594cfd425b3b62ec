// A simulation run with key indexes: apps read, follow and conditionally append keys, while nodes crash,
// disks fill up and index files are deleted or corrupted. The hash has 8 bits and the tables are tiny, so collisions,
// runs and merges are frequent. After a final power cut, every response is checked against the log.
import { buildBatch } from '../../../src/wire/batch.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import { FETCH_KEY_LAST, FETCH_KEY_LINEARIZABLE, type KeyCondition } from '../../../src/wire/keys.ts';
import { NONE } from '../../../src/wire/limits.ts';
import * as messages from '../../../src/wire/messages.ts';
import { APPEND_IF, FETCH_KEY, SET_KEY_INDEX } from '../../../src/wire/operations/keys.ts';
import { Op, PRODUCE_DUPLICATE } from '../../../src/wire/ops.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import type { WorldResult } from '../world.ts';
import { App } from './app.ts';
import { type Append, checkHistory, type KeyHistory, describeRecord } from './key-index-checks.ts';
import { damageIndexFile } from './key-index-damage.ts';
import { Follower } from './key-index-follower.ts';
import { Installation, Stage } from './stage.ts';

const KEY_COUNT = 300;
const HOT_KEY_COUNT = 3;
const { KEY_CHANGED, OFFSET_OUT_OF_RANGE } = ErrorCode;

export class KeyIndexWorld {
  readonly scheduler;
  readonly #stage: Stage;
  readonly #site: Installation;
  readonly #admin: App;
  /** The second log is trimmed from time to time. */
  readonly #logs: readonly KeyHistory[] = ['accounts', 'trimmed'].map((log) => ({
    log,
    records: [],
    reads: [],
    appends: [],
    ackedEnd: 0,
  }));
  #appendCount = 0;
  #isStopping = false;

  constructor(seed: number, lines: ((line: string) => void) | null) {
    const stage = new Stage(seed, lines);
    this.#stage = stage;
    this.scheduler = stage.scheduler;
    this.#site = new Installation(stage, 'n', stage.prng.pick([1, 3, 3, 3, 5]));
    this.#admin = new App(stage, 'admin', this.#site.nodes);
    const limits = {
      hashBits: 8,
      tableRowsMax: stage.prng.pick([1, 4, 16, 200]),
      memoryBytes: stage.prng.pick([16_384, 1 << 20]),
      blockCacheBytes: stage.prng.pick([0, 20_000, 1 << 20]),
      recordCacheBytes: stage.prng.pick([0, 2_000, 1 << 20]),
    } as const;
    this.#site.onUp = (node) => {
      node.features!.keyIndex.limits = limits;
    };
  }

  run(): Promise<WorldResult> {
    return this.#stage.run(() => this.#play());
  }

  async #play(): Promise<void> {
    const [stage, site] = [this.#stage, this.#site];
    const appOf = (name: string): App => new App(stage, name, site.nodes);
    site.start();
    await stage.finish(this.#setUp(), () => 'the logs could not be created');
    const followers = ['f', 'g']
      .map(appOf)
      .flatMap((app) =>
        this.#logs.map((history) => new Follower(stage, app, history, () => this.#drawKey())),
      );
    const apps = ['a', 'b', 'c', 'd'].map((name) => this.#runApp(appOf(name)));
    apps.push(this.#producePlainly(appOf('bulk')), this.#trim(), this.#damageIndexFiles());
    apps.push(...followers.map((follower) => follower.run(() => this.#isStopping)));
    site.beginFaults();
    await stage.pass(stage.options.seconds);

    site.heal();
    this.#isStopping = true;
    await stage.finish(Promise.all(apps), () => 'the apps did not finish');
    await stage.finish(
      Promise.all(followers.map((follower) => follower.checkWakeUp(this.#admin))),
      () => 'a follower did not get its record',
    );
    site.cutPower();
    for (const history of this.#logs) {
      await stage.finish(this.#readEverything(history), () => 'the log could not be read');
      checkHistory(history);
    }
  }

  async #setUp(): Promise<void> {
    for (const { log } of this.#logs) {
      const request = { ...DEFAULT_SETTINGS, log, compressions: 1, replication: this.#replication() };
      const { createLogRequest, createLogResponse } = messages;
      await this.#admin.insist(Op.CREATE_LOG, createLogRequest, request, createLogResponse, [
        ErrorCode.LOG_EXISTS,
      ]);
      await this.#admin.get(
        SET_KEY_INDEX.op,
        SET_KEY_INDEX.request,
        { log, enabled: 1 },
        SET_KEY_INDEX.response,
      );
    }
  }

  /** With five nodes and three replicas, some nodes have to forward reads as well as appends. */
  #replication(): 0 | 3 {
    return this.#site.nodes.length === 5 ? 3 : 0;
  }

  #drawKey(): string {
    const { prng } = this.#stage;
    return `k${prng.next(prng.chance(0.5) ? HOT_KEY_COUNT : KEY_COUNT)}`;
  }

  /** Reads one or two keys and appends on the condition that they are unchanged, or claims a key as new. */
  async #runApp(app: App): Promise<void> {
    const { prng } = this.#stage;
    const pauseMsMax = prng.pick([20, 200]);
    while (!this.#isStopping) {
      const history = prng.pick(this.#logs);
      const conditions: KeyCondition[] = [];
      for (const key of new Set([this.#drawKey(), this.#drawKey()].slice(prng.next(2)))) {
        const since = prng.chance(0.2) ? 0 : await this.#read(app, history, key);
        conditions.push({ key: Buffer.from(key), since });
      }
      await this.#append(app, history, conditions);
      await this.#stage.sleep(prng.next(pauseMsMax));
    }
  }

  /** Returns the offset for a condition on the key. */
  async #read(app: App, history: KeyHistory, key: string, from = NONE): Promise<number> {
    const { prng } = this.#stage;
    const [isLast, isLinearizable] = [prng.chance(0.5), prng.chance(0.3)];
    const flags = (isLast ? FETCH_KEY_LAST : 0) | (isLinearizable ? FETCH_KEY_LINEARIZABLE : 0);
    const limits = { maxRecords: prng.pick([0, 0, 0, 3]), maxBytes: 0 };
    // Most other reads are the libraries' default, and the rest accept stale data.
    const current = !isLinearizable && history.reads.length % 3 !== 0 ? (true as const) : undefined;
    const request = { log: history.log, key: Buffer.from(key), flags, from, current, ...limits };
    const { ackedEnd } = history;
    const outcome = await app.insist(Op.FETCH_KEY, FETCH_KEY.request, request, FETCH_KEY.response, [
      OFFSET_OUT_OF_RANGE,
    ]);
    if (!outcome.ok) return this.#read(app, history, key, outcome.error.detail.range!.logStart);
    const { records, nextOffset, committedEnd } = outcome.value;
    const found = records.map(describeRecord);
    const endMin = isLinearizable || (current && nextOffset === committedEnd) ? ackedEnd : 0;
    history.reads.push({ key, from: Math.max(0, from), isLast, found, nextOffset, committedEnd, endMin });
    return nextOffset;
  }

  /** Some requests are sent again later although they have had a response, as after a lost connection. */
  async #append(app: App, history: KeyHistory, conditions: KeyCondition[]): Promise<void> {
    const { prng, counters } = this.#stage;
    const appendId = ++this.#appendCount;
    const value = `append-${appendId}`;
    const written = conditions.slice(0, prng.between(1, conditions.length));
    const batch = buildBatch(written.map(({ key }) => ({ key, value })));
    const request = { log: history.log, appendId, fence: 0, conditions, batch };
    const append: Append = { value, conditions, recordCount: written.length, responses: [] };
    history.appends.push(append);
    for (let sendings = prng.chance(0.2) ? 2 : 1; sendings > 0; sendings--) {
      const refusals = [KEY_CHANGED, OFFSET_OUT_OF_RANGE];
      const outcome = await app.insist(
        Op.APPEND_IF,
        APPEND_IF.request,
        request,
        APPEND_IF.response,
        refusals,
      );
      if (outcome.ok) {
        const isDuplicate = outcome.value.flags === PRODUCE_DUPLICATE;
        append.responses.push({ storedAt: outcome.value.baseOffset, isDuplicate });
        history.ackedEnd = Math.max(history.ackedEnd, outcome.value.nextOffset);
        if (!isDuplicate) counters.recordsAcked++;
      } else if (outcome.code === KEY_CHANGED) {
        append.responses.push({ conflict: outcome.error.detail.conflict! });
      }
      if (sendings > 1) await this.#stage.sleep(prng.next(500));
    }
  }

  /** Keyed records count however they were appended. These requests are not retried. */
  async #producePlainly(app: App): Promise<void> {
    const { prng } = this.#stage;
    for (let number = 0; !this.#isStopping; number++) {
      const records = Array.from({ length: prng.between(1, 12) }, () => ({
        key: prng.chance(0.1) ? null : `k${prng.between(HOT_KEY_COUNT - 1, KEY_COUNT)}`,
        value: `plain-${number}`.padEnd(prng.chance(0.02) ? 5_000 : 0),
      }));
      const fields = { flags: 0, timeoutMs: 0, expectedOffset: NONE, fence: 0, batch: buildBatch(records) };
      const request = { log: prng.pick(this.#logs).log, ...fields };
      await app.call(Op.PRODUCE, messages.produceRequest, request, messages.produceResponse);
      await this.#stage.sleep(prng.next(150));
    }
  }

  /** The checks need the trimmed records too, so they are copied first. */
  async #trim(): Promise<void> {
    const { prng } = this.#stage;
    const history = this.#logs[1]!;
    while (!this.#isStopping) {
      await this.#stage.sleep(prng.between(1_000, 5_000));
      await this.#copyRecords(history);
      const request = { log: history.log, offset: Math.max(0, history.records.length - prng.next(100)) };
      await this.#admin.get(Op.TRIM, messages.trimRequest, request, messages.trimResponse);
    }
  }

  async #copyRecords({ log, records }: KeyHistory): Promise<void> {
    for (const { offset, key, value } of await this.#admin.readAll(log)) {
      records[offset] ??= { key: key === null ? null : String(key), value: String(value) };
    }
  }

  /** The last reads go through the indexes as they are after the power cut. */
  async #readEverything(history: KeyHistory): Promise<void> {
    for (let i = 0; i < 30; i++) await this.#read(this.#admin, history, this.#drawKey());
    await this.#copyRecords(history);
  }

  async #damageIndexFiles(): Promise<void> {
    const { prng } = this.#stage;
    const pauseMsMax = prng.pick([1_000, 20_000]);
    while (!this.#isStopping) {
      await this.#stage.sleep(prng.next(pauseMsMax));
      damageIndexFile(this.#stage, prng.pick(this.#site.nodes), prng.pick(this.#logs).log);
    }
  }
}
