// Encodes requests to a broker, and splits and decodes its responses. Pure.
//
// Invariant: a response is untrusted. Whatever it contains, these functions use bounded memory, and throw only
// MalformedError.
import { MalformedError } from '../../../../kafka-wire/errors.ts';
import type { MessageLayout } from '../../../../kafka-wire/messages.ts';
import { int16, int32, MessageReader, MessageWriter, string } from '../../../../kafka-wire/schema.ts';

const CLIENT_ID = 'sidelog';
const SIZE_FIELD_SIZE = 4;
/** These two limits allow the description of a topic with 20,000 partitions of three replicas. */
export const RESPONSE_SIZE_MAX = 2 * 1024 * 1024;
const RESPONSE_ELEMENTS_MAX = 150_000;
/** The first two bytes of a TLS alert. */
const TLS_ALERT = 0x1503;

export interface Call<Request, Response> {
  readonly layout: MessageLayout<Request, Response>;
  readonly version: number;
  readonly correlationId: number;
}

const isFlexible = ({ layout, version }: Call<never, unknown>): boolean =>
  version >= (layout.flexibleSince ?? Infinity);

export function encodeRequest<Request>(call: Call<Request, unknown>, request: Request): Buffer[] {
  const w = new MessageWriter(call.version);
  int32.write(w, 0);
  int16.write(w, call.layout.key);
  int16.write(w, call.version);
  int32.write(w, call.correlationId);
  string.write(w, CLIENT_ID);
  w.isFlexible = isFlexible(call as Call<never, unknown>);
  w.endTaggedFields();
  call.layout.request.write(w, request);
  w.patchU32(0, w.size - SIZE_FIELD_SIZE);
  return w.chunks();
}

export function decodeResponse<Response>(call: Call<unknown, Response>, frame: Buffer): Response {
  const r = new MessageReader(frame);
  r.version = call.version;
  r.elementsLeft = RESPONSE_ELEMENTS_MAX;
  if (int32.read(r) !== call.correlationId) throw new MalformedError('it belongs to another request');
  r.isFlexible = isFlexible(call as Call<never, unknown>);
  r.skipTaggedFields();
  return call.layout.response.read(r);
}

/** Collects the bytes of one response at a time. */
export class ResponseFrames {
  /** The size field of the next response, or the response itself. */
  #target = Buffer.alloc(SIZE_FIELD_SIZE);
  #isSizeField = true;
  #filled = 0;

  /** Yields the responses that the chunk completes, without their size fields. */
  *push(chunk: Buffer): Generator<Buffer> {
    for (let at = 0; at < chunk.length;) {
      const copied = chunk.copy(this.#target, this.#filled, at);
      at += copied;
      this.#filled += copied;
      if (this.#filled < this.#target.length) return;
      const complete = this.#target;
      this.#target = Buffer.alloc(this.#isSizeField ? checkedSize(complete) : SIZE_FIELD_SIZE);
      this.#filled = 0;
      this.#isSizeField = !this.#isSizeField;
      if (this.#isSizeField) yield complete;
    }
  }
}

function checkedSize(field: Buffer): number {
  const size = field.readUInt32BE();
  if (size >= SIZE_FIELD_SIZE && size <= RESPONSE_SIZE_MAX) return size;
  if (field.readUInt16BE() === TLS_ALERT)
    throw new MalformedError(
      "the broker expects TLS; set the forward's tlsCa or tlsDir, without allowPlaintext",
    );
  throw new MalformedError(
    `its size must be ${SIZE_FIELD_SIZE} to ${RESPONSE_SIZE_MAX} bytes, not ${size}; check the port`,
  );
}
