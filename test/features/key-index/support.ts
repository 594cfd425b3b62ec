// One simulated node with an indexed log, driven through the typed service.
import type { KeyIndex } from '../../../src/features/key-index/key-index.ts';
import type { IndexLimits } from '../../../src/features/key-index/limits.ts';
import type { LogReplica } from '../../../src/replica/replica.ts';
import { buildBatch } from '../../../src/wire/batch.ts';
import { ProtocolError } from '../../../src/wire/errors.ts';
import type { FetchKeyRequest } from '../../../src/wire/keys.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { APPEND_IF, FETCH_KEY, SET_KEY_INDEX } from '../../../src/wire/operations/keys.ts';
import type { RecordInput } from '../../../src/wire/record.ts';
import { ensureKeyedLog } from '../../../src/wire/session/keyed-logs.ts';
import type { Logs } from '../../../src/wire/session/logs.ts';
import { NO_NOTE } from '../../../src/wire/streams/stream.ts';
import { World } from '../../replica/support.ts';

export const LOG = 'orders';
/** Tiny tables and an 8-bit hash, so that a few hundred records cause runs, merges and collisions. */
export const SMALL: Partial<IndexLimits> = { hashBits: 8, tableRowsMax: 16 };

type WorldOptions = NonNullable<Parameters<typeof World.start>[0]>;

export class KeyedNode {
  world: World;
  /**
   * Set this to read compressed batches. A real thread unpacks them, so a request could time out in simulated
   * time before that thread has run.
   */
  isClockStopped = false;
  readonly #limits: Partial<IndexLimits>;

  private constructor(world: World, limits: Partial<IndexLimits>) {
    this.world = world;
    this.#limits = limits;
    world.features.keyIndex.limits = limits;
  }

  /** The node has no tail cache, so reads go to the segment files. */
  static async start(limits = SMALL, options: WorldOptions = {}): Promise<KeyedNode> {
    const node = new KeyedNode(await World.start({ cacheBytes: 0, ...options }), limits);
    await node.use((logs) => ensureKeyedLog(logs, LOG));
    return node;
  }

  /** Continues on a world that was restarted or has crashed. */
  async continueIn(next: Promise<World>): Promise<void> {
    this.world = await next;
    this.world.features.keyIndex.limits = this.#limits;
  }

  replica(log = LOG): LogReplica {
    return this.world.service.find(log, null)!.here!.replica!;
  }

  index(log = LOG): KeyIndex {
    return this.replica(log).derived as KeyIndex;
  }

  /** The paths of the index files. */
  async files(log = LOG): Promise<string[]> {
    const folder = `${this.replica(log).log.directory}/keys`;
    const { disk } = this.world;
    return (await disk.exists(folder)) ? (await disk.list(folder)).map((name) => `${folder}/${name}`) : [];
  }

  /** Runs `work` to its end. Simulated time passes only if the work waits for it. */
  async use<T>(work: (logs: Logs) => Promise<T>): Promise<T> {
    const logs = this.world.service.open({ name: 'app', mechanism: 'local', admin: true });
    let isDone = false;
    const working = work(logs).finally(() => (isDone = true));
    working.catch(() => {});
    while (this.isClockStopped && !isDone) await this.world.settle();
    for (let round = 0; !isDone; round++) {
      if (round > 100) throw new Error('the request got no response');
      await (round < 20 ? this.world.settle() : this.world.advance(1_000));
    }
    logs.end();
    return working;
  }

  /** Enables or disables the index, and lets the node react. */
  async setIndex(isEnabled: boolean): Promise<void> {
    await this.use((logs) => logs.invoke(SET_KEY_INDEX, { log: LOG, enabled: isEnabled ? 1 : 0 }));
    await this.world.advance(1_000);
  }

  /** Appends each list of records as one batch, without conditions. */
  async produce(batches: readonly (readonly RecordInput[])[], log = LOG): Promise<void> {
    await this.use(async (logs) => {
      for (const records of batches) {
        await logs.append({ log }, { batch: buildBatch(records), note: NO_NOTE, expectedOffset: NONE });
      }
    });
  }

  /** Returns the offsets of one page and its `nextOffset`, as in `1,4 to 9`, or the name of the error. */
  read(key: string, fields: Partial<FetchKeyRequest> = {}): Promise<string> {
    const request = {
      log: LOG,
      key: Buffer.from(key),
      flags: 0,
      from: NONE,
      maxRecords: 0,
      maxBytes: 0,
      ...fields,
    };
    return this.use((logs) => logs.invoke(FETCH_KEY, request)).then(
      ({ records, nextOffset }) => `${records.map(({ offset }) => offset).join(',')} to ${nextOffset}`,
      nameOf,
    );
  }

  /** Appends a record for the first key. Returns `stored at N`, `duplicate of N` or the error. */
  appendIf(since: Record<string, number>, appendId = 0): Promise<string> {
    return this.use((logs) => appendIf(logs, since, appendId));
  }
}

export function appendIf(logs: Logs, since: Record<string, number>, appendId = 0): Promise<string> {
  const conditions = Object.entries(since).map(([key, offset]) => ({ key: Buffer.from(key), since: offset }));
  const batch = buildBatch([{ key: conditions[0]!.key, value: 'conditional' }]);
  return logs
    .invoke(APPEND_IF, { log: LOG, appendId, fence: 0, conditions, batch })
    .then(({ flags, baseOffset }) => `${flags === 0 ? 'stored at' : 'duplicate of'} ${baseOffset}`, nameOf);
}

/** `count` batches of one record each. The record at offset N has the key `k${N % keyCount}`. */
export function cycling(count: number, keyCount: number, value = 'v'): RecordInput[][] {
  return Array.from({ length: count }, (_, offset) => [{ key: `k${offset % keyCount}`, value }]);
}

function nameOf(error: unknown): string {
  if (!(error instanceof ProtocolError)) throw error;
  const { conflict } = error.detail;
  return conflict === undefined ? error.code : `${error.code} ${conflict.condition} at ${conflict.offset}`;
}
