// APPEND_IF on a log's leader: appends a batch if none of the given keys has changed.
//
// Invariants: the batch is appended in the same turn in which the index was found to cover the whole log and to have
// no unverified candidate for any condition. The conditions are checked before the fence and the free space, so a
// retry learns that its first attempt was stored. A refusal is sent only after its cause is committed (I13).
import { requireRoom, requireValidBatch, requireWritable, stateError } from '../../replica/admission.ts';
import { COMPACTION } from '../../replica/modules/compaction/compaction.ts';
import { hasKeyIndex } from '../../replica/modules/key-index.ts';
import { recordEnd, unpack } from '../../replica/records/unpack.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { TrimmedError } from '../../segment/reader.ts';
import * as batches from '../../wire/batch.ts';
import { ErrorCode, invalidField, ProtocolError } from '../../wire/errors.ts';
import { type AppendIfRequest, type KeyCondition, quoteKey } from '../../wire/keys.ts';
import type { ProduceResponse } from '../../wire/messages.ts';
import { Compression, PRODUCE_DUPLICATE } from '../../wire/ops.ts';
import { COMPACTED_READ_ADVICE, indexNotReady, noKeyIndex, searchFailure } from './errors.ts';
import type { KeyIndex } from './key-index.ts';
import { INDEX_WAIT_MS } from './limits.ts';
import { keyedRecordAt } from './records.ts';
import { IndexNotReadyError, KeySearch, type Match } from './search.ts';
import { requireKeys } from '../../replica/modules/compaction/keyless.ts';

export interface ConditionalRequest extends AppendIfRequest {
  /** False for a client without FEATURE.appendIdCheck, whose retries are recognized by their id alone. */
  readonly checksAppendId: boolean;
}

/** The earliest record that violates a condition. */
interface Conflict extends Match {
  readonly condition: number;
}

type Placement = Pick<ProduceResponse, 'baseOffset' | 'nextOffset' | 'appendTime' | 'flags'>;

export class ConditionalAppend {
  readonly #replica: LogReplica;
  readonly #indexOf: () => KeyIndex | null;
  readonly #request: ConditionalRequest;
  readonly #deadlineMs: number;
  readonly #term: number;
  readonly #generation: number;
  /** For each condition, the offset up to which its key is known to have no record. */
  readonly #searchedTo: number[];

  /** The request's batch is modified, so it must be a private copy. */
  constructor(
    replica: LogReplica,
    indexOf: () => KeyIndex | null,
    request: ConditionalRequest,
    deadlineMs: number,
  ) {
    this.#replica = replica;
    this.#indexOf = indexOf;
    this.#request = request;
    this.#deadlineMs = deadlineMs;
    this.#term = replica.group.term;
    this.#generation = replica.log.generation;
    this.#searchedTo = request.conditions.map(({ since }) => since);
  }

  /** Rejects with ProtocolError. */
  async run(): Promise<ProduceResponse> {
    const replica = this.#replica;
    const { clock } = replica.context;
    requireValidBatch(replica, this.#request.batch);
    requireCoveredKeys(this.#request);
    const waitUntilMs = Math.min(this.#deadlineMs, clock.monotonicMs() + INDEX_WAIT_MS);
    for (;;) {
      this.#requireSameLeader();
      const refusal = hasKeyIndex(replica.overlay.modules) ? this.#rangeError() : noKeyIndex(replica);
      if (refusal !== null) return this.#refuse(refusal);
      const index = this.#indexOf();
      index?.catchUp();
      if (index === null || index.parts === null || index.endOffset < replica.overlay.nextOffset) {
        if (index === null || clock.monotonicMs() >= waitUntilMs) throw indexNotReady(replica, index);
        await this.#waitFor(index.changed.wait());
        continue;
      }
      const searches = this.#skipAbsent(index);
      if (searches.size === 0) return this.#append();
      if (clock.monotonicMs() >= this.#deadlineMs) throw indexNotReady(replica, index);
      const conflict = await this.#waitFor(this.#findConflict(index, searches));
      this.#requireSameLeader();
      if (conflict !== null) return this.#answerConflict(conflict);
    }
  }

  /** What a search has learned about uncommitted entries is valid only while the log is not truncated. */
  #requireSameLeader(): void {
    const { group, log } = this.#replica;
    requireWritable(this.#replica);
    if (group.term !== this.#term || log.generation !== this.#generation) {
      throw new ProtocolError(ErrorCode.NO_LEADER, { message: "the log's leader changed: try again" });
    }
  }

  #rangeError(): ProtocolError | null {
    const { logStart, nextOffset, modules } = this.#replica.overlay;
    // A compacted log retains a record of every key that has a value, so the offset 0 still means "new".
    const isTrimmed = (since: number): boolean =>
      since < logStart && !(since === 0 && modules.has(COMPACTION));
    const outside = this.#request.conditions.find(({ since }) => isTrimmed(since) || since > nextOffset);
    if (outside === undefined) return null;
    const advice = modules.has(COMPACTION) ? COMPACTED_READ_ADVICE : 'read the key again from there';
    const problem =
      outside.since < logStart
        ? `the records before offset ${logStart} were trimmed: ${advice}`
        : `the log ends at offset ${nextOffset}: use the nextOffset of a read or an append`;
    const message = `the condition on key ${quoteKey(outside.key)} names offset ${outside.since}, but ${problem}`;
    const range = { logStart, committedEnd: nextOffset };
    return new ProtocolError(ErrorCode.OFFSET_OUT_OF_RANGE, { message, range });
  }

  /**
   * Checks each key's condition in memory. Returns a search, by condition number, for each key that may have
   * a conflicting record.
   */
  #skipAbsent(index: KeyIndex): Map<number, KeySearch> {
    const { logStart, nextOffset: end } = this.#replica.overlay;
    const searches = new Map<number, KeySearch>();
    for (const [condition, { key }] of this.#request.conditions.entries()) {
      const search = new KeySearch(index, key);
      this.#searchedTo[condition] = search.absentUntil(Math.max(logStart, this.#searchedTo[condition]!), end);
      if (this.#searchedTo[condition]! < end) searches.set(condition, search);
    }
    return searches;
  }

  /** Returns null if there is no conflict up to the present end of the log, or if the search must be repeated. */
  async #findConflict(index: KeyIndex, searches: Map<number, KeySearch>): Promise<Conflict | null> {
    const replica = this.#replica;
    const { logStart } = replica.overlay;
    let end = replica.overlay.nextOffset;
    let earliest: Conflict | null = null;
    try {
      for (const [condition, search] of searches) {
        // Each search keeps its last batch, so it is released as soon as it is done.
        searches.delete(condition);
        const match = await this.#firstChange(search, condition, end);
        if (match === null) {
          this.#searchedTo[condition] = Math.max(this.#searchedTo[condition]!, end);
        } else {
          earliest = { ...match, condition };
          end = match.record.offset;
        }
      }
      return earliest;
    } catch (error) {
      this.#requireSameLeader();
      if (error instanceof IndexNotReadyError || index.isClosed || this.#rangeError() !== null) return null;
      if (replica.overlay.logStart !== logStart) return null;
      throw error instanceof TrimmedError ? indexNotReady(replica, index) : searchFailure(replica, error);
    }
  }

  /** A copy is no change, but it shows that the key is not new. */
  async #firstChange(search: KeySearch, condition: number, end: number): Promise<Match | null> {
    const ignoresCopies = this.#request.conditions[condition]!.since > 0;
    let match = await search.first(this.#searchedTo[condition]!, end);
    while (ignoresCopies && match?.record.isCopy) match = await search.first(match.record.offset + 1, end);
    return match;
  }

  /** A waiting request keeps its log open and counts against the node's memory limit. */
  async #waitFor<T>(work: Promise<T>): Promise<T> {
    const replica = this.#replica;
    const { batch, conditions } = this.#request;
    const size = conditions.reduce((sum, { key }) => sum + key.length, batch.length);
    replica.pin();
    replica.context.memory.add(size);
    try {
      return await work;
    } finally {
      replica.context.memory.remove(size);
      replica.unpin();
    }
  }

  async #append(): Promise<ProduceResponse> {
    const replica = this.#replica;
    const { batch, appendId, fence } = this.#request;
    const refusal = stateError(replica, fence);
    if (refusal !== null) return this.#refuse(refusal);
    requireKeys(replica.state, batch);
    requireRoom(replica, batch.length, [batch]);
    batches.markConditional(batch, appendId);
    const { nextAppendTime: appendTime, overlay } = replica;
    const baseOffset = overlay.nextOffset;
    replica.appendRecords(batch, 0, batch.length, appendTime);
    const { nextOffset } = overlay;
    await replica.modules.committed(this.#deadlineMs);
    return this.#receipt({ baseOffset, nextOffset, appendTime, flags: 0 });
  }

  async #answerConflict({ condition, record, batch }: Conflict): Promise<ProduceResponse> {
    const { appendId, conditions } = this.#request;
    const isConditional = batches.producerId(batch, 0) === batches.CONDITIONAL_PRODUCER;
    const isRetry = appendId !== 0 && isConditional && batches.producerSeq(batch, 0) === appendId;
    if (!isRetry) return this.#refuse(keyChanged(conditions[condition]!, condition, record.offset));
    const baseOffset = batches.baseOffset(batch, 0);
    if (this.#request.checksAppendId && !haveSameKeys(batch, this.#request.batch)) {
      return this.#refuse(appendIdReused(appendId, baseOffset));
    }
    await this.#replica.modules.confirmed(this.#deadlineMs);
    const nextOffset = baseOffset + batches.batchCount(batch, 0);
    return this.#receipt({ baseOffset, nextOffset, appendTime: record.appendTime, flags: PRODUCE_DUPLICATE });
  }

  async #refuse(refusal: ProtocolError): Promise<never> {
    await this.#replica.modules.confirmed(this.#deadlineMs);
    throw refusal;
  }

  #receipt({ baseOffset, nextOffset, appendTime, flags }: Placement): ProduceResponse {
    const { descriptor, group, uid } = this.#replica;
    return {
      baseOffset,
      nextOffset,
      appendTime,
      flags,
      term: this.#term,
      durability: descriptor.settings.durability,
      copies: group.copies,
      logUid: this.#request.logUid === undefined ? uid : undefined,
    };
  }
}

function keyChanged({ key, since }: KeyCondition, condition: number, offset: number): ProtocolError {
  const problem = `key ${quoteKey(key)} has a record at offset ${offset}, so it has changed since offset ${since}`;
  const message = `${problem}: nothing was appended; read the key again and retry`;
  return new ProtocolError(ErrorCode.KEY_CHANGED, { message, conflict: { condition, offset } });
}

function appendIdReused(appendId: number, offset: number): ProtocolError {
  const message =
    `append id ${appendId} was already used at offset ${offset}, with different keys or a different number of ` +
    'records: nothing was appended; use a new random id for each append';
  return new ProtocolError(ErrorCode.IDEMPOTENCY_KEY_REUSED, { message });
}

/**
 * Whether two uncompressed batches have the same keys in the same order. Values and headers are not compared,
 * because an application that rebuilds its records for a retry may give them new timestamps or trace ids.
 */
function haveSameKeys(first: Buffer, second: Buffer): boolean {
  if (batches.batchCount(first, 0) !== batches.batchCount(second, 0)) return false;
  const [a, b] = [unpack(first, 0), unpack(second, 0)];
  for (let atA = 0, atB = 0; atA < a.length; atA = recordEnd(a, atA), atB = recordEnd(b, atB)) {
    const keyA = keyedRecordAt(a, atA)?.key() ?? null;
    const keyB = keyedRecordAt(b, atB)?.key() ?? null;
    if (keyA === null || keyB === null ? keyA !== keyB : !keyA.equals(keyB)) return false;
  }
  return true;
}

/**
 * Requires a condition for every key in the batch. A retry of a successful append then conflicts with its own
 * earlier records, which is how the server recognizes it as a retry.
 */
function requireCoveredKeys({ batch, conditions }: AppendIfRequest): void {
  if (batches.batchCompression(batch, 0) !== Compression.NONE) {
    const message = 'the batch of a conditional append must not be compressed';
    throw new ProtocolError(ErrorCode.UNSUPPORTED_COMPRESSION, { message, supported: 1 << Compression.NONE });
  }
  const covered = new Set(conditions.map(({ key }) => key.toString('latin1')));
  const records = unpack(batch, 0);
  let hasKey = false;
  for (let at = 0; at < records.length; at = recordEnd(records, at)) {
    const key = keyedRecordAt(records, at)?.key() ?? null;
    if (key === null) continue;
    hasKey = true;
    if (covered.has(key.toString('latin1'))) continue;
    const message = `a record has the key ${quoteKey(key)}, but no condition names that key: add one`;
    throw invalidField('conditions', message);
  }
  if (hasKey) return;
  throw invalidField('batch', 'a conditional append needs at least one record that has a key');
}
