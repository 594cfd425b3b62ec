// One request of the client, and the things that a case can do with it.
import { decodeResponse, encodeFields, encodeResponse } from '../../wire/codec.ts';
import { errorByName, statusName } from '../../wire/errors.ts';
import { buildFrame, FLAG_RESPONSE, FRAME_HEADER_SIZE } from '../../wire/frame.ts';
import type { OpName, Tlv } from '../../wire/layouts.ts';
import { CRITICAL, ERROR_FIELDS, LAYOUTS, opName } from '../../wire/layouts.ts';
import type { Connection } from './connection.ts';
import { TLV_PREV_TERM } from './history.ts';
import { carryOut } from './service.ts';

export type Fields = Record<string, unknown>;
/** Changes a frame of an answer on its way. */
export type Edit = (frame: Buffer) => Buffer;

export interface Refusal {
  readonly code: number;
  readonly class: number;
  readonly retryAfterMs?: number;
  readonly ext?: readonly Tlv[];
}

export function refusal(name: string, more: Partial<Refusal> = {}): Refusal {
  return { ...errorByName(name), ...more };
}

/** An Edit of the fields of OK answers. */
export function editFields(change: (fields: Fields, op: OpName) => Fields): Edit {
  return (frame) => {
    if (frame.readUInt16BE(6) !== 0) return frame;
    const op = opName(frame[4]!)!;
    const fields = decodeResponse(op, frame.subarray(FRAME_HEADER_SIZE)) as Fields;
    return withPayload(frame, encodeResponse(op, { ...fields, ...change(fields, op) }));
  };
}

export function withPayload(frame: Buffer, payload: Buffer): Buffer {
  return buildFrame({ op: frame[4]!, flags: frame[5]!, id: frame.readUInt32BE(8), payload });
}

export class Request {
  readonly connection: Connection;
  readonly op: OpName;
  readonly id: number;
  readonly fields: Fields;
  readonly receivedMs = performance.now();
  /** The last frame that was sent for it. */
  answer: Buffer | null = null;

  constructor(connection: Connection, op: OpName, id: number, fields: Fields) {
    this.connection = connection;
    this.op = op;
    this.id = id;
    this.fields = fields;
  }

  get tlvTypes(): number[] {
    return ((this.fields['ext'] ?? []) as Tlv[]).map(({ type }) => type & ~CRITICAL);
  }

  tlv(type: number): Buffer | undefined {
    return (this.fields['ext'] as Tlv[] | undefined)?.[this.tlvTypes.indexOf(type)]?.value;
  }

  /** The fields that identify the request in a timeline. */
  get summary(): string {
    const { log, value, offset } = this.fields;
    if (typeof log !== 'string') return '';
    const at = value ?? offset;
    const term = this.op === 'FETCH' || this.op === 'SUBSCRIBE' ? this.tlv(TLV_PREV_TERM) : undefined;
    const suffix = term?.length === 8 ? `, prev_term ${term.readBigUInt64BE()}` : '';
    return ` (${log}${typeof at === 'bigint' ? ` at ${at}` : ''}${suffix})`;
  }

  /** The client is still waiting for its first frame. */
  get isOpen(): boolean {
    return this.answer === null && this.connection.endedBy === null;
  }

  /** Carries it out, and answers. */
  serve(edit: Edit = (frame) => frame): void {
    carryOut(this, (frame) => this.#send(edit(frame)));
  }

  /** Carries it out, and lets `relay` decide whether and when each frame of the response is sent. */
  serveThrough(relay: (frame: Buffer, send: (frame: Buffer) => void) => void): void {
    carryOut(this, (frame) => relay(frame, (relayed) => this.#send(relayed)));
  }

  /** Carries it out, and says nothing. */
  takeEffect(): void {
    this.connection.note(`${this.op} ${this.id} takes effect`);
    carryOut(this, () => undefined);
  }

  /** Carries it out, and ends the connection in place of the answer. */
  loseAnswer(): void {
    this.takeEffect();
    this.connection.drop();
  }

  refuse({ code, class: bits, retryAfterMs, ext }: Refusal): void {
    const body = { class: bits, retry_after_ms: retryAfterMs, message: 'by the script', ext };
    const payload = encodeFields(ERROR_FIELDS, body);
    this.#send(
      buildFrame({ op: LAYOUTS[this.op].op, flags: FLAG_RESPONSE, status: code, id: this.id, payload }),
    );
  }

  #send(frame: Buffer): void {
    this.answer = frame;
    this.connection.note(`${this.op} ${this.id} gets ${statusName(frame.readUInt16BE(6))}`);
    this.connection.send(frame);
  }
}
