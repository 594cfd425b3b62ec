// Sends a log's records to an HTTP endpoint, at least once.
//
// Invariants: the requests cover the records from the committed position on, in order and without gaps. Only
// the first `parallel` requests are sent, so a crash repeats at most that many. A request that may have
// arrived is retried with the same records, and therefore the same idempotency key, before it is ever split.
import type { Rejection } from '../../../replica/modules/forwards/forward-redrive.ts';
import type { ForwardRow } from '../../../replica/modules/forwards/forwards.ts';
import { UnreadableError } from '../../../replica/records/unpack.ts';
import { ProtocolError } from '../../../wire/errors.ts';
import { deliver, type Failed, TOO_LARGE } from './http-outcome.ts';
import { PARTLY_ACCEPTED } from '../dead-letters/letter-format.ts';
import { SizeLimit } from '../pacing.ts';
import { originAt, uidOf } from '../sidelog-target/resume.ts';
import type { Idle, Sender, SenderParts } from '../sender.ts';
import { ForwardSource, TRIMMED } from '../source.ts';
import type { Delivery, HttpUpstream, SourceRecord } from '../upstream.ts';

class Request {
  readonly records: readonly SourceRecord[];
  /** A `new` request has not been sent yet and may still be split. */
  state: 'new' | 'sent' | 'failed' | 'delivered' | 'rejected' = 'new';
  /** True if the records must be sent one per request. */
  isSplit = false;
  /** The number of timeouts and 429 responses. */
  overloads = 0;
  rejection: Rejection | null = null;
  /** Set while the request is in flight. */
  delivery: Delivery | null = null;

  constructor(records: readonly SourceRecord[]) {
    this.records = records;
  }

  get first(): number {
    return this.records[0]!.offset;
  }

  get next(): number {
    return this.first + this.records.length;
  }

  /** Splits this request into two with the same state. The first gets `count` records. */
  cut(count: number): Request[] {
    const { state, isSplit, rejection } = this;
    const parts = [this.records.slice(0, count), this.records.slice(count)];
    return parts.map((records) => Object.assign(new Request(records), { state, isSplit, rejection }));
  }
}

export function deliveryOf(row: ForwardRow, logUid: string, records: readonly SourceRecord[]): Delivery {
  return { forward: row.name, logUid, records, keySeed: uidOf(originAt(row, records[0]!.offset).origin) };
}

export class HttpSender implements Sender {
  readonly #parts: SenderParts;
  readonly #upstream: HttpUpstream;
  readonly #requests: Request[] = [];
  readonly #source: ForwardSource;
  readonly #sizeLimit: SizeLimit;
  /** The number of requests in flight, including those dropped from `#requests`. */
  #underWay = 0;
  /** True after a read-ahead failed. The read is retried when the position reaches that offset. */
  #isReadBlocked = false;

  constructor(parts: SenderParts, upstream: HttpUpstream) {
    this.#parts = parts;
    this.#upstream = upstream;
    this.#source = new ForwardSource(parts.replica);
    this.#sizeLimit = new SizeLimit(parts.settings.joinBytes, parts.settings.joinRecords);
  }

  get isBusy(): boolean {
    const [first] = this.#requests;
    return this.#underWay > 0 || first?.state === 'delivered' || first?.rejection?.reason === PARTLY_ACCEPTED;
  }

  async step(row: ForwardRow): Promise<Idle | null> {
    const { position, replica, backoff } = this.#parts;
    this.#follow(row.position);
    if (this.#hasRoom && this.#requests[0]?.state === 'delivered') {
      // Fill the slots that the last commit freed first. Otherwise no request would be in flight during the
      // next commit.
      await this.#fill(row);
      if (!position.isAt(row)) return null;
      if (!backoff.isPausing) this.#launch(row);
    }
    if (this.#settleFirst(row)) return null;
    if (row.position < replica.logStart && this.#requests[0]?.state !== 'sent') {
      throw new UnreadableError(replica.logStart, TRIMMED);
    }
    // The failing records have been given up, so there is nothing left to retry.
    if (row.position >= replica.committedEnd) backoff.failure = null;
    if (backoff.isPausing) return { untilMs: backoff.untilMs, wantsRecords: false };
    await this.#fill(row);
    if (!position.isAt(row)) return null;
    if (backoff.isPausing) return null;
    const untilMs = this.#launch(row);
    const hasRoom = this.#hasRoom;
    if (hasRoom && this.#nextToTake(row.position) < replica.committedEnd) return null;
    return { untilMs, wantsRecords: hasRoom };
  }

  get #hasRoom(): boolean {
    return this.#requests.length < this.#parts.settings.parallel && !this.#isReadBlocked;
  }

  /**
   * Drops the requests that the position has passed, or all requests if an administrator has moved the
   * position elsewhere.
   */
  #follow(position: number): void {
    const at = this.#requests.findIndex(({ first }) => first === position);
    for (const { delivery } of this.#requests.splice(0, at < 0 ? this.#requests.length : at)) {
      // Abort the dropped request, or it would block the next record until it times out.
      if (delivery !== null) this.#upstream.abort?.(delivery);
    }
    if (at < 0) this.#isReadBlocked = false;
  }

  /** Processes the responses to the requests at the position. Returns whether there were any. */
  #settleFirst(row: ForwardRow): boolean {
    const { position, refusals } = this.#parts;
    const [request] = this.#requests;
    if (request?.state === 'delivered') {
      const open = this.#requests.find(({ state }) => state !== 'delivered');
      position.advance(row, open?.first ?? this.#requests.at(-1)!.next);
      refusals.accepted();
      return true;
    }
    if (request?.state !== 'rejected') return false;
    const rejection = request.rejection!;
    if (request.records.length === 1) this.#giveUp(row, request, rejection);
    else if (rejection.reason !== PARTLY_ACCEPTED) this.#divide(request, rejection);
    else this.#giveUp(row, request, rejection);
    return true;
  }

  /** Splits the rejected first request to find the records that caused the rejection. */
  #divide({ records }: Request, { status }: Rejection): void {
    const again = new Request(records);
    if (status === String(TOO_LARGE)) this.#sizeLimit.halve(records);
    // Send the records one by one. An endpoint may have stored those before the bad record, and bisecting
    // would make it store them again with each half.
    else again.isSplit = status !== '';
    this.#requests.splice(0, 1, ...(status === '' ? again.cut(Math.ceil(records.length / 2)) : [again]));
    this.#parts.backoff.succeeded();
  }

  #giveUp(row: ForwardRow, { next }: Request, rejection: Rejection): void {
    const { position, refusals, backoff } = this.#parts;
    const hold = refusals.judge(rejection, skipCommand(row.name, row.position));
    if (hold === null) {
      position.giveUp(row, { next, ...rejection });
      backoff.succeeded();
      // This record was too large, not the requests that contained it, so the size limit can be lifted.
      if (rejection.status === String(TOO_LARGE)) this.#sizeLimit.reset();
      return;
    }
    for (const request of this.#requests) {
      if (request.state === 'rejected' && request.rejection!.reason !== PARTLY_ACCEPTED)
        request.state = 'failed';
    }
    backoff.failed(hold);
  }

  #nextToTake(position: number): number {
    return this.#requests.at(-1)?.next ?? position;
  }

  async #fill(row: ForwardRow): Promise<void> {
    const { replica, settings } = this.#parts;
    while (this.#hasRoom) {
      const from = this.#nextToTake(row.position);
      if (from >= replica.committedEnd) return;
      try {
        const first = this.#source.peek(from) ?? (await this.#source.load(from));
        const records =
          settings.joinRecords === 1 ? [first] : await this.#join(first, originAt(row, from).end);
        this.#requests.push(new Request(records));
      } catch (error) {
        if (from === row.position || !isReadFailure(error)) throw error;
        this.#isReadBlocked = true;
      }
    }
  }

  /**
   * Collects the records for one request. Stops before `end`, because later records were appended after a
   * restore and would change the idempotency key.
   */
  async #join(first: SourceRecord, end: number): Promise<SourceRecord[]> {
    const { replica, settings } = this.#parts;
    const canJoin = this.#upstream.joinsWith(first);
    const taken = [first];
    const last = Math.min(end, first.offset + settings.joinRecords);
    let size = first.value?.length ?? 0;
    for (let offset = first.offset + 1; offset < last && offset < replica.committedEnd; offset++) {
      let record: SourceRecord;
      try {
        record = this.#source.peek(offset) ?? (await this.#source.load(offset));
      } catch (error) {
        if (!isReadFailure(error)) throw error;
        break;
      }
      size += record.value?.length ?? 0;
      if (size > settings.joinBytes || !canJoin(record)) break;
      taken.push(record);
    }
    return taken;
  }

  /**
   * Sends the requests that are ready. Returns the time at which the rate limit allows the next one, or
   * Infinity if no request is waiting on the rate limit.
   */
  #launch(row: ForwardRow): number {
    const { settings, backoff, maySend, rateLimit, clockMs } = this.#parts;
    const requests = this.#requests;
    // While the upstream is failing, one request at a time is enough to detect its recovery.
    const underWayMax = backoff.failure === null ? settings.parallel : 1;
    for (let at = 0; at < Math.min(requests.length, settings.parallel); at++) {
      const request = requests[at]!;
      if (request.state !== 'new' && request.state !== 'failed') continue;
      if (this.#underWay >= underWayMax || !maySend()) break;
      if (!rateLimit.take(clockMs())) return rateLimit.nextMs;
      const count = this.#countToSend(request);
      if (count < request.records.length) requests.splice(at, 1, ...request.cut(count));
      void this.#send(row, requests[at]!);
    }
    return Infinity;
  }

  #countToSend({ state, isSplit, records }: Request): number {
    if (state === 'failed') return records.length;
    return isSplit ? 1 : this.#sizeLimit.countThatFits(records);
  }

  async #send(row: ForwardRow, request: Request): Promise<void> {
    const { settings, replica, backoff, position, wake } = this.#parts;
    request.state = 'sent';
    request.delivery = deliveryOf(row, replica.descriptor.uid, request.records);
    this.#underWay++;
    const outcome = await deliver(this.#upstream, request.delivery, settings);
    this.#underWay--;
    request.delivery = null;
    request.state = outcome.kind;
    if (outcome.kind === 'delivered') {
      backoff.succeeded();
      this.#sizeLimit.delivered();
    } else if (outcome.kind === 'rejected') {
      request.rejection = outcome.rejection;
    } else if (position.isLeading && this.#requests.includes(request)) {
      this.#failed(request, outcome);
    }
    wake();
  }

  #failed(request: Request, { failure, status, isOverload }: Failed): void {
    const { settings, backoff } = this.#parts;
    const isFirst = this.#requests.find(({ state }) => state !== 'delivered') === request;
    const advice = isFirst && status !== null ? adviceFor(settings.name, request, status) : '';
    backoff.failed({ ...failure, advice });
    if (!isOverload || ++request.overloads < 2 || request.records.length === 1) return;
    this.#sizeLimit.halve(request.records);
    request.state = 'new';
  }
}

function skipCommand(forward: string, offset: number): string {
  return `sidelog forward skip ${forward} --offset ${offset}`;
}

function adviceFor(forward: string, { first, next }: Request, status: number): string {
  const skip = `"${skipCommand(forward, first)}"`;
  const setting = `add ${status} to the forward's deadStatuses`;
  if (next - first > 1 && status >= 400) {
    return `If one of the offsets ${first} to ${next - 1} is the cause, ${setting}, or skip the first with ${skip}`;
  }
  return `If the record at offset ${first} is the cause, make it a dead letter with ${skip}`;
}

function isReadFailure(error: unknown): boolean {
  return error instanceof UnreadableError || error instanceof ProtocolError;
}
