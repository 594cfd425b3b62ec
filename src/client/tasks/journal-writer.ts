// Writes one attempt's records to the journal log, and checks that the attempt still holds its job.
//
// Invariants: one append is in flight at a time, and each is conditional on the job's checkpoint key, so nothing
// is stored after a later attempt's mark. After a failed append, the attempt stores nothing more and cannot succeed.
import { checkpointKeyOf, outputKeyOf, outputTypeOf } from '../../wire/groups/task-format.ts';
import { LocalCode, LocalError } from '../errors.ts';
import { JobError } from '../groups/job-error.ts';
import { whenAborted } from '../groups/shared-signal.ts';
import {
  type Checkpoint,
  type History,
  type JournalJob,
  type JournalRecord,
  type JournalStore,
  type OutputValue,
  readHistory,
  type StoredError,
  type StoredRecord,
  type StoredStep,
} from './history.ts';
import { OutputLedger } from './output-ledger.ts';
import { fromJson } from './values.ts';

/** Every server accepts a batch of this size. A larger record is sent alone. */
const BATCH_BYTES = 60 * 1024;
/** An upper bound for a record's key, framing, fixed headers and counts. */
const RECORD_OVERHEAD = 128;
/** For this long after it sent a successful request, an attempt assumes that the response still holds. */
const CONFIRMED_FOR_MS = 100;
/** The second repetition covers a process that was frozen during the first. */
const CHECK_REPEATS_MAX = 2;

/** Records are built when they are sent, because they depend on the history and on the records before them. */
type Entry = (ledger: OutputLedger) => JournalRecord[] | Promise<JournalRecord[]>;

interface Batch {
  readonly entries: Entry[];
  bytes: number;
}

export class JournalWriter {
  /** Resolves when all queued records are stored. Once it has rejected, so do all later writes. */
  written: Promise<void> = Promise.resolve();
  unwrittenBytes = 0;
  /** The first error after which the attempt must store no step. */
  failure: Error | null = null;
  readonly #store: JournalStore;
  readonly #job: JournalJob;
  readonly #checkpointKey: string;
  readonly #outputKey: string;
  #history: Promise<History> | null = null;
  #ledger: OutputLedger | null = null;
  /** False once the mark is stored, unless the attempt continues the earlier output. */
  #mayKeepOutput = false;
  #openBatch: Batch | null = null;
  #nextSeq = 0;
  #nextOffset = 0;
  #confirmedAtMs = 0;
  #leaseCheckedAtMs = 0;
  /** The latest check of the lease, until its response arrives. */
  #leaseCheck: Promise<void> | null = null;

  constructor(store: JournalStore, job: JournalJob) {
    this.#store = store;
    this.#job = job;
    this.#checkpointKey = checkpointKeyOf(job.offset, job.appendTime);
    this.#outputKey = outputKeyOf(job.logUid, job.offset);
  }

  /** The first call marks the job. It must precede every other write. */
  open(): Promise<History> {
    if (this.#history === null) {
      this.#mayKeepOutput = true;
      const history = this.#mark();
      this.#afterWrites(() => history);
      this.#history = this.written.then(() => history);
      this.#history.catch(() => undefined);
    }
    return this.#history;
  }

  queueValue(value: OutputValue, steps: readonly string[]): void {
    const text = value.json + (value.lost ?? '') + JSON.stringify(steps);
    this.#queue(text, (ledger) => ledger.add([value], steps, this.#nextOffset));
  }

  queueReplay(step: StoredStep, outer: readonly string[]): void {
    if (step.emitted !== 0) this.#queue('', (ledger) => ledger.replay(step, outer, this.#nextOffset));
  }

  /** `fields` is the JSON text of the record's name and value. The next step's check runs beside this write. */
  queueStep(name: string, fields: string, isNested: boolean): void {
    this.#queue(fields, (ledger) => {
      const output = JSON.stringify(ledger.closeStep(name, isNested)).slice(1, -1);
      return [{ key: this.#checkpointKey, value: `{"seq":${this.#nextSeq++},${fields},${output}}` }];
    });
    this.#checkLease();
  }

  /** Stores the failure of a step. Null voids it. */
  queueFailure(failed: string, error: StoredError | null): void {
    const { fence, logUid } = this.#job;
    const fields = JSON.stringify({ fence, logUid, failed, error }).slice(1);
    this.#queue(fields, () => [{ key: this.#checkpointKey, value: `{"seq":${this.#nextSeq++},${fields}` }]);
  }

  /** Removes the kept values of the steps that a successful attempt has skipped. */
  queueEnd(): void {
    if (this.#mayKeepOutput) this.#queue('', (ledger) => ledger.dropUnreplayed());
  }

  /** Keeps an attempt from starting a step after a cancel, or after it was frozen and has a successor. */
  async confirm(): Promise<void> {
    for (let repeats = 0; ; repeats++) {
      if (this.#leaseCheck !== null) await this.#untilAborted(this.#leaseCheck);
      const isLeaseStale = this.#isStale(this.#leaseCheckedAtMs);
      const isMarkStale = this.#isStale(this.#confirmedAtMs);
      if (!(isLeaseStale || isMarkStale) || repeats === CHECK_REPEATS_MAX || this.#job.signal.aborted) return;
      if (isLeaseStale) this.#checkLease();
      if (isMarkStale) await this.#checkForSuccessor();
    }
  }

  /** Returns true if readers have values that the next mark would discard. It writes nothing. */
  async hasPartialOutput(): Promise<boolean> {
    const last = await this.#store.readLast(this.#outputKey);
    if (last === null || outputTypeOf(last.headers) !== 'value') return false;
    const { outputCompleteAt } = await readHistory(this.#store, this.#job);
    return outputCompleteAt === null || last.offset > outputCompleteAt;
  }

  /** Returns the attempt's first failure, which may be an earlier one. */
  fail(error: unknown): Error {
    this.failure ??= error as Error;
    return this.failure;
  }

  /** The mark has no condition on the output key, so an earlier attempt that keeps emitting cannot delay it. */
  async #mark(): Promise<History> {
    const { fence, logUid } = this.#job;
    const key = this.#checkpointKey;
    for (;;) {
      const history = await readHistory(this.#store, this.#job);
      if (history.isSuperseded) throw superseded();
      this.#job.signal.throwIfAborted();
      const value = JSON.stringify({ seq: history.nextSeq, fence, logUid });
      this.#checkLease();
      if (!(await this.#tryAppend([{ key, value }], { [key]: history.nextOffset }))) continue;
      this.#nextSeq = history.nextSeq + 1;
      this.#ledger = new OutputLedger(this.#store, this.#outputKey, history);
      const { outputCompleteAt } = history;
      this.#mayKeepOutput = outputCompleteAt !== null && !(await this.#hasOutputAfter(outputCompleteAt));
      if (this.#mayKeepOutput) this.#ledger.keep();
      else if (history.nextSeq > 0) await this.#append([this.#ledger.reset()]);
      return history;
    }
  }

  /** The read must follow this attempt's mark, because an earlier attempt can emit until then. */
  async #hasOutputAfter(offset: number): Promise<boolean> {
    for (let from = offset; from < this.#nextOffset;) {
      const { records, nextOffset } = await this.#store.read(this.#outputKey, from, 1);
      if (records.length > 0) return true;
      from = nextOffset;
    }
    return false;
  }

  #isStale(sentMs: number): boolean {
    return this.#store.nowMs() - sentMs > CONFIRMED_FOR_MS;
  }

  #checkLease(): void {
    this.#leaseCheckedAtMs = this.#store.nowMs();
    const check = this.#job.lease.check().then(() => {
      if (this.#leaseCheck === check) this.#leaseCheck = null;
    });
    this.#leaseCheck = check;
  }

  #untilAborted(work: Promise<void>): Promise<void> {
    return new Promise((resolve) => {
      const unsubscribe = whenAborted(this.#job.signal, resolve);
      void work.then(unsubscribe).then(resolve);
    });
  }

  async #checkForSuccessor(): Promise<void> {
    const sentMs = this.#store.nowMs();
    try {
      const { records } = await this.#store.read(this.#checkpointKey, this.#nextOffset);
      if (records.some(isMark)) throw superseded();
      this.#confirmedAtMs = sentMs;
    } catch (error) {
      throw this.fail(error);
    }
  }

  #queue(content: string, entry: Entry): void {
    const bytes = Buffer.byteLength(content) + RECORD_OVERHEAD;
    if (this.#openBatch === null || this.#openBatch.bytes + bytes > BATCH_BYTES) {
      const batch: Batch = { entries: [], bytes: 0 };
      this.#openBatch = batch;
      this.#afterWrites(() => this.#send(batch));
    }
    this.#openBatch.entries.push(entry);
    this.#openBatch.bytes += bytes;
    this.unwrittenBytes += bytes;
  }

  #afterWrites(write: () => Promise<unknown>): void {
    this.written = this.written.then(write).then(() => undefined);
    this.written.catch((error) => this.fail(error));
  }

  /** The batch stays open while its records are built, so that a step's record joins its last values. */
  async #send(batch: Batch): Promise<void> {
    const records: JournalRecord[][] = [];
    for (const entry of batch.entries) {
      const built = entry(this.#ledger!);
      records.push(Array.isArray(built) ? built : await built);
    }
    if (this.#openBatch === batch) this.#openBatch = null;
    for (const part of partsOf(records.flat())) await this.#append(part);
    this.unwrittenBytes -= batch.bytes;
  }

  async #append(records: JournalRecord[]): Promise<void> {
    const conditions = { [this.#checkpointKey]: this.#nextOffset, [this.#outputKey]: this.#nextOffset };
    if (!(await this.#tryAppend(records, conditions))) throw superseded();
  }

  /** Returns false if a condition does not hold. */
  async #tryAppend(records: JournalRecord[], conditions: Record<string, number>): Promise<boolean> {
    const sentMs = this.#store.nowMs();
    try {
      this.#nextOffset = (await this.#store.append(records, conditions)).nextOffset;
      this.#confirmedAtMs = sentMs;
      return true;
    } catch (error) {
      const { code, message } = error as LocalError;
      if (code === 'KEY_CHANGED') return false;
      throw code === 'BATCH_TOO_LARGE' ? new JobError(message, { action: 'dead' }) : error;
    }
  }
}

/** Splits records into appends. The size of copied output is unknown until it has been read. */
function* partsOf(records: readonly JournalRecord[]): Generator<JournalRecord[]> {
  let part: JournalRecord[] = [];
  let partBytes = 0;
  for (const record of records) {
    const bytes = Buffer.byteLength(record.value + (record.headers?.[1]?.[1] ?? '')) + RECORD_OVERHEAD;
    if (part.length > 0 && partBytes + bytes > BATCH_BYTES) {
      yield part;
      part = [];
      partBytes = 0;
    }
    part.push(record);
    partBytes += bytes;
  }
  if (part.length > 0) yield part;
}

function isMark({ value }: StoredRecord): boolean {
  const checkpoint = fromJson(value) as Checkpoint;
  return 'fence' in checkpoint && !('failed' in checkpoint);
}

function superseded(): Error {
  return new LocalError(LocalCode.LEASE_LOST, 'a later attempt has taken over the job', 'none');
}
