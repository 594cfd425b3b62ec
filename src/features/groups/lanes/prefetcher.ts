// Copies the next records of all lanes in one pass over the log. When many lanes take turns at distant offsets,
// their batches do not fit the record cache, and each job would otherwise read a whole batch. Claims never wait
// for a pass.
import type { StoredRecord } from '../../../replica/records/chunk.ts';
import { READ_AHEAD_SIZE } from '../../../replica/records/log-records.ts';
import { ProtocolError } from '../../../wire/errors.ts';
import type { Leader } from '../leader.ts';
import type { JobLane } from './lane.ts';
import type { Lanes } from './lanes.ts';
import { COPY_OVERHEAD_SIZE, RecordCopies } from './record-copies.ts';

/** A pass starts if this many reads have yielded fewer jobs, and fewer bytes, than the minimum per read. */
const SAMPLE_READS = 8;
const JOBS_PER_READ_MIN = 32;
const BYTES_PER_READ_MIN = 32 * 1024;
/** The copies have room for records that are this much larger than the average so far. */
const SIZE_MARGIN = 1.1;
/** The weight of the latest job in the average size. */
const SIZE_WEIGHT = 1 / 64;
/** A pass yields after this many reads, because a read from memory does not end the turn. */
const READS_PER_TURN = 8;
/** Planning a pass for this many lanes takes about as long as one read. */
const LANES_PER_READ = 100;

export class Prefetcher {
  readonly #leader: Leader;
  readonly #lanes: Lanes;
  #sample = { reads: 0, jobs: 0 };
  #recordSize = 0;
  /** The jobs to pick before another pass may start. Passes that do not help thus cost one read per job at most. */
  #jobsBeforePass = 0;
  #isRunning = false;

  constructor(leader: Leader, lanes: Lanes) {
    this.#leader = leader;
    this.#lanes = lanes;
  }

  get(offset: number): StoredRecord | null {
    return this.#leader.laneMemory.copies.get(this)?.get(offset) ?? null;
  }

  countJob({ start, end }: StoredRecord): void {
    this.#recordSize += (end - start - this.#recordSize) * (this.#recordSize === 0 ? 1 : SIZE_WEIGHT);
    this.#sample.jobs++;
    if (this.#jobsBeforePass > 0) this.#jobsBeforePass--;
  }

  /** Called when a claim has to wait for a read. This may start a pass. */
  countRead(): void {
    if (++this.#sample.reads < SAMPLE_READS) return;
    const jobs = this.#sample.jobs / SAMPLE_READS;
    this.#sample = { reads: 0, jobs: 0 };
    const isWasteful = jobs > 0 && jobs < JOBS_PER_READ_MIN && jobs * this.#recordSize < BYTES_PER_READ_MIN;
    if (isWasteful && !this.#isRunning && this.#jobsBeforePass === 0) void this.#runPass();
  }

  /** Frees the copies, which also stops a pass. */
  end(): void {
    this.#leader.laneMemory.copies.delete(this);
  }

  async #runPass(): Promise<void> {
    const { copies, copiesSizeMax } = this.#leader.laneMemory;
    const size = COPY_OVERHEAD_SIZE + Math.ceil(this.#recordSize * SIZE_MARGIN);
    const offsets = nextOffsets(this.#lanes, Math.floor(copiesSizeMax / size));
    copies.set(this, new RecordCopies(offsets.length, offsets.length * size));
    this.#jobsBeforePass = Math.ceil(this.#lanes.size / LANES_PER_READ);
    this.#isRunning = true;
    try {
      await this.#copy(offsets);
    } catch (error) {
      // A claim that needs the record repeats the read, and reports its failure.
      if (!(error instanceof ProtocolError)) throw error;
    } finally {
      this.#isRunning = false;
      this.#sample = { reads: 0, jobs: 0 };
    }
  }

  async #copy(offsets: Float64Array): Promise<void> {
    const { records, context, laneMemory } = this.#leader;
    for (let at = 0, reads = 0; at < offsets.length; reads++) {
      if (reads % READS_PER_TURN === 0) await context.yieldTurn();
      if (!this.#leader.leads) return;
      const chunk = await records.loadChunk(offsets[at]!, this.#readSize(offsets, at));
      const copies = laneMemory.copies.get(this);
      if (copies === undefined) return;
      this.#jobsBeforePass++;
      for (; at < offsets.length && offsets[at]! < chunk.end; at++) {
        const record = chunk.at(offsets[at]!);
        if (record.fault === '' && !copies.add(offsets[at]!, record)) return;
      }
    }
  }

  /** Estimates the size of a read that covers the wanted records near the one at `first`. */
  #readSize(offsets: Float64Array, first: number): number {
    const sizeTo = (at: number): number => (offsets[at]! + 1 - offsets[first]!) * this.#recordSize;
    let last = first;
    while (last + 1 < offsets.length && sizeTo(last + 1) <= READ_AHEAD_SIZE) last++;
    return Math.ceil(sizeTo(last) * SIZE_MARGIN);
  }
}

/** Returns an equal share of each lane's first unopened jobs, sorted. Lanes with earlier turns have priority. */
function nextOffsets(lanes: Lanes, countMax: number): Float64Array {
  const turnOf = ({ turn }: JobLane): number => turn || Number.MAX_SAFE_INTEGER;
  const waiting = [...lanes.all()].filter(({ unopened }) => unopened !== null);
  if (waiting.length > countMax) waiting.sort((a, b) => turnOf(a) - turnOf(b)).splice(countMax);
  const offsets: number[] = [];
  for (const [at, { unopened }] of waiting.entries()) {
    const end = offsets.length + Math.floor((countMax - offsets.length) / (waiting.length - at));
    unopened!.visitFrom(0, (offset) => offsets.push(offset) < end);
  }
  return new Float64Array(offsets).sort();
}
