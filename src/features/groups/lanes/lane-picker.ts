// Picks the jobs for a claim from a group's lanes. A job gets its row only when its record is in memory and fits
// the claim.
import { type Row, usesFairness } from '../../../replica/modules/groups/group-rows.ts';
import type { StoredRecord } from '../../../replica/records/chunk.ts';
import { READ_AHEAD_SIZE } from '../../../replica/records/log-records.ts';
import type { KeyLimit } from '../../../wire/groups/groups.ts';
import type { Claimant } from '../dispatcher.ts';
import { mayCrashWorker } from '../isolation.ts';
import type { JobQueue } from '../job-queue.ts';
import { type Leader, roomUnder } from '../leader.ts';
import type { ReadFailures } from '../read-failures.ts';
import { claimedSizeOf, type Picked, type RecordLookup } from '../records.ts';
import { JobLane } from './lane.ts';
import { type Candidate, type Lanes, offsetOf } from './lanes.ts';
import { Prefetcher } from './prefetcher.ts';
import { ReadAhead } from './read-ahead.ts';

/** Up to this many lanes use large reads, because the record cache can keep a chunk for each. */
const SEQUENTIAL_LANES_MAX = 16;
const SCATTERED_READ_SIZE = 64 * 1024;

/** The parts of the dispatcher that the picker uses. */
interface PickerHost {
  readonly schedule: JobQueue;
  readonly readFailures: ReadFailures;
  dispatch(): void;
  recordOf(row: Row): RecordLookup;
  read(offset: number, load: () => Promise<unknown>, failed: (againMs: number) => void): void;
}

interface PickedJob {
  readonly offset: number;
  readonly key: number;
  readonly record: StoredRecord;
}

export class LanePicker {
  readonly lanes: Lanes;
  readonly readAhead: ReadAhead;
  readonly #leader: Leader;
  readonly #host: PickerHost;
  readonly #prefetcher: Prefetcher;
  #ranOutOfJobs = false;

  constructor(leader: Leader, lanes: Lanes, host: PickerHost) {
    this.#leader = leader;
    this.lanes = lanes;
    this.#host = host;
    this.#prefetcher = new Prefetcher(leader, lanes);
    this.readAhead = new ReadAhead(leader, host.schedule.group, lanes, host.readFailures, host.dispatch);
  }

  /** True if a claim of the current dispatch found no job, but reading ahead may still find one. */
  get isSearching(): boolean {
    return this.#ranOutOfJobs && this.readAhead.isPending;
  }

  /** True if the group reads ahead without a claim. A group without fairness settings reads only on demand. */
  get isEager(): boolean {
    return usesFairness(this.lanes.fairness);
  }

  /** Call this at the start of each dispatch. */
  prepare(): void {
    this.#ranOutOfJobs = false;
    this.lanes.resume(this.#leader.nowMs);
    if (this.isEager) this.readAhead.advance();
    this.readAhead.reportMemory();
  }

  end(): void {
    this.readAhead.end();
    this.#prefetcher.end();
  }

  /**
   * Picks up to `share` jobs. The further jobs of a key in a FIFO receive do not count against the share. A suspect
   * job is the only job of its claim.
   */
  pick(claim: Claimant, maxRecords: number, share: number): Picked[] {
    const { worker, maxBytes, isReceive, keyLimits, below = Infinity } = claim;
    const { schedule } = this.#host;
    const { group, slots } = schedule;
    // No lane has a canceled job, so no pick would move the group past the ones at the end of the log.
    schedule.skipCanceled();
    const picked: PickedJob[] = [];
    const unopened: PickedJob[] = [];
    let rowsLeft = roomUnder(this.#leader.inFlightLimit(group));
    let shareLeft = share;
    let bytes = 0;
    const isIdle = slots.isolated.size > 0 && slots.holdings.isIdle(worker.id);
    while (picked.length < maxRecords) {
      const last = isReceive && group.settings.byKey ? picked.at(-1) : undefined;
      const follower = last === undefined ? undefined : this.#follower(last, below, rowsLeft > 0);
      const mayIsolate = isIdle && picked.length === 0;
      const candidate = follower ?? (shareLeft > 0 ? this.#next(below, rowsLeft > 0, mayIsolate) : undefined);
      if (candidate === undefined) break;
      if (keyLimits !== undefined && isAtLimit(candidate.key, keyLimits, picked)) {
        if (follower !== undefined) break;
        this.lanes.hide(candidate.key);
        continue;
      }
      const isUnopened = candidate instanceof JobLane;
      const isAlone =
        follower === undefined && !isUnopened && mayCrashWorker(candidate) && group.config.controls.isolation;
      if (isAlone && picked.length > 0) break;
      const record = isUnopened ? this.#firstRecordOf(candidate) : this.#host.recordOf(candidate);
      if (isUnopened) rowsLeft--;
      if (record === 'later') break;
      if (record === 'never') continue;
      bytes += claimedSizeOf(record);
      if (bytes > maxBytes && picked.length > 0) break;
      if (follower === undefined) shareLeft--;
      const job = { offset: offsetOf(candidate), key: candidate.key, record };
      picked.push(job);
      if (isUnopened) {
        schedule.pickUnopened(candidate);
        unopened.push(job);
        this.#prefetcher.countJob(record);
      } else {
        schedule.pick(candidate, worker.id);
        if (isAlone) break;
      }
    }
    if (keyLimits !== undefined) this.lanes.showHidden();
    if (unopened.length > 0) schedule.openPicked(unopened, worker.id);
    return picked.map(({ offset, record }) => ({ row: group.get(offset)!, record }));
  }

  #next(below: number, mayOpen: boolean, isWorkerIdle: boolean): Candidate | undefined {
    const { schedule } = this.#host;
    const repeated = schedule.isTurnOfRepeated ? schedule.nextRepeated(below) : undefined;
    if (repeated !== undefined) return repeated;
    if (!mayOpen) {
      const row = schedule.nextReady;
      return row !== undefined && row.offset < below ? row : schedule.nextRepeated(below);
    }
    let candidate: Candidate | undefined;
    do {
      candidate = this.lanes.next(below, isWorkerIdle);
      if (candidate !== undefined && !this.#overtakesUnread(candidate)) return candidate;
      if (this.lanes.readTo >= below) return schedule.nextRepeated(below);
    } while (this.readAhead.advance());
    this.#ranOutOfJobs = true;
    return (this.readAhead.isPending ? undefined : candidate) ?? schedule.nextRepeated(below);
  }

  /** Whether a group that delivers in log order has a lower skipped job that is not in the lanes yet. */
  #overtakesUnread(candidate: Candidate): boolean {
    const { fairness, readTo } = this.lanes;
    if (fairness.fair || offsetOf(candidate) < readTo) return false;
    return this.#host.schedule.group.nextUnopened(readTo) < offsetOf(candidate);
  }

  #follower({ offset, key }: PickedJob, below: number, mayOpen: boolean): Candidate | undefined {
    const { schedule } = this.#host;
    const row = schedule.group.get(offset);
    const next = (row && schedule.nextOfKey(row)) ?? (mayOpen ? this.lanes.follower(key) : undefined);
    return next !== undefined && offsetOf(next) < below ? next : undefined;
  }

  #firstRecordOf(lane: JobLane): RecordLookup {
    const { records } = this.#leader;
    const { lanes } = this;
    const offset = offsetOf(lane);
    const copied = this.#prefetcher.get(offset);
    if (copied !== null) return copied;
    const readSize = lanes.waitingLanes <= SEQUENTIAL_LANES_MAX ? READ_AHEAD_SIZE : SCATTERED_READ_SIZE;
    const chunk = records.peekChunk(offset, readSize);
    if (chunk === null) {
      const postpone = (againMs: number): void => lanes.postpone(lane.key, againMs);
      const load = (): Promise<unknown> => {
        this.#prefetcher.countRead();
        return records.loadChunk(offset, readSize);
      };
      this.#host.read(offset, load, postpone);
      return 'later';
    }
    this.#host.readFailures.succeeded(offset);
    const record = chunk.at(offset);
    if (record.fault !== '') {
      this.#host.schedule.abandonUnopened(lane, record.fault);
      return 'never';
    }
    return record;
  }
}

function isAtLimit(key: number, limits: readonly KeyLimit[], picked: readonly PickedJob[]): boolean {
  const limit = limits.find(({ keyHash }) => keyHash === key);
  return limit !== undefined && picked.filter((job) => job.key === key).length >= limit.maxRecords;
}
