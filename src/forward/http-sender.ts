// Sends a log's records to an HTTP endpoint, at least once.
//
// Invariants: the requests cover the records from the committed position on, in order and without a gap, and
// only the first `parallel` of them are sent. So a crash repeats at most that many. A request that is tried
// again has the same records, and therefore the same idempotency key.
import type { ForwardRow } from '../replica/modules/forwards.ts';
import { ProtocolError } from '../wire/errors.ts';
import { UnreadableError } from '../replica/records/unpack.ts';
import type { Failure } from './retries.ts';
import type { Idle, Sender, SenderParts } from './sender.ts';
import { ForwardSource, TRIMMED } from './source.ts';
import { UNSENDABLE } from './upstream.ts';
import type { Delivery, HttpAnswer, HttpUpstream, SourceRecord } from './upstream.ts';

/** Only these say something about the record. A wrong password or path must not destroy data. */
const REFUSALS: ReadonlySet<number> = new Set([UNSENDABLE, 400, 413, 422]);

class Request {
  readonly records: readonly SourceRecord[];
  state: 'unsent' | 'sent' | 'delivered' | 'refused' = 'unsent';
  answer: HttpAnswer | null = null;
  /** While it is under way. */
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
}

export class HttpSender implements Sender {
  readonly #parts: SenderParts;
  readonly #upstream: HttpUpstream;
  #requests: Request[] = [];
  readonly #source: ForwardSource;
  /** Counts dropped requests, too. */
  #underWay = 0;
  /** Reading ahead has failed. It is tried again when the position gets there. */
  #isReadBlocked = false;

  constructor(parts: SenderParts, upstream: HttpUpstream) {
    this.#parts = parts;
    this.#upstream = upstream;
    this.#source = new ForwardSource(parts.replica);
  }

  get isBusy(): boolean {
    return this.#underWay > 0 || this.#requests[0]?.state === 'delivered';
  }

  async step(row: ForwardRow): Promise<Idle | null> {
    const { position, replica, backoff, settings } = this.#parts;
    this.#follow(row.position);
    if (this.#settleFirst(row)) return null;
    if (row.position < replica.logStart && this.#requests[0]?.state !== 'sent') {
      throw new UnreadableError(replica.logStart, TRIMMED);
    }
    // What failed has been given up, and there is nothing left to try.
    if (row.position >= replica.committedEnd) backoff.failure = null;
    if (backoff.isPausing) return { untilMs: backoff.untilMs, wantsRecords: false };
    await this.#fill(row.position);
    if (!position.isAt(row)) return null;
    if (backoff.isPausing) return null;
    this.#launch();
    const hasRoom = this.#requests.length < settings.parallel && !this.#isReadBlocked;
    if (hasRoom && this.#nextToTake(row.position) < replica.committedEnd) return null;
    return { untilMs: Infinity, wantsRecords: hasRoom };
  }

  /** Drops what the position has passed, and everything if an administrator has moved it elsewhere. */
  #follow(position: number): void {
    const at = this.#requests.findIndex(({ first }) => first === position);
    for (const { delivery } of this.#requests.splice(0, at < 0 ? this.#requests.length : at)) {
      // It would keep the next record waiting until its timeout.
      if (delivery !== null) this.#upstream.abort?.(delivery);
    }
    if (at < 0) this.#isReadBlocked = false;
  }

  /** Acts on the answers at the position. Returns whether there were any. */
  #settleFirst(row: ForwardRow): boolean {
    const { position } = this.#parts;
    const [request] = this.#requests;
    if (request?.state === 'delivered') {
      const open = this.#requests.find(({ state }) => state !== 'delivered');
      position.advance(row, open?.first ?? this.#requests.at(-1)!.next);
      return true;
    }
    if (request?.state !== 'refused') return false;
    const { records, next, answer } = request;
    if (records.length > 1) {
      const half = Math.ceil(records.length / 2);
      this.#requests.splice(0, 1, new Request(records.slice(0, half)), new Request(records.slice(half)));
    } else if (answer!.status === UNSENDABLE) {
      position.giveUp(row, { next, reason: 'unsendable', status: '', answer: answer!.text });
    } else {
      position.giveUp(row, { next, reason: 'refused', status: String(answer!.status), answer: answer!.text });
    }
    return true;
  }

  #nextToTake(position: number): number {
    return this.#requests.at(-1)?.next ?? position;
  }

  async #fill(position: number): Promise<void> {
    const { replica, settings } = this.#parts;
    while (this.#requests.length < settings.parallel && !this.#isReadBlocked) {
      const from = this.#nextToTake(position);
      if (from >= replica.committedEnd) return;
      try {
        this.#requests.push(new Request(await this.#take(from)));
      } catch (error) {
        if (from === position || !isReadFailure(error)) throw error;
        this.#isReadBlocked = true;
      }
    }
  }

  /** The records of one request. */
  async #take(from: number): Promise<SourceRecord[]> {
    const { replica, settings } = this.#parts;
    const taken: SourceRecord[] = [];
    let size = 0;
    for (let offset = from; taken.length < settings.joinRecords && offset < replica.committedEnd; offset++) {
      let record: SourceRecord;
      try {
        record = this.#source.peek(offset) ?? (await this.#source.load(offset));
      } catch (error) {
        if (offset === from || !isReadFailure(error)) throw error;
        break;
      }
      size += record.value?.length ?? 0;
      if (offset > from && (size > settings.joinBytes || !this.#upstream.canJoin(taken[0]!, record))) break;
      taken.push(record);
    }
    return taken;
  }

  #launch(): void {
    const { settings, backoff, maySend } = this.#parts;
    // While the upstream fails, one request is enough to find out when it is back.
    const underWayMax = backoff.failure === null ? settings.parallel : 1;
    for (const request of this.#requests.slice(0, settings.parallel)) {
      if (this.#underWay >= underWayMax || !maySend()) return;
      if (request.state === 'unsent') void this.#send(request);
    }
  }

  async #send(request: Request): Promise<void> {
    const { settings, replica, backoff, position, wake } = this.#parts;
    const delivery = { forward: settings.name, logUid: replica.descriptor.uid, records: request.records };
    request.state = 'sent';
    request.delivery = delivery;
    this.#underWay++;
    let failure: Failure | null;
    try {
      request.answer = await this.#upstream.send(delivery);
      failure = failureOf(request.answer);
    } catch (error) {
      failure = { kind: 'retrying', message: (error as Error).message };
    }
    this.#underWay--;
    request.delivery = null;
    if (failure === null) {
      request.state = REFUSALS.has(request.answer!.status) ? 'refused' : 'delivered';
      backoff.succeeded();
    } else {
      request.state = 'unsent';
      if (position.isLeading && this.#requests.includes(request)) backoff.failed(failure);
    }
    wake();
  }
}

/** Null if the answer is final. */
function failureOf({ status, text, retryAfterMs }: HttpAnswer): Failure | null {
  if ((status >= 200 && status < 300) || REFUSALS.has(status)) return null;
  const message = `the upstream answered ${status}${noteOn(status)}`;
  return { kind: 'retrying', message, quote: text, pauseMsMin: retryAfterMs };
}

function noteOn(status: number): string {
  if (status >= 300 && status < 400) return ' (redirects are not followed: name the final URL as the target)';
  return status === 401 || status === 403 ? " (check the forward's tokenFile or headersFile)" : '';
}

function isReadFailure(error: unknown): boolean {
  return error instanceof UnreadableError || error instanceof ProtocolError;
}
