// The clients and checks of a compacted log. The keys that begin with `fixed` are written once, and never deleted.
import { ErrorCode } from '../../../src/wire/errors.ts';
import { UNCOMPRESSED_ONLY } from '../../../src/wire/keys.ts';
import * as messages from '../../../src/wire/messages.ts';
import { ENABLE_COMPACTION } from '../../../src/wire/operations/compaction.ts';
import { Op } from '../../../src/wire/ops.ts';
import type { RecordInput } from '../../../src/wire/record.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { demand } from '../core/failure.ts';
import type { App } from '../delivery/app.ts';
import type { Stage } from '../delivery/stage.ts';
import { appending, invoke, tryReadAll } from './requests.ts';

export const TABLE = 'prices';
/** It outlasts the outage. A longer time would make the ages of records too coarse. */
const LONG_MS = 50_000;
const OUTAGE_MS = 16_000;

export class Table {
  readonly #stage: Stage;
  readonly #hub: App;
  readonly #gateway: App;
  #count = 0;

  constructor(stage: Stage, hub: App, gateway: App) {
    this.#stage = stage;
    this.#hub = hub;
    this.#gateway = gateway;
  }

  async create(fixedKeys: number): Promise<void> {
    const request = { ...DEFAULT_SETTINGS, log: TABLE, compressions: UNCOMPRESSED_ONLY };
    await this.#hub.insist(Op.CREATE_LOG, messages.createLogRequest, request, messages.createLogResponse, [
      ErrorCode.LOG_EXISTS,
    ]);
    await invoke(this.#hub, ENABLE_COMPACTION, { log: TABLE, retainMs: this.#stage.prng.pick([1000, 3000]) });
    for (let i = 0; i < fixedKeys; i++) await this.#append([{ key: `fixed${i}`, value: 'x'.repeat(3000) }]);
  }

  /** Keys fall out of use, so a later write does not repair a missed tombstone. */
  write(): Promise<void> {
    const { prng } = this.#stage;
    const count = ++this.#count;
    return this.#append([
      { key: `k${count}`, value: String(count) },
      { key: `k${count - prng.between(0, 40)}`, value: prng.chance(0.7) ? null : String(count) },
    ]);
  }

  async watch(): Promise<void> {
    for (const { key, value } of (await tryReadAll(this.#gateway, TABLE)) ?? [])
      demand(value !== null || !String(key).startsWith('fixed'), 'table', () => `the mirror deleted ${key}`);
  }

  async check(): Promise<void> {
    await this.#expect(await this.#rowsOf(this.#hub));
  }

  /** Lets the hub overtake the mirror and delete a key, while the mirror has a tombstone that awaits a pass. */
  async overtake(cutLink: () => void): Promise<void> {
    for (const app of [this.#hub, this.#gateway]) await this.#retain(app, LONG_MS);
    await this.#append([
      { key: 'old', value: '1' },
      { key: 'none', value: null },
    ]);
    await this.#stage.sleep(1000);
    cutLink();
    await this.#append([{ key: 'old', value: null }]);
    await this.#retain(this.#hub, 1000);
    await this.#stage.sleep(OUTAGE_MS);
    await this.#retain(this.#hub, LONG_MS);
    for (let i = 0; i < 3; i++) await this.#append([{ key: `large${i}`, value: 'x'.repeat(40_000) }]);
  }

  /** Causes a local pass during a load, over the earlier records alone or over the load's too. */
  async compactMirror(includesLoad: boolean): Promise<void> {
    await this.#stage.sleep(includesLoad ? 4000 : 0);
    await this.#retain(this.#gateway, includesLoad ? 1000 : OUTAGE_MS / 2);
    await this.#stage.sleep(4000);
    await this.#retain(this.#gateway, LONG_MS);
  }

  /** The hub's log is recreated empty, which must not change the mirror. */
  async checkReplacement(): Promise<void> {
    const rows = await this.#rowsOf(this.#gateway);
    await this.#hub.insist(Op.DELETE_LOG, messages.deleteLogRequest, { log: TABLE }, messages.emptyResponse, [
      ErrorCode.LOG_NOT_FOUND,
    ]);
    await this.create(0);
    await this.#stage.sleep(8000);
    await this.#expect(rows);
  }

  async #retain(app: App, retainMs: number): Promise<void> {
    await invoke(app, ENABLE_COMPACTION, { log: TABLE, retainMs });
  }

  async #expect(expected: Set<string>): Promise<void> {
    const rows = await this.#rowsOf(this.#gateway);
    const wrong = [...rows, ...expected].filter((row) => rows.has(row) !== expected.has(row));
    demand(wrong.length === 0, 'table', () => `the mirror differs in ${wrong.slice(0, 5)}`);
  }

  async #rowsOf(app: App): Promise<Set<string>> {
    for (; ; await this.#stage.sleep(100)) {
      const records = await tryReadAll(app, TABLE);
      if (records === null) continue;
      const latest = new Map(records.map(({ key, value }) => [String(key), value]));
      return new Set([...latest].flatMap(([key, value]) => (value ? `${key}=${value.subarray(0, 9)}` : [])));
    }
  }

  async #append(records: RecordInput[]): Promise<void> {
    await this.#hub.get(
      Op.PRODUCE,
      messages.produceRequest,
      appending(TABLE, records),
      messages.produceResponse,
    );
  }
}
