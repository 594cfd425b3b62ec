// One SUBSCRIBE: judged like a FETCH, then a stream of DELIVERs within the client's credit.
//
// Credit counts bytes of batches and may be overdrawn by one batch, so that it cannot deadlock. Data is read only while
// the connection takes output, so a slow reader costs a bounded buffer. Invariant: `offset` never skips a record,
// and at most one read is under way.
import { indexToServe, readCachedData, readStoredData, reportedTermBefore } from '../../replica/read.ts';
import type { DataRun } from '../../replica/read.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { assert } from '../../wire/assert.ts';
import type { Writer } from '../../wire/bytes.ts';
import { ErrorCode } from '../../wire/errors.ts';
import { CREDIT_MAX, TIMEOUT_MS_DEFAULT } from '../../wire/limits.ts';
import { subscribeRequest } from '../../wire/messages.ts';
import type { SubscribeRequest } from '../../wire/messages.ts';
import { Op } from '../../wire/ops.ts';
import { GROWN_REFUSAL } from '../../wire/partitions.ts';
import type { Client } from '../client.ts';
import { termFor, READ_OVERHEAD_SIZE, writeDeliverHead, writeReadHead } from './fetch.ts';
import { StartingRead } from './starting-read.ts';

/** Batch bytes per DELIVER: large enough for an efficient read, small enough to share the connection with others. */
export const DELIVER_BYTES_MAX = 512 * 1024;

/** How long a SUBSCRIBE waits for `after`. */
export const SUBSCRIBE_AFTER_MS = TIMEOUT_MS_DEFAULT;

export class Subscription extends StartingRead {
  readonly deadlineMs: number;
  readonly #request: SubscribeRequest;
  /** Credit that is left, in batch bytes; below 0 when overdrawn. */
  #balance: number;
  /** The SUBSCRIBE was answered. */
  #started = false;
  #nextIndex = 0;

  constructor(client: Client, replica: LogReplica, id: number, request: SubscribeRequest, deadlineMs: number) {
    super(client, replica, id, request, false);
    this.deadlineMs = deadlineMs;
    this.#request = request;
    this.#balance = request.creditBytes;
  }

  protected get op(): Op {
    return this.#started ? Op.DELIVER : Op.SUBSCRIBE;
  }

  override advance(): void {
    if (this.#started) return this.pump();
    if (this.#balance > CREDIT_MAX) return this.fail(ErrorCode.FLOW_CONTROL);
    super.advance();
  }

  protected writeRequest(w: Writer): void {
    subscribeRequest.write(w, { ...this.#request, creditBytes: this.#balance });
  }

  protected serve(): void {
    const { client, offset, replica } = this;
    // A client tries another node only when it is not accepted here.
    if (offset === replica.committedEnd && replica.group.isCutOff) return this.fail(ErrorCode.NO_LEADER);
    this.#nextIndex = indexToServe(replica, offset);
    this.#started = true;
    replica.readers.addSubscription(this);
    const prevTerm = termFor(client, reportedTermBefore(replica, offset));
    client.session.reply(
      this.id,
      Op.SUBSCRIBE,
      (w) => writeReadHead(w, offset, replica.logStart, replica.committedEnd, this.uid, prevTerm),
      true,
    );
    this.pump();
  }

  /** Delivers while there are records, credit and room in the connection's output. */
  pump(): void {
    const { client, replica } = this;
    if (this.done || !this.#started) return;
    const { name, settings } = replica.descriptor;
    if (settings.isGrown && this.#request.log === name) return this.fail(ErrorCode.INVALID_ARGUMENT, GROWN_REFUSAL);
    // After a trim it could never go on, so it ends even without credit.
    if (this.offset < replica.logStart) return this.fail(ErrorCode.OFFSET_OUT_OF_RANGE);
    while (!this.done && !this.reading && this.#balance > 0) {
      if (this.offset >= replica.committedEnd) return this.#waitAtEnd();
      if (replica.condition.reads !== 0) return this.fail(replica.condition.reads);
      if (!client.mayRead) return client.lag(this);
      this.#passDeleted();
      assert(this.#nextIndex <= replica.commitIndex, 'a record below the end lies in an entry that is committed');
      const bytesMax = Math.min(this.#balance, client.readSize(DELIVER_BYTES_MAX), client.session.peerMaxFrame - READ_OVERHEAD_SIZE);
      const run = readCachedData(replica.log, this.#nextIndex, bytesMax, replica.commitIndex);
      if (run !== null) {
        this.#deliver(run);
        continue;
      }
      return client.readStored(
        this,
        () => readStoredData(replica.log, this.#nextIndex, bytesMax, replica.commitIndex),
        (stored) => {
          this.#deliver(stored);
          this.pump();
        },
      );
    }
  }

  #waitAtEnd(): void {
    if (this.replica.group.isCutOff) this.fail(ErrorCode.NO_LEADER);
  }

  /**
   * Passes control batches whose segments were deleted while the subscription waited at the end. The next record comes
   * after them. If records themselves are missing, the read reports that.
   */
  #passDeleted(): void {
    const { firstIndex, firstOffset } = this.replica.log;
    if (this.#nextIndex < firstIndex && this.offset >= firstOffset) this.#nextIndex = firstIndex;
  }

  #deliver(run: DataRun): void {
    const { client, replica } = this;
    run.checkStart(this.offset);
    if (!client.admitData(run.bytes)) return;
    this.#nextIndex = run.nextIndex;
    if (run.bytes === 0 || !this.checkSources()) return;
    this.offset = run.nextOffset;
    this.#balance -= run.bytes;
    replica.countRead(run.bytes);
    const writeHead = (w: Writer): void => writeDeliverHead(w, replica.committedEnd);
    if (!client.session.replyWithData(this.id, Op.DELIVER, writeHead, run.buffers, true)) this.drop();
  }

  addCredit(bytes: number): void {
    this.#balance += bytes;
    if (this.#balance > CREDIT_MAX) return this.fail(ErrorCode.FLOW_CONTROL);
    this.pump();
  }

  override drop(): void {
    this.stopWaiting();
    this.done = true;
    this.replica.readers.removeSubscription(this);
    this.client.subscriptions.delete(this.id);
  }
}
