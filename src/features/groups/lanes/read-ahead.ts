// Reads a group's unopened jobs in log order, a slice at a time, and sorts them into lanes. It writes nothing.
import { type GroupRows, NO_KEY } from '../../../replica/modules/groups/group-rows.ts';
import type { Chunk } from '../../../replica/records/chunk.ts';
import { READ_AHEAD_SIZE } from '../../../replica/records/log-records.ts';
import { ProtocolError } from '../../../wire/errors.ts';
import { ReadAheadPause } from '../../../wire/groups/lanes.ts';
import type { Leader } from '../leader.ts';
import { READ_AGAIN_MS, type ReadFailures } from '../read-failures.ts';
import { keyHashOf } from '../records.ts';
import type { Lanes } from './lanes.ts';

/** A slice ends after this many jobs or bytes, so that other requests wait for a few milliseconds at most. */
const SLICE_JOBS_MAX = 8_192;
const SLICE_SIZE_MAX = 4 * 1024 * 1024;

export class ReadAhead {
  /** The limit that ended the last slice. */
  pause: ReadAheadPause = ReadAheadPause.NONE;
  /** True while the next slice waits for a read or for its turn of the event loop. */
  isPending = false;
  readonly #leader: Leader;
  readonly #group: GroupRows;
  readonly #lanes: Lanes;
  readonly #failures: ReadFailures;
  readonly #dispatch: () => void;
  #accountedBytes = 0;
  #readAtMs = 0;
  #isEnded = false;

  /** `dispatch` is called when the next slice can run. */
  constructor(leader: Leader, group: GroupRows, lanes: Lanes, failures: ReadFailures, dispatch: () => void) {
    this.#leader = leader;
    this.#group = group;
    this.#lanes = lanes;
    this.#failures = failures;
    this.#dispatch = dispatch;
  }

  /** True if the log has unopened jobs that are not in the lanes. */
  get isBehind(): boolean {
    return this.#group.nextUnopened(this.#lanes.readTo) < this.#leader.replica.overlay.nextOffset;
  }

  /** Runs one slice. Returns false if it added no job. */
  advance(): boolean {
    if (this.isPending || this.#leader.nowMs < this.#readAtMs) return false;
    const { readTo } = this.#lanes;
    this.pause = this.#readSlice();
    this.reportMemory();
    return this.#lanes.readTo > readTo;
  }

  reportMemory(): void {
    const bytes = this.#isEnded ? 0 : this.#lanes.bytes;
    this.#leader.laneMemory.bytes += bytes - this.#accountedBytes;
    this.#accountedBytes = bytes;
  }

  end(): void {
    this.#isEnded = true;
    this.reportMemory();
  }

  #readSlice(): ReadAheadPause {
    const { records, replica, context, laneMemory } = this.#leader;
    const lanes = this.#lanes;
    const { tracksKeys } = this.#group;
    const { nextOffset } = replica.overlay;
    const bytesMax = laneMemory.limitFor(this.#accountedBytes);
    let chunk: Chunk | null = null;
    for (let jobs = 0, size = 0; jobs < SLICE_JOBS_MAX; jobs++) {
      const offset = this.#group.nextUnopened(lanes.readTo);
      if (offset >= nextOffset) return ReadAheadPause.NONE;
      if (lanes.bytes >= bytesMax) return ReadAheadPause.MEMORY;
      if (tracksKeys && (chunk === null || offset >= chunk.end)) {
        if (size >= SLICE_SIZE_MAX) break;
        chunk = records.peekChunk(offset, READ_AHEAD_SIZE);
        if (chunk === null) {
          this.#resumeAfter(this.#load(offset));
          return ReadAheadPause.NONE;
        }
        this.#failures.succeeded(offset);
        size += chunk.bytes;
      }
      const pause = lanes.add(offset, chunk === null ? NO_KEY : keyHashOf(chunk.at(offset)));
      if (pause !== ReadAheadPause.NONE) return pause;
    }
    this.#resumeAfter(context.yieldTurn());
    return ReadAheadPause.NONE;
  }

  async #load(offset: number): Promise<void> {
    try {
      await this.#leader.records.loadChunk(offset, READ_AHEAD_SIZE);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.#readAtMs = this.#leader.nowMs + READ_AGAIN_MS;
      this.#failures.failed(offset, error.message);
    }
  }

  #resumeAfter(step: Promise<void>): void {
    this.isPending = true;
    void step.then(() => {
      this.isPending = false;
      if (!this.#isEnded) this.#dispatch();
    });
  }
}
