// Lists the keys of a group that have the most unfinished jobs. Lanes store only hashes, so each listed key is read
// from one of its records.
import { unpooled } from '../../../wire/bytes.ts';
import { NO_KEY } from '../../../replica/modules/groups/group-rows.ts';
import type { StoredRecord } from '../../../replica/records/chunk.ts';
import { READ_ONE_SIZE } from '../../../replica/records/log-records.ts';
import { ProtocolError } from '../../../wire/errors.ts';
import { RowState } from '../../../wire/groups/groups.ts';
import { LANE_KEY_SIZE_MAX, LANES_SHOWN_MAX, type LaneInfo } from '../../../wire/groups/lanes.ts';
import type { Dispatcher } from '../dispatcher.ts';
import type { Leader } from '../leader.ts';
import { keyOf } from '../records.ts';

interface LaneSize {
  readonly hash: number;
  /** The offset of any job of the lane. */
  offset: number;
  waiting: number;
  running: number;
}

export class LargestLanes {
  readonly #leader: Leader;
  readonly #dispatcher: Dispatcher;
  /** The keys of the previous list, by hash. */
  #keys = new Map<number, Buffer | null>();

  constructor(leader: Leader, dispatcher: Dispatcher) {
    this.#leader = leader;
    this.#dispatcher = dispatcher;
  }

  /** Omits a lane whose key cannot be read. */
  async list(): Promise<LaneInfo[]> {
    if (!this.#dispatcher.group.tracksKeys) return [];
    const sizes = this.#largest();
    const keys = await Promise.all(sizes.map((size) => this.#keyOf(size)));
    this.#keys = new Map(sizes.map(({ hash }, at) => [hash, keys[at] ?? null]));
    return sizes.flatMap(({ hash, waiting, running }, at) => {
      const key = keys[at] ?? null;
      return key === null && hash !== NO_KEY ? [] : { key, waiting, running };
    });
  }

  #largest(): LaneSize[] {
    const { group, schedule } = this.#dispatcher;
    schedule.noticeTrims();
    const top: { hash: number; size: number }[] = [];
    for (const [hash, size] of schedule.slots.jobsByKey()) {
      if (size <= (top[LANES_SHOWN_MAX - 1]?.size ?? 0)) continue;
      top.splice(top.findLastIndex((other) => other.size >= size) + 1, 0, { hash, size });
      top.splice(LANES_SHOWN_MAX);
    }
    const sizes = new Map<number, LaneSize>();
    for (const { hash, size } of top) {
      const offset = schedule.slots.lanes?.get(hash)?.unopened?.first ?? 0;
      sizes.set(hash, { hash, offset, waiting: size, running: 0 });
    }
    for (const { key, offset, state } of group.rows()) {
      const size = sizes.get(key);
      if (size === undefined) continue;
      // The highest offset is the least likely to be trimmed.
      size.offset = Math.max(size.offset, offset);
      if (state !== RowState.HELD) continue;
      size.waiting--;
      size.running++;
    }
    return [...sizes.values()];
  }

  async #keyOf({ hash, offset }: LaneSize): Promise<Buffer | null> {
    const known = this.#keys.get(hash) ?? null;
    if (known !== null || hash === NO_KEY) return known;
    const record = await this.#recordAt(offset);
    const key = record === null ? null : keyOf(record);
    // The extra byte tells the codec that the key is truncated.
    return key === null ? null : unpooled(key.subarray(0, LANE_KEY_SIZE_MAX + 1));
  }

  /** Does not wait for the dead-letter log, which may be unreachable. */
  async #recordAt(offset: number): Promise<StoredRecord | null> {
    const { group, letters } = this.#dispatcher;
    const row = group.get(offset);
    try {
      return (row && letters.peek(row)) ?? (await this.#leader.records.load(offset, READ_ONE_SIZE));
    } catch (error) {
      if (error instanceof ProtocolError) return null;
      throw error;
    }
  }
}
