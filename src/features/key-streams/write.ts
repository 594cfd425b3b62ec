// One CHANGE_KEY_STREAM on the log's leader. It is a conditional append whose records depend on the key's newest
// record. That record may be uncommitted, so concurrent writes to one stream share a sync.
//
// Invariants: a batch is appended in the same turn in which the state that it builds on was found to be current.
// A response is sent only after the state that it describes is committed (I13).
import { requireRoom, requireValidBatch, requireWritable, stateError } from '../../replica/admission.ts';
import { isCompacted, notWhileCompacted } from '../../replica/modules/compaction/compaction.ts';
import { FORWARDS } from '../../replica/modules/forwards/forwards.ts';
import { GROUPS } from '../../replica/modules/groups/groups.ts';
import { hasKeyIndex } from '../../replica/modules/key-index.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { batchCount } from '../../wire/batch.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import type { StreamProducer } from '../../wire/streams/stream.ts';
import { noKeyIndex } from '../key-index/errors.ts';
import type { Found } from './cache.ts';
import { isExpired, isRenewalDue } from './expiry.ts';
import { encodeChange, encodeDeletion, producerKey } from './format.ts';
import { Action, type ChangeRequest, type ChangeResponse, KeyOutcome } from './operations.ts';
import {
  applyNote,
  findProducer,
  type Head,
  judgeChange,
  newStream,
  type StreamState,
  streamOf,
} from './state.ts';
import type { StreamLog } from './stream-log.ts';

interface DisplacedProducer {
  readonly key: Buffer;
  found: Found<StreamProducer | null>;
}

export class StreamWrite {
  /** The stream's name on this node. */
  readonly name: string;
  readonly #log: StreamLog;
  readonly #replica: LogReplica;
  readonly #request: ChangeRequest;
  readonly #deadlineMs: number;
  /** The results of searches. The request keeps them, so it makes progress even if the cache is evicted. */
  #head: Found<Head> | null = null;
  #displaced: DisplacedProducer | null = null;

  constructor(log: StreamLog, request: ChangeRequest, deadlineMs: number) {
    this.name = log.nameOf(request.key);
    this.#log = log;
    this.#replica = log.replica;
    this.#request = request;
    this.#deadlineMs = deadlineMs;
  }

  /**
   * Executes the request if everything that it needs is in memory. Returns null if the caller must await `load`
   * and try again. Throws or rejects with ProtocolError.
   */
  tryExecute(): Promise<ChangeResponse> | null {
    const replica = this.#replica;
    const { key, note } = this.#request;
    requireWritable(replica);
    if (replica.overlay.isMirror) return this.#refuse(stateError(replica, 0)!);
    if (!hasKeyIndex(replica.overlay.modules)) return this.#refuse(noKeyIndex(replica));
    if (isCompacted(replica)) return this.#refuse(notWhileCompacted(replica.name, 'hold streams'));
    this.#head ??= this.#log.cached(this.name);
    if (!this.#log.isCurrent(key, this.#head, replica.overlay.nextOffset)) return null;
    // Readers will see the stream as absent once a pending trim commits, so a write must not continue it.
    const head = this.#head.offset < replica.overlay.logStart ? null : this.#head.value;
    let stream = streamOf(head);
    if (stream?.formerExpiry !== undefined) {
      const hadExpired = this.#log.cutoffs.hadExpired(stream.formerExpiry, replica.overlay.modules);
      if (hadExpired === null) return null;
      if (hadExpired) return this.#execute(null, null);
      stream = this.#log.cutoffs.withKeptExpiry(stream, replica.overlay.modules);
    }
    if (stream !== null && isExpired(stream, replica.context.clock)) return this.#expire();
    const last =
      stream === null || note.producer === null ? null : this.#producerAtHand(stream, note.producer.id);
    return last === undefined ? null : this.#execute(stream ?? head, last);
  }

  /** Reads what `tryExecute` was missing. Rejects with ProtocolError. */
  async load(): Promise<void> {
    const { overlay, context } = this.#replica;
    if (context.clock.monotonicMs() >= this.#deadlineMs) {
      const message = "timed out reading the stream's state; nothing was stored: try again";
      throw new ProtocolError(ErrorCode.OVERLOADED, { retryAfterMs: 500, message });
    }
    this.#head = await this.#log.findHead(this.#request.key, this.#head!, overlay.nextOffset);
    const formerExpiry = streamOf(this.#head.value)?.formerExpiry;
    if (formerExpiry !== undefined) await this.#log.cutoffs.load(formerExpiry, overlay.modules);
    const displaced = this.#displaced;
    if (displaced === null) return;
    displaced.found = await this.#log.findProducer(displaced.key, displaced.found, overlay.nextOffset);
  }

  /** Returns null if the producer is new, and undefined if its state must be loaded. */
  #producerAtHand(stream: StreamState, id: string): StreamProducer | null | undefined {
    const recent = findProducer(stream, id);
    if (recent !== null || !stream.hasDisplaced) return recent;
    const key = producerKey(stream, id);
    if (this.#displaced?.key.equals(key) !== true) {
      this.#displaced = { key, found: { ...this.#log.nothing(), searchedTo: stream.start } };
    }
    const { found } = this.#displaced;
    return this.#log.isCurrent(key, found, this.#replica.overlay.nextOffset) ? found.value : undefined;
  }

  #expire(): Promise<ChangeResponse> {
    const refusal = refusalOfLog(this.#replica);
    if (refusal !== null) return this.#refuse(refusal);
    this.#append(encodeDeletion(this.#request.key), null);
    return this.#execute(null, null);
  }

  #execute(head: Head, last: StreamProducer | null): Promise<ChangeResponse> {
    const { modules, context } = this.#replica;
    const { action, key, note } = this.#request;
    const old = streamOf(head);
    const outcome = judgeChange(head, this.#request, last);
    const isUnchanged =
      outcome !== KeyOutcome.OK ||
      action === Action.DESCRIBE ||
      (action === Action.RENEW && !isRenewalDue(old!, context.clock));
    if (isUnchanged) return modules.confirmed(this.#deadlineMs).then(() => responseOf(outcome, old, last));
    const refusal = refusalOfLog(this.#replica);
    if (refusal !== null) return this.#refuse(refusal);
    let stream: StreamState | null = null;
    if (action === Action.DELETE) this.#append(encodeDeletion(key), null);
    else stream = this.#write(old);
    return modules.committed(this.#deadlineMs).then(() => responseOf(outcome, stream, note.producer));
  }

  /** Stores the request's records and note, and returns the new state. */
  #write(old: StreamState | null): StreamState {
    const { overlay, context, uid } = this.#replica;
    const { key, note, batch } = this.#request;
    const baseOffset = overlay.nextOffset;
    const stream = old ?? newStream(context.randomBytes(6).readUIntBE(0, 6), baseOffset, note.made!);
    const dataCount = batch.length === 0 ? 0 : batchCount(batch, 0);
    const change = applyNote(stream, note, { baseOffset, dataCount, stampMs: context.clock.stampMs() });
    const jumpMs = context.clock.latestMs() - context.clock.nowMs();
    this.#append(encodeChange(key, change, batch, uid, jumpMs), change.stream);
    return change.stream;
  }

  #append(batch: Buffer, value: Head): void {
    const replica = this.#replica;
    requireValidBatch(replica, batch);
    requireRoom(replica, batch.length, [batch]);
    this.#log.cutoffs.registerUid();
    replica.appendRecords(batch, 0, batch.length, replica.nextAppendTime);
    const end = replica.overlay.nextOffset;
    this.#log.remember(this.name, {
      value,
      offset: end - 1,
      searchedTo: end,
      generation: replica.log.generation,
    });
  }

  async #refuse(refusal: ProtocolError): Promise<never> {
    await this.#replica.modules.confirmed(this.#deadlineMs);
    throw refusal;
  }
}

function responseOf(
  outcome: number,
  stream: StreamState | null,
  producer: StreamProducer | null,
): ChangeResponse {
  return { outcome, stream, epoch: producer?.epoch ?? NONE, seq: producer?.seq ?? NONE };
}

/** Returns the reason why the log accepts no records of streams, or null. */
function refusalOfLog(replica: LogReplica): ProtocolError | null {
  const conflict = conflictOf(replica);
  if (conflict === null) return stateError(replica, 0);
  const rule = 'a log with streams under keys must have no groups, forwards or drop-read';
  const message = `${rule}, but ${replica.name} has ${conflict}: remove it, or use another log`;
  return new ProtocolError(ErrorCode.WRONG_STATE, { message });
}

/** Groups and forwards would treat markers as data, and drop-read would delete streams that are in use. */
function conflictOf(replica: LogReplica): string | null {
  const { modules, stream } = replica.overlay;
  if (modules.has(GROUPS) && modules.of(GROUPS).size > 0) return 'a group';
  const hasForward = modules.has(FORWARDS) && !modules.of(FORWARDS).isEmpty;
  if (hasForward || replica.context.awaitsPosition?.(replica) === true) return 'a forward';
  return stream.rules.dropRead ? 'drop-read' : null;
}
