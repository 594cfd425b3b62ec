// One FETCH_KEY. It starts like a FETCH (serve/reads/starting-read.ts), so it has the same consistency, and then
// searches the index up to the committed end.
//
// Invariant: the response has every record of the key from the start of the read up to its `nextOffset`. With the
// flag LAST it has only the newest of them. Copies in a compacted log are the exception: see page.ts.
import { COMPACTION } from '../../replica/modules/compaction/compaction.ts';
import { hasKeyIndex } from '../../replica/modules/key-index.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { isStartAccepted } from '../../replica/salvage/losses.ts';
import type { Client, Fetching } from '../../serve/client.ts';
import { CONFIRM_MS } from '../../serve/reads/fetch.ts';
import { StartingRead } from '../../serve/reads/starting-read.ts';
import type { Writer } from '../../wire/bytes.ts';
import { ErrorCode, optionsOf, type ProtocolError } from '../../wire/errors.ts';
import { FEATURE } from '../../wire/features.ts';
import type { FetchKeyRequest } from '../../wire/keys.ts';
import * as wire from '../../wire/keys.ts';
import { NONE } from '../../wire/limits.ts';
import type { FetchRequest } from '../../wire/messages.ts';
import { From, Op } from '../../wire/ops.ts';
import { COMPACTED_READ_ADVICE, indexNotReady, noKeyIndex, searchFailure } from './errors.ts';
import type { KeyIndex } from './key-index.ts';
import { INDEX_WAIT_MS } from './limits.ts';
import { isLast, type Page, PageSearch } from './page.ts';
import { historySkipsAcceptedLoss, IndexNotReadyError, missingRecords } from './search.ts';

/**
 * A key search counts as this fraction of a read against its connection's limit on concurrent disk reads.
 * That allows eight searches at once.
 */
const READ_SHARE = 0.25;

export class KeyRead extends StartingRead implements Fetching {
  protected readonly op: Op = Op.FETCH_KEY;
  readonly #request: FetchKeyRequest;
  protected readonly indexOf: () => KeyIndex | null;
  #indexDeadlineMs: number;
  #deadlineMs: number;
  /** The committed end when the read was first served, so that it does not chase a growing log. */
  #end = NONE;
  /** The log's start when `#end` was chosen. */
  #startAtEnd = NONE;

  constructor(
    client: Client,
    replica: LogReplica,
    id: number,
    request: FetchKeyRequest,
    indexOf: () => KeyIndex | null,
  ) {
    super(client, replica, id, asFetch(request), (request.flags & wire.FETCH_KEY_LINEARIZABLE) !== 0);
    const nowMs = replica.context.clock.monotonicMs();
    this.#request = meansEarliest(client, replica, request) ? { ...request, from: 0 } : request;
    this.indexOf = indexOf;
    this.offset = Math.max(0, request.from);
    this.#deadlineMs = nowMs + CONFIRM_MS;
    this.#indexDeadlineMs = nowMs + INDEX_WAIT_MS;
  }

  get deadlineMs(): number {
    return this.#deadlineMs;
  }

  /** In a compacted log, the offset 0 stands for the first retained record. */
  protected get isFromCompactedStart(): boolean {
    return this.#request.from === 0 && this.replica.state.modules.has(COMPACTION);
  }

  protected override get skipsLostStart(): boolean {
    const { replica } = this;
    return historySkipsAcceptedLoss(replica) && isStartAccepted(replica.log, replica.state);
  }

  /** After a pass has trimmed the log, the key's only record may be a copy beyond `#end`. */
  get #mayMissCopy(): boolean {
    return this.#startAtEnd !== this.replica.logStart && this.replica.state.modules.has(COMPACTION);
  }

  override advance(): void {
    if (!this.reading && this.isFromCompactedStart)
      this.offset = Math.max(this.offset, this.replica.logStart);
    super.advance();
  }

  protected writeRequest(w: Writer): void {
    wire.fetchKeyRequest.write(w, this.#request);
  }

  protected get searchStart(): number {
    return this.offset;
  }

  /** Makes the next `advance` search up to the current committed end, with new time limits. */
  protected restart(): void {
    const nowMs = this.replica.context.clock.monotonicMs();
    this.ticket = 0;
    this.#end = NONE;
    this.#deadlineMs = nowMs + CONFIRM_MS;
    this.#indexDeadlineMs = nowMs + INDEX_WAIT_MS;
  }

  protected serve(): void {
    const { replica } = this;
    const isEnabled = hasKeyIndex(replica.state.modules);
    // Confirm with the leader first if this replica may be stale: it may not know yet that the index was
    // enabled, or may lack many records because it has lost contact with the leader.
    const isDoubtful = !isEnabled || !replica.group.isInTouch;
    // A read of the last record always reaches the end, so a search before the confirmation would be wasted.
    const mustConfirm = this.mustConfirmEnd && isLast(this.#request);
    if (this.#end < this.offset || this.#mayMissCopy) {
      this.#end = replica.committedEnd;
      this.#startAtEnd = replica.logStart;
    }
    if (mustConfirm || (isDoubtful && this.ticket === 0 && replica.condition.stateReads === 0)) {
      this.#confirmEnd();
    } else if (!isEnabled) {
      this.#refuse(noKeyIndex(replica));
    } else if (this.#end > replica.log.nextOffset) {
      const damage = missingRecords(replica.log.nextOffset, this.#end, 'the end of the log is missing');
      this.#refuse(searchFailure(replica, damage));
    } else {
      this.#searchWhenReady(this.indexOf());
    }
  }

  #confirmEnd(): void {
    this.#deadlineMs = this.replica.context.clock.monotonicMs() + CONFIRM_MS;
    this.#end = NONE;
    this.askLeader();
  }

  #searchWhenReady(index: KeyIndex | null): void {
    const { client, replica } = this;
    index?.catchUp();
    if (index?.parts != null && index.endOffset >= this.#end) {
      if (client.mayRead) this.#search(index);
      else this.postpone();
    } else if (index === null || replica.context.clock.monotonicMs() >= this.#indexDeadlineMs) {
      this.#refuse(indexNotReady(replica, index));
    } else {
      this.waitForIndex(index);
    }
  }

  /** With `holdsBackClient`, the connection stops reading requests while many reads wait here. */
  protected waitForIndex(index: KeyIndex, holdsBackClient = true): void {
    this.#setReading(true);
    if (holdsBackClient) this.client.unsettled();
    void index.changed.wait().then(() => {
      if (holdsBackClient) this.client.settled();
      this.#setReading(false);
      this.advance();
    });
  }

  #search(index: KeyIndex): void {
    const page = new PageSearch(index, this.#request, this.searchStart, this.#end);
    let reading: Promise<void> | null;
    try {
      reading = page.advance();
    } catch (error) {
      reading = Promise.reject(error);
    }
    if (reading === null) {
      page.release();
      this.finish(page, index);
    } else this.#searchOnDisk(index, page, reading);
  }

  #searchOnDisk(index: KeyIndex, page: PageSearch, first: Promise<void>): void {
    // A merge drops the rows of deleted segments, so a search that a trim has overtaken proves no absence.
    let finish = (): void =>
      page.records.length === 0 && this.#mayMissCopy ? this.advance() : this.finish(page, index);
    const complete = async (): Promise<void> => {
      try {
        for (let step: Promise<void> | null = first; step !== null; step = this.done ? null : page.advance())
          await step;
      } catch (error) {
        finish = () => this.#searchFailed(index, error);
      }
    };
    this.#setReading(true);
    const onDone = (): void => {
      page.release();
      this.#setReading(false);
      if (!this.done) finish();
    };
    this.client.whileBusy(complete(), onDone, READ_SHARE);
  }

  #setReading(isReading: boolean): void {
    this.reading = isReading;
    if (isReading) this.replica.pin();
    else this.replica.unpin();
  }

  #searchFailed(index: KeyIndex, error: unknown): void {
    const { logStart, condition, log } = this.replica;
    const wasDeleted = this.searchStart < Math.min(logStart, log.firstOffset);
    const isOutdated = index.isClosed || wasDeleted || this.offset < logStart || condition.reads !== 0;
    if (isOutdated || error instanceof IndexNotReadyError) this.advance();
    else this.#refuse(searchFailure(this.replica, error));
  }

  /** Receives the result of a search. */
  protected finish(page: Page, _index: KeyIndex): void {
    if (this.mustConfirmEnd && page.nextOffset >= this.#end) {
      this.#confirmEnd();
      return;
    }
    // The key may have had records in the trimmed part of the log. A compacted log would have a copy of the last one.
    const isUnknown =
      page.records.length === 0 &&
      this.#request.from === NONE &&
      this.offset > 0 &&
      !this.replica.state.modules.has(COMPACTION);
    if (isUnknown) {
      if (this.checkSources()) this.fail(ErrorCode.OFFSET_OUT_OF_RANGE);
      return;
    }
    this.respond(page);
  }

  protected respond({ records, nextOffset }: Page): void {
    const { client, replica } = this;
    if (!this.checkSources()) return;
    this.drop();
    replica.countRead(records.reduce((sum, { record }) => sum + record.length, 0));
    const logStart = Math.min(replica.logStart, this.offset);
    const firstIsCopy = records[0]?.isCopy && !client.session.lacksFeature?.(FEATURE.compaction);
    const response = {
      nextOffset,
      logStart,
      committedEnd: this.#end,
      records,
      logUid: this.uid ?? undefined,
      firstIsCopy: firstIsCopy || undefined,
    };
    client.session.reply(this.id, this.op, (w) => wire.fetchKeyResponse.write(w, response));
  }

  override fail(code: ErrorCode, options = {}): void {
    const { logStart } = this.replica;
    const isTrimmed = code === ErrorCode.OFFSET_OUT_OF_RANGE && Math.max(0, this.#request.from) < logStart;
    const advice = this.replica.state.modules.has(COMPACTION)
      ? COMPACTED_READ_ADVICE
      : 'read the key from that offset, or from "earliest"';
    const message = `the records before offset ${logStart} were trimmed: ${advice}`;
    super.fail(code, isTrimmed ? { message, ...options } : options);
  }

  #refuse(error: ProtocolError): void {
    this.fail(error.status as ErrorCode, optionsOf(error));
  }
}

/**
 * A client that does not know compaction may implement "earliest" by retrying at the log's start. If that read skipped
 * copies, a key with a value would look absent.
 */
function meansEarliest(
  { session }: Client,
  { logStart, state }: LogReplica,
  { from }: FetchKeyRequest,
): boolean {
  return (
    from === logStart && state.modules.has(COMPACTION) && session.lacksFeature?.(FEATURE.compaction) === true
  );
}

/**
 * Converts a read by key to a FETCH request. A read of the key's whole history starts at offset 0, so it
 * fails as out of range if the log was trimmed. With NEXT, StartingRead starts at the `offset` that the read has set.
 */
function asFetch(request: FetchKeyRequest): FetchRequest {
  const { log, logUid, after, current } = request;
  const from = request.from === NONE && isLast(request) ? From.EARLIEST : From.NEXT;
  return {
    log,
    logUid,
    after,
    from,
    value: 0,
    positionName: '',
    flags: 0,
    minBytes: 0,
    maxBytes: 0,
    maxWaitMs: 0,
    current: request.maxWaitMs ? undefined : current,
  };
}
