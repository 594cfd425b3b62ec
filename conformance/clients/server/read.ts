// One open FETCH or SUBSCRIBE. Unlike the mock's read, it refuses what a real server refuses (§10.1).
import { errorFrame, okFrame } from '../../mock/answers.ts';
import type { MockLog } from '../../mock/store.ts';
import { tlv, u64 } from '../../wire/codec.ts';
import { TLV_NUMBER } from '../../wire/errors.ts';
import type { RequestOf, Tlv } from '../../wire/layouts.ts';
import { FEATURE_BITS, LAYOUTS } from '../../wire/layouts.ts';
import { READ_FLAGS } from '../../wire/names.ts';
import { type History, type OffsetRange, TLV_PREV_TERM } from './history.ts';
import type { Fields, Request } from './request.ts';

const TLV_AFTER = 1;
export const FROM = { offset: 0, earliest: 1, next: 2, time: 3, position: 4 } as const;
const DELIVER_SIZE_MAX = 256 << 10;
const WAIT_MS_MAX = 600_000;

export function rangeTlv({ start, end }: OffsetRange): Tlv {
  return tlv(TLV_NUMBER.range, Buffer.concat([u64(start), u64(end)]));
}

export class ScriptedRead {
  readonly #request: Request;
  readonly #fields: RequestOf<'FETCH'>;
  readonly #log: MockLog;
  readonly #history: History;
  readonly #send: (frame: Buffer) => void;
  readonly #onChange = (): void => this.step();
  #timer: NodeJS.Timeout | undefined;
  /** Undefined if the read starts at a position that does not exist. */
  #next: bigint | undefined;
  #balance: number;
  #isSubscribed = false;

  constructor(request: Request, send: (frame: Buffer) => void) {
    const { server, reads } = request.connection;
    this.#request = request;
    this.#fields = request.fields as RequestOf<'FETCH'>;
    this.#log = server.store.log(this.#fields.log);
    this.#history = server.historyOf(this.#fields.log);
    this.#send = send;
    this.#balance = Number(request.fields['credit_bytes'] ?? 0);
    const isLinearizable = (this.#fields.flags & READ_FLAGS.linearizable) !== 0;
    if (isLinearizable || this.#after > this.#end) this.#history.laggingEnd = null;
    this.#next = this.#start();
    reads.set(request.id, this);
    this.#log.watchers.add(this.#onChange);
    if (request.op === 'FETCH') {
      this.#timer = setTimeout(() => this.step(true), Math.min(this.#fields.max_wait_ms, WAIT_MS_MAX));
    }
  }

  /** Sends what can be sent now. */
  step(isWaitOver = this.#fields.max_wait_ms === 0): void {
    if (this.#after > this.#end) {
      if (isWaitOver) this.end('BEHIND', this.#range);
    } else if (this.#isRefused()) return;
    else if (this.#request.op === 'FETCH') this.#fetch(isWaitOver);
    else this.#deliver();
  }

  /** The read has been sent all records of this log, and waits for more. */
  waitsAtEndOf(log: MockLog): boolean {
    return this.#log === log && this.#next === log.end;
  }

  /** Responds without records, as when a FETCH's wait has ended. */
  sendEmpty(): void {
    if (!this.#isSubscribed) this.step(true);
    else this.#send(okFrame('DELIVER', this.#request.id, { committed_end: this.#end }, true));
  }

  credit(size: number): void {
    this.#balance += size;
    this.step();
  }

  end(error: string, range?: OffsetRange): void {
    const { op, id, connection } = this.#request;
    this.drop();
    if (this.#isSubscribed) connection.note(`subscription ${id} ends with ${error}`);
    this.#send(
      errorFrame(LAYOUTS[this.#isSubscribed ? 'DELIVER' : op].op, id, error, {
        tlv: range && rangeTlv(range),
      }),
    );
  }

  /** Forgets the read without a response. */
  drop(): void {
    clearTimeout(this.#timer);
    this.#log.watchers.delete(this.#onChange);
    this.#request.connection.reads.delete(this.#request.id);
  }

  get #after(): bigint {
    return this.#request.tlv(TLV_AFTER)?.readBigUInt64BE() ?? 0n;
  }

  get #end(): bigint {
    return this.#history.laggingEnd ?? this.#log.end;
  }

  get #range(): OffsetRange {
    return { start: this.#log.start, end: this.#end };
  }

  #start(): bigint | undefined {
    const { from, value, position_name: name } = this.#fields;
    if (from === FROM.earliest) return this.#log.start;
    if (from === FROM.next) return this.#end;
    if (from === FROM.time) return this.#log.batches.find(({ time }) => time >= value)?.base ?? this.#end;
    return from === FROM.position ? this.#log.positions.get(name) : value;
  }

  /** Ends the read if it cannot continue. */
  #isRefused(): boolean {
    const next = this.#next;
    if (next === undefined) this.end('POSITION_NOT_FOUND');
    else if (next < this.#log.start || next > this.#log.end) this.end('OFFSET_OUT_OF_RANGE', this.#range);
    else if (this.#hasOtherHistory(next)) this.end('LOG_CHANGED', this.#range);
    else if (this.#history.isDamaged(next)) this.end('DATA_LOSS', this.#history.damaged!);
    else return false;
    return true;
  }

  #hasOtherHistory(start: bigint): boolean {
    const term = this.#request.tlv(TLV_PREV_TERM)?.readBigUInt64BE();
    if (term === undefined || this.#isSubscribed || start === this.#log.start) return false;
    return term !== this.#history.termAt(start - 1n);
  }

  #page(size: number): { bytes: Buffer; end: bigint } {
    const all = this.#log.from(this.#next!, size).slice(0, this.#history.pageBatchesMax);
    const stop = all.findIndex(({ base }) => base >= this.#end || this.#history.isDamaged(base));
    const batches = stop === -1 ? all : all.slice(0, stop);
    const bytes = Buffer.concat(batches.map((batch) => this.#history.stamped(batch.bytes, batch.base)));
    return { bytes, end: batches.at(-1)?.end ?? this.#next! };
  }

  #head(): Fields {
    const ext = this.#request.tlv(TLV_NUMBER.log_uid) ? [] : [tlv(TLV_NUMBER.log_uid, this.#log.uid)];
    const term = this.#next === this.#log.start ? 0n : this.#history.termAt(this.#next! - 1n);
    const isActive = (this.#request.connection.features & FEATURE_BITS['prev-term']) !== 0n;
    if (isActive && this.#history.canRollBack) ext.push(tlv(TLV_PREV_TERM, u64(term)));
    return { start_offset: this.#next, log_start: this.#log.start, committed_end: this.#end, ext };
  }

  #fetch(isWaitOver: boolean): void {
    const { min_bytes: min, max_bytes: max } = this.#fields;
    const { bytes, end } = this.#page(max);
    const isEnough = bytes.length >= Math.max(1, Math.min(min, max)) || end < this.#end;
    if (!isEnough && !isWaitOver) return;
    this.drop();
    this.#send(okFrame('FETCH', this.#request.id, { ...this.#head(), batches: bytes }));
  }

  #deliver(): void {
    const { id } = this.#request;
    if (!this.#isSubscribed) this.#send(okFrame('SUBSCRIBE', id, this.#head(), true));
    this.#isSubscribed = true;
    while (this.#balance > 0 && !this.#isRefused()) {
      const { bytes, end } = this.#page(Math.min(this.#balance, DELIVER_SIZE_MAX));
      if (bytes.length === 0) return;
      this.#balance -= bytes.length;
      this.#next = end;
      this.#send(okFrame('DELIVER', id, { committed_end: this.#end, batches: bytes }, true));
    }
  }
}
