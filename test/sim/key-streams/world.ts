// A simulation run with streams under a key. Many producers append and retry, readers follow, and streams are closed,
// deleted, expired and trimmed, while nodes crash and caches are evicted. After a final power cut, every response is
// checked against the log.
import { buildBatch } from '../../../src/wire/batch.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import { NONE } from '../../../src/wire/limits.ts';
import * as messages from '../../../src/wire/messages.ts';
import { SET_KEY_INDEX } from '../../../src/wire/operations/keys.ts';
import { Op } from '../../../src/wire/ops.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { App } from '../delivery/app.ts';
import { Installation, Stage } from '../delivery/stage.ts';
import type { WorldResult } from '../world.ts';
import { StreamClients } from './clients.ts';
import { StreamHistory } from './history.ts';

const PRODUCER_COUNT = 10;
const READER_COUNT = 4;

export class KeyStreamWorld {
  readonly scheduler;
  readonly #stage: Stage;
  readonly #site: Installation;
  readonly #admin: App;
  readonly #clients: StreamClients;

  constructor(seed: number, lines: ((line: string) => void) | null) {
    const stage = new Stage(seed, lines);
    const { prng } = stage;
    this.#stage = stage;
    this.scheduler = stage.scheduler;
    this.#site = new Installation(stage, 'n', prng.pick([1, 3, 3, 3, 5]));
    this.#admin = new App(stage, 'admin', this.#site.nodes);
    this.#clients = new StreamClients(stage, new StreamHistory(prng.pick(['complete', 'trimmed'])));
    const limits = { hashBits: 8, tableRowsMax: prng.pick([16, 200, 10_000]) } as const;
    this.#site.onUp = (node) => {
      node.features!.keyIndex.limits = limits;
    };
  }

  run(): Promise<WorldResult> {
    return this.#stage.run(() => this.#play());
  }

  async #play(): Promise<void> {
    const [stage, site, clients] = [this.#stage, this.#site, this.#clients];
    site.start();
    await stage.finish(this.#createLog(), () => 'the log could not be created');
    const apps = [
      ...Array.from({ length: PRODUCER_COUNT }, () => this.#repeat(300, () => clients.produce())),
      ...Array.from({ length: READER_COUNT }, () => this.#repeat(300, () => clients.follow())),
      this.#repeat(4_000, () => clients.closeAndDelete()),
      this.#repeat(2_000, () => clients.followLink()),
      this.#repeat(20_000, () => this.#appendPlainRecord()),
      this.#repeat(stage.prng.pick([20, 20_000]), () => this.#evict()),
    ];
    if (clients.history.log === 'trimmed') apps.push(this.#repeat(3_000, () => this.#trim()));
    site.beginFaults();
    await stage.pass(stage.options.seconds);

    site.heal();
    clients.isStopping = true;
    await stage.finish(Promise.all(apps), () => 'the clients did not finish');
    await stage.finish(clients.checkWakeUp('quiet'), () => 'an append did not wake its reader');
    site.cutPower();
    await stage.finish(this.#readEverything(), () => 'the streams could not be read');
    clients.history.checkAll();
  }

  async #repeat(pauseMsMax: number, step: () => Promise<void> | void): Promise<void> {
    while (!this.#clients.isStopping) {
      await this.#stage.sleep(this.#stage.prng.between(1, pauseMsMax));
      await step()?.catch((error) => this.#stage.failed(error));
    }
  }

  /** With five nodes and three replicas, some nodes forward reads as well as writes. */
  async #createLog(): Promise<void> {
    const { log } = this.#clients.history;
    const replication = this.#site.nodes.length === 5 ? 3 : 0;
    const request = { ...DEFAULT_SETTINGS, log, compressions: 1, replication } as const;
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

  #evict(): void {
    this.#stage.prng.pick(this.#site.nodes).features?.keyStreams.streams?.cache.evictOne();
  }

  async #appendPlainRecord(): Promise<void> {
    const { log } = this.#clients.history;
    const batch = buildBatch([{ key: this.#clients.drawKey(), value: 'plain' }]);
    const request = { log, flags: 0, timeoutMs: 0, expectedOffset: NONE, fence: 0, batch };
    await this.#admin.call(Op.PRODUCE, messages.produceRequest, request, messages.produceResponse);
  }

  /** The checks need the trimmed records too, so they are copied first. */
  async #trim(): Promise<void> {
    const { history } = this.#clients;
    await this.#copyRecords();
    const offset = Math.max(0, history.records.length - this.#stage.prng.pick([0, 20, 200]));
    history.trimmedTo = Math.max(history.trimmedTo, offset);
    await this.#admin.get(Op.TRIM, messages.trimRequest, { log: history.log, offset }, messages.trimResponse);
  }

  async #copyRecords(): Promise<void> {
    const { log, records } = this.#clients.history;
    for (const { offset, key, value } of await this.#admin.readAll(log)) {
      records[offset] ??= { key: String(key), value: value === null ? null : String(value) };
    }
  }

  async #readEverything(): Promise<void> {
    for (let i = 0; i < 10; i++) await this.#clients.readFromStart(this.#clients.drawKey());
    await this.#copyRecords();
  }
}
