// Counts the jobs of a node's pushes against its memory budget.
//
// A push that expects large jobs reserves memory before each claim, and such a claim does not wait. A claim that
// waits reserves nothing, because idle pushes would use up the budget, so it asks for few bytes.
import { unpooled } from '../../wire/bytes.ts';
import type { Claimed } from '../../client/groups/requests.ts';
import { RESULT_SIZE_MAX } from '../../wire/groups/job-outcomes.ts';

const WAITING_CLAIM_BYTES = 64 * 1024;
const RESERVED_CLAIM_BYTES = 1024 * 1024;
/** After a claim of this size, the push expects large jobs. */
const LARGE_CLAIM_BYTES = WAITING_CLAIM_BYTES / 2;
/** A job of at most this size is never refused, so large jobs cannot stop a push of small ones. */
const SMALL_JOB_BYTES = 4 * 1024;
/** A result is copied about this often on its way from the socket to the results log. */
const RESULT_COPIES = 4;
/** The memory expected for a result before any has arrived. With the smallest budget, eight jobs fit. */
const FIRST_RESULT_BYTES = 2 * RESULT_SIZE_MAX;
/** Each smaller result lowers the expected size of results by this factor. */
const RESULT_DECAY = 0.9;

/** The part of the node's MemoryBudget that pushes use. */
interface NodeBudget {
  readonly plan: { readonly bufferBytes: number };
  readonly availableBytes: number;
  check(): void;
}

/** The memory of all pushes of a node. */
export class PushMemory {
  bytes = 0;
  readonly #node: NodeBudget;

  constructor(node: NodeBudget) {
    this.#node = node;
  }

  get isLimited(): boolean {
    return this.#node.plan.bufferBytes !== Infinity;
  }

  /** Pushes get half of the buffers. A push's first job may exceed that, so that no push starves another. */
  hasRoom(size: number, isFirst: boolean): boolean {
    if (this.bytes === 0 || !this.isLimited) return true;
    const { availableBytes, plan } = this.#node;
    return size <= availableBytes && (isFirst || this.bytes + size <= plan.bufferBytes / 2);
  }

  add(size: number): void {
    this.bytes += size;
    if (size > SMALL_JOB_BYTES) this.#node.check();
  }
}

export interface ClaimPlan {
  readonly limit: number;
  /** 0 selects the server's maximum. */
  readonly maxBytes: number;
  /** If this is not 0, the claim must not wait, and the caller must release these bytes afterward. */
  readonly reservedBytes: number;
}

/** The memory of one push. */
export class JobMemory {
  readonly #shared: PushMemory;
  #bytes = 0;
  /** The average job size of the last claim, or null if that claim was small. A backlog may have large jobs. */
  #largeJobSize: number | null = 1;
  #keepsResults = false;
  #recentResultBytes: number | null = null;

  constructor(shared: PushMemory) {
    this.#shared = shared;
  }

  /** The memory that a job's result is expected to need. */
  get #resultSize(): number {
    return this.#keepsResults ? (this.#recentResultBytes ?? FIRST_RESULT_BYTES) : 0;
  }

  /** Plans a claim of up to `limit` jobs. Returns null if there is no memory for it. */
  reserve(limit: number): ClaimPlan | null {
    if (!this.#shared.isLimited) return { limit, maxBytes: 0, reservedBytes: 0 };
    if (this.#largeJobSize === null) return { limit, maxBytes: WAITING_CLAIM_BYTES, reservedBytes: 0 };
    const jobSize = this.#largeJobSize + this.#resultSize;
    const reservedBytes = Math.max(RESERVED_CLAIM_BYTES, jobSize);
    if (!this.take(reservedBytes)) return null;
    const fitting = Math.floor(reservedBytes / jobSize);
    return { limit: Math.min(limit, fitting), maxBytes: RESERVED_CLAIM_BYTES, reservedBytes };
  }

  /** Notes the size of a claim's jobs, and returns them in a form in which each can be freed separately. */
  received(jobs: readonly Claimed[], keepsResults: boolean): readonly Claimed[] {
    if (!this.#shared.isLimited) return jobs;
    this.#keepsResults = keepsResults;
    const total = jobs.reduce((sum, job) => sum + recordSize(job), 0);
    const isLarge = total + jobs.length * this.#resultSize >= LARGE_CLAIM_BYTES;
    this.#largeJobSize = isLarge ? Math.ceil(total / jobs.length) : null;
    return isLarge && jobs.length > 1 ? jobs.map(copyOf) : jobs;
  }

  noteResult(size: number): void {
    const decayed = Math.floor((this.#recentResultBytes ?? 0) * RESULT_DECAY);
    this.#recentResultBytes = Math.max(size * RESULT_COPIES, decayed);
  }

  /** The size of a job and of its expected result. */
  sizeOf(job: Claimed): number {
    return recordSize(job) + this.#resultSize;
  }

  /** Returns false if there is no room. The next claim then waits for a reservation. */
  take(size: number): boolean {
    if (size > SMALL_JOB_BYTES && !this.#shared.hasRoom(size, this.#bytes === 0)) {
      this.#largeJobSize ??= size;
      return false;
    }
    this.#bytes += size;
    this.#shared.add(size);
    return true;
  }

  release(size: number): void {
    this.#bytes -= size;
    this.#shared.add(-size);
  }
}

function recordSize({ record: { value, key, headers } }: Claimed): number {
  let size = (value?.length ?? 0) + (key?.length ?? 0);
  for (const [name, bytes] of headers) size += name.length + bytes.length;
  return size;
}

/** The jobs of a claim are views of one buffer, which a single slow job would keep in memory. */
function copyOf(job: Claimed): Claimed {
  const { value, key, headers } = job.record;
  const record = {
    ...job.record,
    value: value && unpooled(value),
    key: key && unpooled(key),
    headers: headers.map(([name, bytes]): [string, Buffer] => [name, unpooled(bytes)]),
  };
  return { ...job, token: unpooled(job.token), record };
}
